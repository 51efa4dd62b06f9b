base:
  apiVersion: zen.watcher.io/v1
  kind: Observation
  metadata: { name: sample }
  spec:
    source: github
    category: security
    severity: high
    eventType: github_push
    detectedAt: "2026-11-23T10:00:00Z"

creates:
  - name: the base
  - name: every field
    set:
      spec:
        detectedAt: "2026-11-23T10:00:00.123456789+05:30"
        resource: { apiVersion: "", kind: Repository, namespace: "", name: org/repo }
        details: { a: 1, b: [true, null, { c: d }], e: null, f: 1.5 }
        count: 2
        firstSeen: "2026-11-23T10:00:00Z"
        lastSeen: "2026-11-23T10:05:00Z"
        applied: [{ log: 7f3a, position: 4711, index: 0 }, { log: 7f3b, position: 0, index: 999 }]
        ttlSecondsAfterCreation: 604800
  - name: source is required
    set: { spec: { source: null } }
    refused: spec.source
    says: Required
  - name: category is required
    set: { spec: { category: null } }
    refused: spec.category
    says: Required
  - name: a state of a later release
    set: { spec: { lifecycle: { id: a, state: Muted, openedAt: "2026-11-23T10:00:00Z", endedAt: "2026-11-24T10:00:00Z", changedAt: "2026-11-24T10:00:00.123000Z", by: ada } } }
  - name: an end needs its time
    set: { spec: { lifecycle: { id: a, state: Fixed, openedAt: "2026-11-23T10:00:00Z" } } }
    refused: spec.lifecycle.endedAt
    says: exactly if the state isn't Open
  - name: what is open has no end
    set: { spec: { lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z", endedAt: "2026-11-24T10:00:00Z", changedAt: "2026-11-24T10:00:00.123000Z", by: ada } } }
    refused: spec.lifecycle.endedAt
    says: exactly if the state isn't Open
  - name: severity is required
    set: { spec: { severity: null } }
    refused: spec.severity
    says: Required
  - name: eventType is required
    set: { spec: { eventType: null } }
    refused: spec.eventType
    says: Required
  - name: detectedAt is required
    set: { spec: { detectedAt: null } }
    refused: spec.detectedAt
    says: Required
  - name: a source with capitals
    set: { spec: { source: GitHub } }
    refused: spec.source
  - name: a source that ends with a dash
    set: { spec: { source: github- } }
    refused: spec.source
  - name: a source that is too long
    set: { spec: { source: "{s*64}" } }
    refused: spec.source
  - name: an unknown category
    set: { spec: { category: sec } }
    refused: spec.category
  - name: a severity that is not canonical
    set: { spec: { severity: HIGH } }
    refused: spec.severity
  - name: an event type with a dash
    set: { spec: { eventType: github-push } }
    refused: spec.eventType
  - name: an event type of 128 characters
    set: { spec: { eventType: "{e*128}" } }
  - name: an event type that is too long
    set: { spec: { eventType: "{e*129}" } }
    refused: spec.eventType
  - name: a date that is no time
    set: { spec: { detectedAt: "2026-11-23" } }
    refused: spec.detectedAt
  - name: a time without a zone
    set: { spec: { detectedAt: "2026-11-23T10:00:00" } }
    refused: spec.detectedAt
  - name: a fraction behind something that is no point
    set: { spec: { detectedAt: "2026-11-23T10:00:00,5Z" } }
    refused: spec.detectedAt
  - name: a zone that is nowhere
    set: { spec: { detectedAt: "2026-11-23T10:00:00+24:00" } }
    refused: spec.detectedAt
  - name: a day that is not in the calendar
    set: { spec: { detectedAt: "2026-02-30T10:00:00Z" } }
    refused: spec.detectedAt
  - name: a year beyond every reader
    set: { spec: { detectedAt: "9999-12-31T23:59:59Z" } }
    refused: spec.detectedAt
  - name: a resource's name that is too long
    set: { spec: { resource: { name: "{n*513}" } } }
    refused: spec.resource.name
  - name: a resource's kind that is too long
    set: { spec: { resource: { kind: "{k*64}" } } }
    refused: spec.resource.kind
  - name: an unknown field of the resource
    set: { spec: { resource: { uid: x } } }
    unknown: spec.resource.uid
  - name: details that are a list
    set: { spec: { details: [1] } }
    refused: spec.details
  - name: a count of nothing
    set: { spec: { count: 0 } }
    refused: spec.count
  - name: a count that no JSON reader keeps exact
    set: { spec: { count: 9007199254740992 } }
    refused: spec.count
  - name: a life below its bound
    set: { spec: { ttlSecondsAfterCreation: 59 } }
    refused: spec.ttlSecondsAfterCreation
  - name: a log twice
    set: { spec: { applied: [{ log: a, position: 1, index: 0 }, { log: a, position: 2, index: 0 }] } }
    refused: spec.applied[1]
  - name: a position as a text
    set: { spec: { applied: [{ log: a, position: "1", index: 0 }] } }
    refused: spec.applied[0].position
  - name: a negative index
    set: { spec: { applied: [{ log: a, position: 1, index: -1 }] } }
    refused: spec.applied[0].index
  - name: a log without a position
    set: { spec: { applied: [{ log: a, index: 1 }] } }
    refused: spec.applied[0].position

updates:
  - name: labels may change
    from: {}
    to: { metadata: { labels: { team: a } } }
  - name: source never changes
    from: {}
    to: { spec: { source: other } }
    refused: spec.source
    says: is immutable
  - name: category never changes
    from: {}
    to: { spec: { category: cost } }
    refused: spec.category
    says: is immutable
  - name: severity never changes
    from: {}
    to: { spec: { severity: low } }
    refused: spec.severity
    says: is immutable
  - name: a finding gets its lifecycle with a new severity and details
    from: { spec: { details: { a: 1 } } }
    to: { spec: { severity: low, details: { a: 2 }, lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
  - name: an alert's severity never changes
    from: { spec: { ended: false, lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    to: { spec: { ended: false, severity: low, lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    refused: spec.severity
    says: is immutable
  - name: an alert's details never change
    from: { spec: { ended: false, details: { a: 1 }, lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    to: { spec: { ended: false, details: { a: 2 }, lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    refused: spec.details
    says: is immutable
  - name: what is open ends
    from: { spec: { lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    to: { spec: { lifecycle: { id: a, state: Fixed, openedAt: "2026-11-23T10:00:00Z", endedAt: "2026-11-24T10:00:00Z", changedAt: "2026-11-24T10:00:00.123000Z", by: ada } } }
  - name: lifecycle may go
    from: { spec: { lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    to: { spec: { lifecycle: null } }
  - name: lifecycle may go from an aggregated alert with details
    from: { spec: { ended: false, details: { a: { b: [1] } }, lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    to: { spec: { ended: false, details: { a: { b: [1] } }, count: 2 } }
  - name: the id of a lifecycle never changes
    from: { spec: { lifecycle: { id: a, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    to: { spec: { lifecycle: { id: b, state: Open, openedAt: "2026-11-23T10:00:00Z" } } }
    refused: spec.lifecycle.id
    says: is immutable
  - name: eventType never changes
    from: {}
    to: { spec: { eventType: other } }
    refused: spec.eventType
    says: is immutable
  - name: detectedAt never changes
    from: {}
    to: { spec: { detectedAt: "2026-11-23T10:00:01Z" } }
    refused: spec.detectedAt
    says: is immutable
  - name: ended never changes
    from: { spec: { ended: false } }
    to: { spec: { ended: true } }
    refused: spec.ended
    says: is immutable
  - name: the resource never comes
    from: {}
    to: { spec: { resource: { kind: Pod } } }
    refused: spec.resource
    says: is immutable
  - name: the resource never goes
    from: { spec: { resource: { kind: Pod } } }
    to: {}
    refused: spec.resource
    says: is immutable
  - name: the resource never changes
    from: { spec: { resource: { kind: Pod, name: a } } }
    to: { spec: { resource: { kind: Pod, name: b } } }
    refused: spec.resource
    says: is immutable
  - name: details never come
    from: {}
    to: { spec: { details: { a: 1 } } }
    refused: spec.details
    says: is immutable
  - name: details never go
    from: { spec: { details: { a: 1 } } }
    to: {}
    refused: spec.details
    says: is immutable
  - name: a detail never changes
    from: { spec: { details: { a: 1 } } }
    to: { spec: { details: { a: 2 } } }
    refused: spec.details
    says: is immutable
  - name: a detail deep below never changes
    from: { spec: { details: { a: [{ b: 1 }] } } }
    to: { spec: { details: { a: [{ b: 2 }] } } }
    refused: spec.details
    says: is immutable
  - name: a detail is never added
    from: { spec: { details: { a: 1 } } }
    to: { spec: { details: { a: 1, b: 2 } } }
    refused: spec.details
    says: is immutable
  - name: ttlSecondsAfterCreation never changes
    from: { spec: { ttlSecondsAfterCreation: 60 } }
    to: { spec: { ttlSecondsAfterCreation: 61 } }
    refused: spec.ttlSecondsAfterCreation
    says: is immutable
  - name: an aggregate grows
    from:
      spec:
        count: 1
        firstSeen: "2026-11-23T10:00:00Z"
        lastSeen: "2026-11-23T10:00:00Z"
        applied: [{ log: a, position: 7, index: 3 }]
    to:
      spec:
        count: 4
        firstSeen: "2026-11-23T09:59:59Z"
        lastSeen: "2026-11-23T10:00:01Z"
        applied: [{ log: b, position: 1, index: 0 }, { log: a, position: 7, index: 4 }]
  - name: an aggregate begins
    from: {}
    to:
      spec:
        count: 2
        firstSeen: "2026-11-23T10:00:00Z"
        lastSeen: "2026-11-23T10:00:00Z"
        applied: [{ log: a, position: 7, index: 3 }]
  - name: a position rises while its index falls
    from: { spec: { applied: [{ log: a, position: 7, index: 3 }] } }
    to: { spec: { applied: [{ log: a, position: 8, index: 0 }] } }
  - name: count never falls
    from: { spec: { count: 5 } }
    to: { spec: { count: 4 } }
    refused: spec.count
    says: never falls
  - name: count never goes
    from: { spec: { count: 5 } }
    to: {}
    refused: spec.count
    says: never falls
  - name: firstSeen never rises
    from: { spec: { firstSeen: "2026-11-23T10:00:00Z" } }
    to: { spec: { firstSeen: "2026-11-23T10:00:01Z" } }
    refused: spec.firstSeen
    says: never rises
  - name: firstSeen never goes
    from: { spec: { firstSeen: "2026-11-23T10:00:00Z" } }
    to: {}
    refused: spec.firstSeen
    says: never rises
  - name: the same moment in another zone is the same
    from: { spec: { firstSeen: "2026-11-23T10:00:00Z" } }
    to: { spec: { firstSeen: "2026-11-23T12:00:00+02:00" } }
  - name: lastSeen never falls
    from: { spec: { lastSeen: "2026-11-23T10:00:01Z" } }
    to: { spec: { lastSeen: "2026-11-23T10:00:00Z" } }
    refused: spec.lastSeen
    says: never falls
  - name: lastSeen never goes
    from: { spec: { lastSeen: "2026-11-23T10:00:01Z" } }
    to: {}
    refused: spec.lastSeen
    says: never falls
  - name: a log never leaves
    from: { spec: { applied: [{ log: a, position: 7, index: 3 }, { log: b, position: 1, index: 0 }] } }
    to: { spec: { applied: [{ log: a, position: 7, index: 3 }] } }
    refused: spec.applied
    says: no log leaves
  - name: all logs never leave
    from: { spec: { applied: [{ log: a, position: 7, index: 3 }] } }
    to: {}
    refused: spec.applied
    says: never goes
  - name: a position never falls
    from: { spec: { applied: [{ log: a, position: 7, index: 3 }] } }
    to: { spec: { applied: [{ log: a, position: 6, index: 9 }] } }
    refused: spec.applied
    says: never falls
  - name: an index never falls
    from: { spec: { applied: [{ log: a, position: 7, index: 3 }] } }
    to: { spec: { applied: [{ log: a, position: 7, index: 2 }] } }
    refused: spec.applied
    says: never falls
