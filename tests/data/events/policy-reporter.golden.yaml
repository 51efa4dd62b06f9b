- dedup: "Fingerprint { window_end: Millis(1798020005000) }"
  labels:
    zen.io/alert-id: hj42c7y2n7rbtjzkckz3
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: policy-reporter
  name: policy-reporter-hj42c7y2n7rbtjzkckz3
  spec:
    category: security
    count: 1
    details:
      category: Pod Security Standards (Baseline)
      id: disallow-privileged-containers/privileged-containers
      message: "validation error: Privileged mode is disallowed. The fields spec.containers[*].securityContext.privileged must be unset or set to `false`. rule privileged-containers failed at path /spec/containers/0/securityContext/privileged/"
      policy: disallow-privileged-containers
      properties:
        process: background scan
      rule: privileged-containers
      source: kyverno
      summary: "validation error: Privileged mode is disallowed. The fields spec.containers[*].securityContext.privileged must be unset or set to `false`. rule privileged-containers failed at path /spec/containers/0/securityContext/privileged/"
    detectedAt: "2026-11-23T09:59:58Z"
    eventType: policy_fail
    lifecycle:
      id: hj42c7y2n7rbtjzkckz3
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Workload
      name: ledger
      namespace: payments
    severity: high
    source: policy-reporter
    ttlSecondsAfterCreation: 604800
