- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: 4td5qgmytrmnp7vesw10
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: failed-jobs
  name: failed-jobs-4td5qgmytrmnp7vesw10
  spec:
    category: operations
    count: 1
    details:
      cronJob: orders-backup
      id: BackoffLimitExceeded
      images: acme/backup:2.1.0
      message: Job has reached the specified backoff limit
      reason: BackoffLimitExceeded
      summary: Job has reached the specified backoff limit
    detectedAt: "2026-11-23T09:42:10Z"
    eventType: job_failed
    lifecycle:
      id: 4td5qgmytrmnp7vesw10
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Job
      name: orders-backup-29398800
      namespace: demo
    severity: high
    source: failed-jobs
    ttlSecondsAfterCreation: 604800
