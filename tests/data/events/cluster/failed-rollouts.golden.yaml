- dedup: "Fingerprint { window_end: Millis(1795445746031) }"
  labels:
    zen.io/alert: n7pdetfd7bxn15fjj2j7
    zen.io/alert-id: n7pdetfd7bxn15fjj2j7
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: failed-rollouts
  name: failed-rollouts-gd2n6czxcsm8539j6ap2
  spec:
    category: operations
    count: 1
    details:
      id: ProgressDeadlineExceeded
      images: acme/shop:1.5.0
      message: ReplicaSet "shop-7d4b9c6f5" has timed out progressing.
      reason: ProgressDeadlineExceeded
      summary: ReplicaSet "shop-7d4b9c6f5" has timed out progressing.
    detectedAt: "2026-11-23T09:59:00Z"
    ended: false
    eventType: rollout_failed
    resource:
      kind: Deployment
      name: shop
      namespace: demo
    severity: high
    source: failed-rollouts
    ttlSecondsAfterCreation: 2592000
