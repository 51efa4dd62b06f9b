- dedup: "Fingerprint { window_end: Millis(1795511323273) }"
  labels:
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: flux
  name: flux-8m5texvefc0dz3fp5egw
  spec:
    category: operations
    count: 1
    details:
      controller: kustomize-controller
      id: ReconciliationSucceeded
      message: Reconciliation finished in 1.2s, next run in 10m0s
      metadata:
        revision: main@sha1:4b825dc642cb6eb9a060e54bf8d69288fbee4904
      reason: ReconciliationSucceeded
      summary: Reconciliation finished in 1.2s, next run in 10m0s
    detectedAt: "2026-11-23T10:00:00Z"
    eventType: flux_reconciliation_succeeded
    resource:
      apiVersion: kustomize.toolkit.fluxcd.io/v1
      kind: Kustomization
      name: apps
      namespace: flux-system
    severity: info
    source: flux
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795462894380) }"
  labels:
    zen.io/alert: qa5jpfwy7yjb5vrdbq9c
    zen.io/alert-id: qa5jpfwy7yjb5vrdbq9c
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: flux
  name: flux-2pb1mtessvf918whrgrg
  spec:
    category: operations
    count: 1
    details:
      controller: kustomize-controller
      id: ReconciliationSucceeded
      message: Reconciliation finished in 1.2s, next run in 10m0s
      metadata:
        revision: main@sha1:4b825dc642cb6eb9a060e54bf8d69288fbee4904
      reason: ReconciliationSucceeded
      summary: Reconciliation finished in 1.2s, next run in 10m0s
    detectedAt: "2026-11-23T10:00:00Z"
    ended: true
    eventType: flux_ready
    resource:
      apiVersion: kustomize.toolkit.fluxcd.io/v1
      kind: Kustomization
      name: apps
      namespace: flux-system
    severity: high
    source: flux
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795452630521) }"
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: flux
  name: flux-zgz0ejqewfada01gvk9a
  spec:
    category: operations
    count: 1
    details:
      controller: helm-controller
      id: UpgradeFailed
      message: "Helm upgrade failed for release shop/checkout with chart checkout@1.4.0: context deadline exceeded"
      metadata:
        revision: "1.4.0"
      reason: UpgradeFailed
      summary: "Helm upgrade failed for release shop/checkout with chart checkout@1.4.0: context deadline exceeded"
    detectedAt: "2026-11-23T10:00:00Z"
    eventType: flux_upgrade_failed
    resource:
      apiVersion: helm.toolkit.fluxcd.io/v2
      kind: HelmRelease
      name: checkout
      namespace: shop
    severity: medium
    source: flux
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795494648605) }"
  labels:
    zen.io/alert: t96hn6s8m9nhmqw429cx
    zen.io/alert-id: t96hn6s8m9nhmqw429cx
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: flux
  name: flux-tk5j60ysf2gaz5gcqwth
  spec:
    category: operations
    count: 1
    details:
      controller: helm-controller
      id: UpgradeFailed
      message: "Helm upgrade failed for release shop/checkout with chart checkout@1.4.0: context deadline exceeded"
      metadata:
        revision: "1.4.0"
      reason: UpgradeFailed
      summary: "Helm upgrade failed for release shop/checkout with chart checkout@1.4.0: context deadline exceeded"
    detectedAt: "2026-11-23T10:00:00Z"
    ended: false
    eventType: flux_failing
    resource:
      apiVersion: helm.toolkit.fluxcd.io/v2
      kind: HelmRelease
      name: checkout
      namespace: shop
    severity: high
    source: flux
    ttlSecondsAfterCreation: 604800
