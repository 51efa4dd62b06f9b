- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: policy-reports
  name: policy-reports-47q5pqeen082a0e8x82s
  spec:
    category: compliance
    count: 1
    details:
      engine: kyverno
      id: require-limits/limits
      message: "validation error: a memory limit is required. rule autogen-limits failed at path /spec/template/spec/containers/0/resources/limits/"
      policy: require-limits
      result: fail
      rule: autogen-limits
      summary: "validation error: a memory limit is required. rule autogen-limits failed at path /spec/template/spec/containers/0/resources/limits/"
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: policy_violation
    resource:
      kind: Deployment
      name: shop
      namespace: shop
    severity: medium
    source: policy-reports
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: policy-reports
  name: policy-reports-80t7a819c820xjmqcf3b
  spec:
    category: compliance
    count: 1
    details:
      engine: scanner
      id: non-root
      message: runs as root
      policy: non-root
      result: fail
      summary: runs as root
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: policy_violation
    resource:
      kind: Workload
      name: web
      namespace: shop
    severity: high
    source: policy-reports
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: policy-reports
  name: policy-reports-80t7a819c820xjmqcf3b
  spec:
    category: compliance
    count: 1
    details:
      engine: scanner
      id: non-root
      message: runs as root
      policy: non-root
      result: fail
      summary: runs as root
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: policy_violation
    resource:
      kind: Workload
      name: web
      namespace: shop
    severity: high
    source: policy-reports
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: policy-reports
  name: policy-reports-vdvfs9ajnbpjjmdza1cs
  spec:
    category: compliance
    count: 1
    details:
      engine: scanner
      id: isolated
      message: no network policy
      policy: isolated
      result: fail
      summary: no network policy
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: policy_violation
    resource:
      kind: PolicyReport
      name: scan
      namespace: shop
    severity: medium
    source: policy-reports
    ttlSecondsAfterCreation: 172800
