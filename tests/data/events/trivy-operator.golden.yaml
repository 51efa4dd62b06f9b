- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: fey2xx5hhr4qb8amjff5
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: trivy
  name: trivy-fey2xx5hhr4qb8amjff5
  spec:
    category: security
    count: 1
    details:
      container: ledger
      fixedVersion: 2.5.0-1+deb12u1
      id: CVE-2024-45491
      image: shop/ledger
      installedVersion: 2.5.0-1
      package: libexpat1
      score: 7.3
      summary: "CVE-2024-45491 in libexpat1: libexpat: Integer Overflow or Wraparound"
      title: "CVE-2024-45491 in libexpat1: libexpat: Integer Overflow or Wraparound"
      url: https://avd.aquasec.com/nvd/cve-2024-45491
    detectedAt: "2026-11-23T10:00:00Z"
    eventType: vulnerability_found
    lifecycle:
      id: fey2xx5hhr4qb8amjff5
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Deployment
      name: ledger
      namespace: payments
    severity: critical
    source: trivy
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: wqy8xcd33zf6x1hndys6
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: trivy
  name: trivy-wqy8xcd33zf6x1hndys6
  spec:
    category: security
    count: 1
    details:
      container: ledger
      fixedVersion: 1.22.7, 1.23.1
      id: CVE-2024-34156
      image: shop/ledger
      installedVersion: v1.22.5
      package: stdlib
      score: 7.5
      summary: "CVE-2024-34156 in stdlib: encoding/gob: golang: Calling Decoder.Decode on a message which contains deeply nested structures can cause a panic"
      title: "CVE-2024-34156 in stdlib: encoding/gob: golang: Calling Decoder.Decode on a message which contains deeply nested structures can cause a panic"
      url: https://avd.aquasec.com/nvd/cve-2024-34156
    detectedAt: "2026-11-23T10:00:00Z"
    eventType: vulnerability_found
    lifecycle:
      id: wqy8xcd33zf6x1hndys6
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Deployment
      name: ledger
      namespace: payments
    severity: high
    source: trivy
    ttlSecondsAfterCreation: 172800
