- dedup: "Fingerprint { window_end: Millis(1795506940914) }"
  labels:
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: argocd
  name: argocd-9e89d1bn3pmsvbhfk98a
  spec:
    category: operations
    count: 1
    details:
      fingerprint: argocd/checkout/sync
      finishedAt: "2026-11-23T09:59:58Z"
      health: Healthy
      id: sync_succeeded
      message: successfully synced (all tasks run)
      project: shop
      revision: 4b825dc642cb6eb9a060e54bf8d69288fbee4904
      summary: the last sync of checkout succeeded
      sync: Synced
      url: https://argocd.example.com/applications/argocd/checkout
    detectedAt: "2026-11-23T09:59:58Z"
    eventType: argocd_sync_succeeded
    resource:
      apiVersion: argoproj.io/v1alpha1
      kind: Application
      name: checkout
      namespace: argocd
    severity: info
    source: argocd
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795450742585) }"
  labels:
    zen.io/alert: nsda1mxz9t0ywhhkh8wx
    zen.io/alert-id: nsda1mxz9t0ywhhkh8wx
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: argocd
  name: argocd-zf5928f8n4sqzz76zrzq
  spec:
    category: operations
    count: 1
    details:
      fingerprint: argocd/checkout/sync
      finishedAt: "2026-11-23T09:59:58Z"
      health: Healthy
      id: sync_ok
      message: successfully synced (all tasks run)
      project: shop
      revision: 4b825dc642cb6eb9a060e54bf8d69288fbee4904
      summary: the last sync of checkout succeeded
      sync: Synced
      url: https://argocd.example.com/applications/argocd/checkout
    detectedAt: "2026-11-23T10:00:05Z"
    ended: true
    eventType: argocd_sync_ok
    resource:
      apiVersion: argoproj.io/v1alpha1
      kind: Application
      name: checkout
      namespace: argocd
    severity: high
    source: argocd
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795488799925) }"
  labels:
    zen.io/alert: 97qgvhw4bhern1hc2dw9
    zen.io/alert-id: 97qgvhw4bhern1hc2dw9
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: argocd
  name: argocd-z6hdv74m0rnvr4h2z1em
  spec:
    category: operations
    count: 1
    details:
      fingerprint: argocd/checkout/health
      finishedAt: "2026-11-23T09:59:58Z"
      health: Healthy
      id: health_ok
      message: successfully synced (all tasks run)
      project: shop
      revision: 4b825dc642cb6eb9a060e54bf8d69288fbee4904
      summary: checkout is healthy
      sync: Synced
      url: https://argocd.example.com/applications/argocd/checkout
    detectedAt: "2026-11-23T10:00:05Z"
    ended: true
    eventType: argocd_health_ok
    resource:
      apiVersion: argoproj.io/v1alpha1
      kind: Application
      name: checkout
      namespace: argocd
    severity: high
    source: argocd
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795434604723) }"
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: argocd
  name: argocd-k98qn7j26z7vpeakcxf7
  spec:
    category: operations
    count: 1
    details:
      fingerprint: argocd/orders/sync
      finishedAt: "2026-11-23T09:59:58Z"
      health: Healthy
      id: sync_failed
      message: "one or more objects failed to apply, reason: deployments.apps \"orders\" is forbidden"
      project: shop
      revision: 4b825dc642cb6eb9a060e54bf8d69288fbee4904
      summary: "the last sync of orders failed: one or more objects failed to apply, reason: deployments.apps \"orders\" is forbidden"
      sync: OutOfSync
      url: https://argocd.example.com/applications/argocd/orders
    detectedAt: "2026-11-23T09:59:58Z"
    eventType: argocd_sync_failed
    resource:
      apiVersion: argoproj.io/v1alpha1
      kind: Application
      name: orders
      namespace: argocd
    severity: medium
    source: argocd
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795431575474) }"
  labels:
    zen.io/alert: s0t1b2b2qwccq625kyxr
    zen.io/alert-id: s0t1b2b2qwccq625kyxr
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: argocd
  name: argocd-39xa4yx8jp8s16nkjyyz
  spec:
    category: operations
    count: 1
    details:
      fingerprint: argocd/orders/sync
      finishedAt: "2026-11-23T09:59:58Z"
      health: Healthy
      id: sync_failing
      message: "one or more objects failed to apply, reason: deployments.apps \"orders\" is forbidden"
      project: shop
      revision: 4b825dc642cb6eb9a060e54bf8d69288fbee4904
      summary: "the last sync of orders failed: one or more objects failed to apply, reason: deployments.apps \"orders\" is forbidden"
      sync: OutOfSync
      url: https://argocd.example.com/applications/argocd/orders
    detectedAt: "2026-11-23T10:00:05Z"
    ended: false
    eventType: argocd_sync_failing
    resource:
      apiVersion: argoproj.io/v1alpha1
      kind: Application
      name: orders
      namespace: argocd
    severity: high
    source: argocd
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795500303369) }"
  labels:
    zen.io/alert: 23t92vzc1zsx3avxd90p
    zen.io/alert-id: 23t92vzc1zsx3avxd90p
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: argocd
  name: argocd-k8z6pjs94yrzx7ha43bv
  spec:
    category: operations
    count: 1
    details:
      fingerprint: argocd/orders/health
      finishedAt: "2026-11-23T09:59:58Z"
      health: Healthy
      id: health_ok
      message: "one or more objects failed to apply, reason: deployments.apps \"orders\" is forbidden"
      project: shop
      revision: 4b825dc642cb6eb9a060e54bf8d69288fbee4904
      summary: orders is healthy
      sync: OutOfSync
      url: https://argocd.example.com/applications/argocd/orders
    detectedAt: "2026-11-23T10:00:05Z"
    ended: true
    eventType: argocd_health_ok
    resource:
      apiVersion: argoproj.io/v1alpha1
      kind: Application
      name: orders
      namespace: argocd
    severity: high
    source: argocd
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795503271386) }"
  labels:
    zen.io/alert: rtj4nf09mb2jc1m71z10
    zen.io/alert-id: rtj4nf09mb2jc1m71z10
    zen.io/event: z4ejspa38agh35htdavt
    zen.io/source: argocd
  name: argocd-savj0bjw3j9832yfjwse
  spec:
    category: operations
    count: 1
    details:
      fingerprint: argocd/search/health
      health: Degraded
      id: health_degraded
      project: shop
      summary: search is degraded
      sync: Synced
      url: https://argocd.example.com/applications/argocd/search
    detectedAt: "2026-11-23T10:00:05Z"
    ended: false
    eventType: argocd_health_degraded
    resource:
      apiVersion: argoproj.io/v1alpha1
      kind: Application
      name: search
      namespace: argocd
    severity: high
    source: argocd
    ttlSecondsAfterCreation: 604800
