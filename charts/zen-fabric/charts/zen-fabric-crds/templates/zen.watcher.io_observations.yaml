# Made from crds/ by `make charts`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  name: observations.zen.watcher.io
spec:
  group: zen.watcher.io
  names:
    categories:
    - zen
    kind: Observation
    plural: observations
    shortNames:
    - obs
    singular: observation
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: How bad it is.
      jsonPath: .spec.severity
      name: Severity
      type: string
    - description: The area that it concerns.
      jsonPath: .spec.category
      name: Category
      type: string
    - description: What happened.
      jsonPath: .spec.eventType
      name: Event
      type: string
    - description: The kind of what it is about.
      jsonPath: .spec.resource.kind
      name: Kind
      type: string
    - description: The name of what it is about.
      jsonPath: .spec.resource.name
      name: Resource
      type: string
    - description: The namespace of what it is about.
      jsonPath: .spec.resource.namespace
      name: Resource-NS
      type: string
    - description: How many events it stands for.
      jsonPath: .spec.count
      name: Count
      type: integer
    - description: Open, or why it has ended. A plain event has no state.
      jsonPath: .spec.lifecycle.state
      name: State
      type: string
    - description: When it was written.
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Where it came from.
      jsonPath: .spec.source
      name: Source
      priority: 1
      type: string
    - description: When it was detected.
      jsonPath: .spec.detectedAt
      name: Detected
      priority: 1
      type: date
    - description: Whether a consumer has dealt with it.
      jsonPath: .status.processed
      name: Processed
      priority: 1
      type: boolean
    - description: What it says.
      jsonPath: .spec.details.summary
      name: Summary
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: "A canonical event: what happened, how bad it is, and what it is about."
        properties:
          spec:
            description: >-
              An event in a uniform format, whatever its sender was. Once it is written, only
              its `lifecycle`, the counts of an aggregate, and the severity and details of a
              finding change.
            properties:
              applied:
                description: >-
                  For each gateway's journal, the last item that this aggregate has counted. No
                  entry is removed or set back.
                items:
                  description: >-
                    The last item in one gateway's journal that an aggregated Observation has
                    counted.
                  properties:
                    index:
                      description: Number of the item, if the event was split into several items.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    log:
                      description: Id of the journal that holds the event. Each gateway has one.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    position:
                      description: Position of the event in the gateway's journal.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                  required:
                  - index
                  - log
                  - position
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - log
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: no log leaves, and (position, index) never falls
                  rule: >-
                    oldSelf.all(old, self.exists(new, new.log == old.log && (new.position >
                    old.position || (new.position == old.position && new.index >= old.index))))
              category:
                description: "Area that the event concerns: security, compliance, infrastructure, performance, operations or cost."
                enum:
                - security
                - compliance
                - infrastructure
                - performance
                - operations
                - cost
                type: string
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              count:
                default: 1
                description: "Number of events that this Observation stands for: more than 1 if it is an aggregate. It never falls."
                maximum: 9007199254740991.0
                minimum: 1.0
                type: integer
                x-kubernetes-validations:
                - message: never falls
                  rule: self >= oldSelf
              details:
                description: Further facts about the event in any form, at most 64 KiB.
                maxProperties: 1024
                type: object
                x-kubernetes-preserve-unknown-fields: true
              detectedAt:
                description: Time at which the event was detected.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              ended:
                description: "Whether the condition, such as an alert, has ended. False: it has begun. Absent: the sender doesn't say."
                type: boolean
              eventType:
                description: Type of the event, in lower-case letters, digits and `_`.
                maxLength: 128
                minLength: 1
                pattern: ^[a-z0-9_]+$
                type: string
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              firstSeen:
                description: >-
                  Time at which the first event of an aggregate was accepted. It never moves
                  forward.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              lastSeen:
                description: Time at which the last event of an aggregate was accepted. It never moves back.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              lifecycle:
                description: >-
                  State of a finding, an alert, a proposal or a failing delivery. Absent in plain
                  events.
                properties:
                  by:
                    description: The filter or the user that has ended it.
                    maxLength: 253
                    type: string
                  changedAt:
                    description: "When it has last changed in a way of which Destinations tell. Absent: only its creation was news."
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  endedAt:
                    description: "When it has ended. Absent: it is open."
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  id:
                    description: >-
                      Names the thing that is open. All its Observations and messages have it, and so
                      does the label `zen.io/alert-id`.
                    maxLength: 63
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: is immutable
                      rule: self == oldSelf
                  openedAt:
                    description: When it was first open. Repeats and a reopening don't change that.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  state:
                    description: "`Open`, or the evidence by which it has ended. A finding ends as `Fixed`, `Gone`, `Accepted`, `Replaced` or `Unreported`, an alert as `Resolved` or `Replaced`, and a proposal as `Decided`, `Withdrawn` or `Expired`. Later releases may add states."
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - id
                - openedAt
                - state
                type: object
                x-kubernetes-validations:
                - fieldPath: .endedAt
                  message: must be set exactly if the state isn't Open
                  rule: has(self.endedAt) == (self.state != 'Open')
              resource:
                description: The Kubernetes object or other thing that the event is about.
                properties:
                  apiVersion:
                    description: API version of the object that the event is about.
                    maxLength: 317
                    type: string
                  kind:
                    description: Kind of the object that the event is about.
                    maxLength: 63
                    type: string
                  name:
                    description: Name of the object that the event is about.
                    maxLength: 512
                    type: string
                  namespace:
                    description: Namespace of the object that the event is about.
                    maxLength: 253
                    type: string
                type: object
              severity:
                description: "Severity of the event: critical, high, medium, low or info."
                enum:
                - critical
                - high
                - medium
                - low
                - info
                type: string
              source:
                description: Source of the event, usually the Ingestor's name.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              ttlSecondsAfterCreation:
                description: "Seconds until this Observation is removed. They count from `lifecycle.endedAt`, or without it from the creation. An open finding, proposal or failing delivery stays until it ends. Absent: it stays."
                maximum: 315360000.0
                minimum: 60.0
                type: integer
            required:
            - category
            - detectedAt
            - eventType
            - severity
            - source
            type: object
            x-kubernetes-map-type: atomic
            x-kubernetes-validations:
            - fieldPath: .ended
              message: is immutable
              rule: >-
                has(self.ended) == has(oldSelf.ended) && (!has(self.ended) || self.ended ==
                oldSelf.ended)
            - fieldPath: .resource
              message: is immutable
              rule: >-
                has(self.resource) == has(oldSelf.resource) && (!has(self.resource) ||
                self.resource == oldSelf.resource)
            - fieldPath: .severity
              message: is immutable
              rule: >-
                (has(self.lifecycle) && !has(self.ended)) || (has(self.severity) ==
                has(oldSelf.severity) && (!has(self.severity) || self.severity == oldSelf.severity))
            - fieldPath: .details
              message: is immutable
              rule: >-
                (has(self.lifecycle) && !has(self.ended)) || (has(self.details) ==
                has(oldSelf.details) && (!has(self.details) || self.details == oldSelf.details))
            - fieldPath: .ttlSecondsAfterCreation
              message: is immutable
              rule: >-
                has(self.ttlSecondsAfterCreation) == has(oldSelf.ttlSecondsAfterCreation) &&
                (!has(self.ttlSecondsAfterCreation) || self.ttlSecondsAfterCreation ==
                oldSelf.ttlSecondsAfterCreation)
            - fieldPath: .firstSeen
              message: never rises and never goes
              rule: "!has(oldSelf.firstSeen) || (has(self.firstSeen) && self.firstSeen <= oldSelf.firstSeen)"
            - fieldPath: .lastSeen
              message: never falls and never goes
              rule: "!has(oldSelf.lastSeen) || (has(self.lastSeen) && self.lastSeen >= oldSelf.lastSeen)"
            - fieldPath: .applied
              message: never goes
              rule: "!has(oldSelf.applied) || has(self.applied)"
          status:
            description: State of an Observation in the systems that consume it, as these report it.
            properties:
              lastProcessedAt:
                description: Time at which a consumer last processed the Observation.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              processed:
                default: false
                description: Whether a consumer has processed the Observation.
                type: boolean
              synced:
                default: false
                description: Whether a consumer has finished copying the Observation to another system.
                type: boolean
            type: object
        required:
        - spec
        title: Observation
        type: object
    selectableFields:
    - jsonPath: .spec.severity
    - jsonPath: .spec.category
    - jsonPath: .spec.eventType
    - jsonPath: .spec.lifecycle.state
    - jsonPath: .spec.resource.namespace
    served: true
    storage: true
    subresources:
      status: {}
