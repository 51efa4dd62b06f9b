- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: k1zh3t9b9yvchx5hragk
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: trivy-reports
  name: trivy-reports-k1zh3t9b9yvchx5hragk
  spec:
    category: security
    count: 1
    details:
      container: web
      fixedVersion: 3.0.15-1~deb12u1
      id: CVE-2024-5535
      image: acme/shop
      installedVersion: 3.0.14-1~deb12u2
      package: libssl3
      score: 9.1
      summary: "CVE-2024-5535 in libssl3: openssl: SSL_select_next_proto buffer overread"
      title: "CVE-2024-5535 in libssl3: openssl: SSL_select_next_proto buffer overread"
      url: https://avd.aquasec.com/nvd/cve-2024-5535
    detectedAt: "2026-11-23T09:58:00Z"
    eventType: vulnerability_found
    lifecycle:
      id: k1zh3t9b9yvchx5hragk
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Deployment
      name: shop
      namespace: shop
    severity: critical
    source: trivy-reports
    ttlSecondsAfterCreation: 172800
