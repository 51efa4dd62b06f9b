- dedup: Event
  labels:
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: deployment-changes
  name: deployment-changes-p9ddfydk923nzktwkfyy
  spec:
    category: operations
    count: 1
    details:
      id: demo/web
      images:
      - shop/web:1.1
      manager: kubectl-set
      summary: "image[web]: …/web:1.0 → …/web:1.1"
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: deployment_changed
    resource:
      apiVersion: apps/v1
      kind: Deployment
      name: web
      namespace: demo
    severity: info
    source: deployment-changes
    ttlSecondsAfterCreation: 604800
