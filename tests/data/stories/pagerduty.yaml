- about: an incident begins
  body:
    event:
      event_type: incident.triggered
      data: &incident { id: Q1, type: incident, title: The shop is down, status: triggered, urgency: high, priority: { summary: P1 } }
  makes: [{ severity: critical, ended: false, resource: { kind: Incident, name: Q1 } }]
- about: it is acknowledged
  body: { event: { event_type: incident.acknowledged, data: { <<: *incident, status: acknowledged } } }
  makes: [{ eventType: pagerduty_incident_acknowledged, severity: critical, ended: null }]
- about: somebody is asked for help
  body: { event: { event_type: incident.responder.added, data: { type: incident_responder, incident: { id: Q1, summary: The shop is down }, message: Please look } } }
  makes: [{ severity: info, resource: { name: Q1 }, details: { title: "The shop is down: Please look" } }]
- about: it is resolved
  body: { event: { event_type: incident.resolved, agent: null, data: { <<: *incident, status: resolved } } }
  makes: [{ severity: critical, ended: true, resource: { name: Q1 } }]
- about: it is reopened without a priority
  body: { event: { event_type: incident.reopened, data: { <<: *incident, priority: null } } }
  makes: [{ severity: high, ended: false }]
- about: a service changes
  body: { event: { event_type: service.updated, resource_type: service, data: { id: P1, type: service, summary: Shop } } }
  makes: [{ severity: info, resource: { kind: Service, name: P1 } }]
