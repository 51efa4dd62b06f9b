- dedup: Event
  labels:
    zen.io/alert-id: v887zf3x4f0n52xv25r7
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: pagerduty
  name: pagerduty-p9ddfydk923nzktwkfyy
  spec:
    category: operations
    count: 1
    details:
      assignees:
      - Mona
      id: incident.triggered
      number: 812
      priority: P1
      service: Checkout
      status: triggered
      summary: Checkout is down
      title: Checkout is down
      url: https://acme.pagerduty.com/incidents/PGR0VU2
    detectedAt: "2026-11-23T09:59:58Z"
    ended: false
    eventType: pagerduty_incident_triggered
    resource:
      kind: Incident
      name: PGR0VU2
    severity: critical
    source: pagerduty
    ttlSecondsAfterCreation: 2592000
- dedup: Event
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: pagerduty
  name: pagerduty-438a04t3ggr4g1f65epk
  spec:
    category: operations
    count: 1
    details:
      agent: Mona
      id: incident.annotated
      message: The new release is being rolled back
      summary: "Checkout is down: The new release is being rolled back"
      title: "Checkout is down: The new release is being rolled back"
      url: https://acme.pagerduty.com/incidents/PGR0VU2
    detectedAt: "2026-11-23T09:59:58Z"
    eventType: pagerduty_incident_annotated
    resource:
      kind: Incident
      name: PGR0VU2
    severity: info
    source: pagerduty
    ttlSecondsAfterCreation: 2592000
- dedup: Event
  labels:
    zen.io/alert-id: v887zf3x4f0n52xv25r7
    zen.io/event: z4ejspa38agh35htdavt
    zen.io/source: pagerduty
  name: pagerduty-2ajcbs916wdkm47mj35a
  spec:
    category: operations
    count: 1
    details:
      agent: Mona
      assignees:
      - Mona
      id: incident.resolved
      number: 812
      priority: P1
      service: Checkout
      status: resolved
      summary: Checkout is down
      title: Checkout is down
      url: https://acme.pagerduty.com/incidents/PGR0VU2
    detectedAt: "2026-11-23T09:59:58Z"
    ended: true
    eventType: pagerduty_incident_resolved
    resource:
      kind: Incident
      name: PGR0VU2
    severity: critical
    source: pagerduty
    ttlSecondsAfterCreation: 2592000
