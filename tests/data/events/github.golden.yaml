- dedup: Event
  labels:
    zen.io/alert-id: 52xtanejp1n9tvfar8e1
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: github
  name: github-p9ddfydk923nzktwkfyy
  spec:
    category: security
    count: 1
    details:
      action: created
      fingerprint: https://github.com/acme/shop/security/dependabot/20
      id: GHSA-c2qf-rxjj-qqgw
      number: 20
      sender: github
      summary: semver takes very long to read some ranges
      url: https://github.com/acme/shop/security/dependabot/20
    detectedAt: "2026-11-23T10:00:05Z"
    ended: false
    eventType: github_dependabot_alert_created
    resource:
      kind: Repository
      name: acme/shop
    severity: medium
    source: github
    ttlSecondsAfterCreation: 604800
