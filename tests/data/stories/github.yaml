- about: an alert begins
  headers: &headers { x-github-event: dependabot_alert }
  body: &alert
    action: created
    repository: { full_name: acme/shop }
    alert: { number: 4, html_url: "https://github.example.com/acme/shop/security/dependabot/4", security_advisory: { severity: critical } }
  makes: [{ severity: critical, ended: false, details: &same { fingerprint: "https://github.example.com/acme/shop/security/dependabot/4" } }]
- about: it is fixed
  headers: *headers
  body: { <<: *alert, action: fixed }
  makes: [{ severity: critical, ended: true, details: *same }]
- about: a resolved thread is no alert
  headers: { x-github-event: pull_request_review_thread }
  body: { action: resolved, repository: { full_name: acme/shop } }
  makes: [{ severity: info, ended: null }]
