- about: an Event has neither a reason nor a component
  body: &event
    involvedObject: { kind: Pod, name: web-0, namespace: demo }
    message: The disk is slow
    source: {}
    reportingComponent: ""
  makes: [{ eventType: warning_unknown, details: { id: Unknown, summary: The disk is slow, from: null } }]
- about: only the newer field has the component
  body: { <<: *event, reason: Slow, source: { component: "" }, reportingComponent: kubelet }
  makes: [{ eventType: warning_slow, details: { id: Slow, from: kubelet } }]
