- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: et36j06x8vk7b7f5m8nb
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: policy-reports
  name: policy-reports-et36j06x8vk7b7f5m8nb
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
    lifecycle:
      id: et36j06x8vk7b7f5m8nb
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Deployment
      name: shop
      namespace: shop
    severity: medium
    source: policy-reports
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: ybrgtcfme5062r33a12s
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: policy-reports
  name: policy-reports-ybrgtcfme5062r33a12s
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
    lifecycle:
      id: ybrgtcfme5062r33a12s
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Workload
      name: web
      namespace: shop
    severity: high
    source: policy-reports
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: ybrgtcfme5062r33a12s
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: policy-reports
  name: policy-reports-ybrgtcfme5062r33a12s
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
    lifecycle:
      id: ybrgtcfme5062r33a12s
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Workload
      name: web
      namespace: shop
    severity: high
    source: policy-reports
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: ckgy68y9ca1j74m4hxrt
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: policy-reports
  name: policy-reports-ckgy68y9ca1j74m4hxrt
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
    lifecycle:
      id: ckgy68y9ca1j74m4hxrt
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: PolicyReport
      name: scan
      namespace: shop
    severity: medium
    source: policy-reports
    ttlSecondsAfterCreation: 172800
