# Made from crds/ by `make charts`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  name: ingestors.zen.watcher.io
spec:
  group: zen.watcher.io
  names:
    categories:
    - zen
    kind: Ingestor
    plural: ingestors
    shortNames:
    - igr
    singular: ingestor
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Whether the endpoint is serving.
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: The URL to give to the sender, or a subscriber's source.
      jsonPath: .status.endpoint
      name: Endpoint
      type: string
    - description: Accepted events.
      jsonPath: .status.counters.accepted
      name: Accepted
      type: integer
    - description: Accepted events that aren't processed yet.
      jsonPath: .status.backlog
      name: Unprocessed
      type: integer
    - description: When it was created.
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Why the Ingestor isn't ready, its spec isn't applied, or it is degraded.
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    - description: Whether something is holding up processing.
      jsonPath: .status.conditions[?(@.type=="Degraded")].status
      name: Degraded
      priority: 1
      type: string
    - description: Events that could not be processed or forwarded; kept for inspection and replay.
      jsonPath: .status.deadLettered
      name: DeadLettered
      priority: 1
      type: integer
    - description: When the last event was accepted.
      jsonPath: .status.lastEventTime
      name: LastEvent
      priority: 1
      type: date
    - description: Forwarded events that receivers have accepted.
      jsonPath: .status.forwarded.sent
      name: Sent
      type: integer
    - description: Events that wait to be forwarded.
      jsonPath: .status.forwarded.backlog
      name: Waiting
      type: integer
    name: v1
    schema:
      openAPIV3Schema:
        description: "A source of events, and where they go: into Observations, to Destinations, or both."
        properties:
          spec:
            description: >-
              A source of events, the rules that make Observations of them, and the
              Destinations that get them.
            properties:
              dedup:
                default:
                  strategy: event
                  window: 10m
                description: Rules by which events count as duplicates.
                properties:
                  fields:
                    description: "Values that make up the fingerprint: names of fields of the Observation, or CEL expressions. Within a window, events with equal values are duplicates."
                    items:
                      maxLength: 4096
                      minLength: 1
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  requireBeginning:
                    description: >-
                      Drop an event whose `normalize.ended` is true, unless the newest stored
                      Observation of its alert is a beginning. An alert is named by its `resource`, and by
                      `details.fingerprint` or else `details.alertname` with `details.labels`.
                    type: boolean
                  scope:
                    description: "CEL expression over `body` that names what a watched report has examined, such as a workload's container. A finding is `Fixed` once a report with its scope lacks it, and stays open while its workload has no report. If it gives no value, nothing is `Fixed`. Absent: the scope is the report's namespace and name, and the findings of a deleted report end as `Unreported`."
                    maxLength: 4096
                    minLength: 1
                    type: string
                  strategy:
                    default: event
                    description: "How many Observations the events make. `event`: one for each event id; `fingerprint`: one for each fingerprint and window; `aggregate`: the same, and it counts its events. A delivery that two gateways accepted counts once, with the exceptions in docs/contract.md."
                    enum:
                    - event
                    - fingerprint
                    - aggregate
                    type: string
                  untilAbsentFor:
                    description: >-
                      Keep one Observation, a finding, for each fingerprint. It ends as `Unreported`
                      if nothing has reported it for this period, 10s to 30d. It overrides `window`.
                      Choose at least twice the time between two scans. An informer then reads all its
                      objects again four times in each period.
                    maxLength: 22
                    minLength: 2
                    pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at least 10s and at most 30d
                      rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 10 && s <= 2592000)"
                  updateOn:
                    description: "Fields that a finding follows: `severity`, `details` or `details.NAME`. If one differs in a report with a later `detectedAt`, the finding takes that report's `severity` and `details`. Absent: it keeps those of its first report."
                    items:
                      maxLength: 4096
                      minLength: 1
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  window:
                    default: 10m
                    description: >-
                      Length of the dedup window, 10s to 24h. Only events within one window can be
                      duplicates. Windows follow one another without overlap, and the time of acceptance
                      decides to which one an event belongs.
                    maxLength: 22
                    minLength: 2
                    pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at least 10s and at most 24h
                      rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 10 && s <= 86400)"
                type: object
                x-kubernetes-validations:
                - message: untilAbsentFor needs the strategy fingerprint
                  rule: "!has(self.untilAbsentFor) || self.strategy == 'fingerprint'"
                - message: "scope and updateOn are for findings: set untilAbsentFor, or remove them"
                  rule: has(self.untilAbsentFor) || (!has(self.scope) && !has(self.updateOn))
              enabled:
                default: true
                description: >-
                  Whether events are accepted. The endpoint of a disabled Ingestor answers 404;
                  events that were accepted before are still processed.
                type: boolean
              explode:
                description: "CEL expression over `body`, `headers` and `query` that splits an event: it gives a list, and each item of the list becomes an Observation. The other expressions can use the item as `item`."
                maxLength: 4096
                minLength: 1
                type: string
              failingAfter:
                description: "Longest time for which an event may wait for an entry of `output.destinations`, apart from its `rateLimit` and `suspend`, 1m to 7d, such as `15m`. After that, or with a dead letter, an Observation of the type `delivery_failing` says so, and another one once neither has happened for this time. Absent: no Observation reports failing deliveries."
                maxLength: 22
                minLength: 2
                pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                type: string
                x-kubernetes-validations:
                - message: must be at least 1m and at most 168h
                  rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 60 && s <= 604800)"
              filters:
                description: >-
                  Conditions that an event must meet, or it is dropped. They are evaluated after
                  `normalize`, and can use the normalized fields as `event`.
                items:
                  description: A condition that an event must meet. Events that don't meet it are dropped.
                  properties:
                    keepIf:
                      description: A CEL expression that gives true for events to keep.
                      maxLength: 4096
                      minLength: 1
                      type: string
                    name:
                      description: A name for metrics and messages, unique among the filters.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                  required:
                  - keepIf
                  - name
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              mapping:
                description: A built-in mapping.
                enum:
                - trivy
                - kyverno
                type: string
              normalize:
                description: >-
                  Mapping of an event to the fields of its Observation. Without it or `mapping`,
                  events make no Observations, and are only forwarded.
                properties:
                  category:
                    description: "Area that the event concerns: security, compliance, infrastructure, performance, operations or cost. Common synonyms are accepted."
                    properties:
                      default:
                        description: Value that is used if the expression fails, or gives null or nothing.
                        maxLength: 512
                        type: string
                      expression:
                        description: >-
                          A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                          `source` and `now`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      map:
                        additionalProperties:
                          maxLength: 512
                          type: string
                        description: "Replacements for the expression's result: a result that equals a key becomes its value."
                        maxProperties: 64
                        type: object
                      value:
                        description: A constant.
                        maxLength: 512
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: exactly one of value and expression must be set
                      rule: has(self.value) != has(self.expression)
                    - message: "map and default go with expression: a value is taken as it is"
                      rule: has(self.expression) || (!has(self.map) && !has(self.default))
                  details:
                    additionalProperties:
                      description: "Source of a field's value: a constant or a CEL expression. Exactly one of `value` and `expression` is set."
                      properties:
                        default:
                          description: Value that is used if the expression fails, or gives null or nothing.
                          maxLength: 512
                          type: string
                        expression:
                          description: >-
                            A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                            `source` and `now`.
                          maxLength: 4096
                          minLength: 1
                          type: string
                        map:
                          additionalProperties:
                            maxLength: 512
                            type: string
                          description: "Replacements for the expression's result: a result that equals a key becomes its value."
                          maxProperties: 64
                          type: object
                        value:
                          description: A constant.
                          maxLength: 512
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - message: exactly one of value and expression must be set
                        rule: has(self.value) != has(self.expression)
                      - message: "map and default go with expression: a value is taken as it is"
                        rule: has(self.expression) || (!has(self.map) && !has(self.default))
                    description: Further facts about the event, in any form.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: a name must have 1 to 63 characters
                      rule: self.all(name, name.size() >= 1 && name.size() <= 63)
                  detectedAt:
                    description: "Time at which the event was detected, in any common format. Default: the time at which it was accepted."
                    properties:
                      default:
                        description: Value that is used if the expression fails, or gives null or nothing.
                        maxLength: 512
                        type: string
                      expression:
                        description: >-
                          A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                          `source` and `now`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      map:
                        additionalProperties:
                          maxLength: 512
                          type: string
                        description: "Replacements for the expression's result: a result that equals a key becomes its value."
                        maxProperties: 64
                        type: object
                      value:
                        description: A constant.
                        maxLength: 512
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: exactly one of value and expression must be set
                      rule: has(self.value) != has(self.expression)
                    - message: "map and default go with expression: a value is taken as it is"
                      rule: has(self.expression) || (!has(self.map) && !has(self.default))
                  ended:
                    description: "Whether the condition has ended: `true` for the end of an alert, and `false` for its beginning. Not allowed with the strategy `aggregate`. Absent: the sender doesn't say."
                    properties:
                      default:
                        description: Value that is used if the expression fails, or gives null or nothing.
                        maxLength: 512
                        type: string
                      expression:
                        description: >-
                          A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                          `source` and `now`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      map:
                        additionalProperties:
                          maxLength: 512
                          type: string
                        description: "Replacements for the expression's result: a result that equals a key becomes its value."
                        maxProperties: 64
                        type: object
                      value:
                        description: A constant.
                        maxLength: 512
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: exactly one of value and expression must be set
                      rule: has(self.value) != has(self.expression)
                    - message: "map and default go with expression: a value is taken as it is"
                      rule: has(self.expression) || (!has(self.map) && !has(self.default))
                  eventType:
                    description: Type of the event, in lower-case letters, digits and `_`.
                    properties:
                      default:
                        description: Value that is used if the expression fails, or gives null or nothing.
                        maxLength: 512
                        type: string
                      expression:
                        description: >-
                          A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                          `source` and `now`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      map:
                        additionalProperties:
                          maxLength: 512
                          type: string
                        description: "Replacements for the expression's result: a result that equals a key becomes its value."
                        maxProperties: 64
                        type: object
                      value:
                        description: A constant.
                        maxLength: 512
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: exactly one of value and expression must be set
                      rule: has(self.value) != has(self.expression)
                    - message: "map and default go with expression: a value is taken as it is"
                      rule: has(self.expression) || (!has(self.map) && !has(self.default))
                  resource:
                    description: The Kubernetes object or other thing that the event is about.
                    properties:
                      apiVersion:
                        description: API version of the object that the event is about, such as `apps/v1`.
                        properties:
                          default:
                            description: Value that is used if the expression fails, or gives null or nothing.
                            maxLength: 512
                            type: string
                          expression:
                            description: >-
                              A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                              `source` and `now`.
                            maxLength: 4096
                            minLength: 1
                            type: string
                          map:
                            additionalProperties:
                              maxLength: 512
                              type: string
                            description: "Replacements for the expression's result: a result that equals a key becomes its value."
                            maxProperties: 64
                            type: object
                          value:
                            description: A constant.
                            maxLength: 512
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: exactly one of value and expression must be set
                          rule: has(self.value) != has(self.expression)
                        - message: "map and default go with expression: a value is taken as it is"
                          rule: has(self.expression) || (!has(self.map) && !has(self.default))
                      kind:
                        description: Kind of the object that the event is about, such as `Deployment`.
                        properties:
                          default:
                            description: Value that is used if the expression fails, or gives null or nothing.
                            maxLength: 512
                            type: string
                          expression:
                            description: >-
                              A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                              `source` and `now`.
                            maxLength: 4096
                            minLength: 1
                            type: string
                          map:
                            additionalProperties:
                              maxLength: 512
                              type: string
                            description: "Replacements for the expression's result: a result that equals a key becomes its value."
                            maxProperties: 64
                            type: object
                          value:
                            description: A constant.
                            maxLength: 512
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: exactly one of value and expression must be set
                          rule: has(self.value) != has(self.expression)
                        - message: "map and default go with expression: a value is taken as it is"
                          rule: has(self.expression) || (!has(self.map) && !has(self.default))
                      name:
                        description: Name of the object that the event is about.
                        properties:
                          default:
                            description: Value that is used if the expression fails, or gives null or nothing.
                            maxLength: 512
                            type: string
                          expression:
                            description: >-
                              A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                              `source` and `now`.
                            maxLength: 4096
                            minLength: 1
                            type: string
                          map:
                            additionalProperties:
                              maxLength: 512
                              type: string
                            description: "Replacements for the expression's result: a result that equals a key becomes its value."
                            maxProperties: 64
                            type: object
                          value:
                            description: A constant.
                            maxLength: 512
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: exactly one of value and expression must be set
                          rule: has(self.value) != has(self.expression)
                        - message: "map and default go with expression: a value is taken as it is"
                          rule: has(self.expression) || (!has(self.map) && !has(self.default))
                      namespace:
                        description: Namespace of the object that the event is about.
                        properties:
                          default:
                            description: Value that is used if the expression fails, or gives null or nothing.
                            maxLength: 512
                            type: string
                          expression:
                            description: >-
                              A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                              `source` and `now`.
                            maxLength: 4096
                            minLength: 1
                            type: string
                          map:
                            additionalProperties:
                              maxLength: 512
                              type: string
                            description: "Replacements for the expression's result: a result that equals a key becomes its value."
                            maxProperties: 64
                            type: object
                          value:
                            description: A constant.
                            maxLength: 512
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: exactly one of value and expression must be set
                          rule: has(self.value) != has(self.expression)
                        - message: "map and default go with expression: a value is taken as it is"
                          rule: has(self.expression) || (!has(self.map) && !has(self.default))
                    type: object
                  severity:
                    description: "Severity of the event: critical, high, medium, low or info. Common synonyms are accepted."
                    properties:
                      default:
                        description: Value that is used if the expression fails, or gives null or nothing.
                        maxLength: 512
                        type: string
                      expression:
                        description: >-
                          A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                          `source` and `now`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      map:
                        additionalProperties:
                          maxLength: 512
                          type: string
                        description: "Replacements for the expression's result: a result that equals a key becomes its value."
                        maxProperties: 64
                        type: object
                      value:
                        description: A constant.
                        maxLength: 512
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: exactly one of value and expression must be set
                      rule: has(self.value) != has(self.expression)
                    - message: "map and default go with expression: a value is taken as it is"
                      rule: has(self.expression) || (!has(self.map) && !has(self.default))
                  source:
                    description: "Source of the Observation. Default: the Ingestor's name."
                    properties:
                      default:
                        description: Value that is used if the expression fails, or gives null or nothing.
                        maxLength: 512
                        type: string
                      expression:
                        description: >-
                          A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`,
                          `source` and `now`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      map:
                        additionalProperties:
                          maxLength: 512
                          type: string
                        description: "Replacements for the expression's result: a result that equals a key becomes its value."
                        maxProperties: 64
                        type: object
                      value:
                        description: A constant.
                        maxLength: 512
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: exactly one of value and expression must be set
                      rule: has(self.value) != has(self.expression)
                    - message: "map and default go with expression: a value is taken as it is"
                      rule: has(self.expression) || (!has(self.map) && !has(self.default))
                required:
                - category
                - eventType
                - severity
                type: object
              output:
                default:
                  observation: {}
                description: Destinations that get the events, their history, and settings for Observations.
                properties:
                  destinations:
                    description: >-
                      Destinations that get each request, at least once, and in order only with
                      `ordered`. Only for a webhook or its subscriber.
                    items:
                      description: A Destination that gets the Ingestor's requests.
                      properties:
                        key:
                          description: >-
                            CEL expression over `body`, `headers` and `query` that gives the event's key,
                            at most 1 KiB. It is sent as the header `zen-key`, and is the key of Kafka's
                            record. While events wait for an HTTP service, their keys take turns.
                          maxLength: 4096
                          minLength: 1
                          type: string
                        name:
                          description: >-
                            Name of a Destination in the Ingestor's namespace that has `http`, `kafka`,
                            `nats` or `subscribers`.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          type: string
                          x-kubernetes-validations:
                          - message: "the name observations is reserved for the Ingestor's own Observations: rename the Destination"
                            rule: self != 'observations'
                        ordered:
                          description: >-
                            Whether events with the same `key` arrive one at a time, in the order in which
                            any gateway has accepted them.
                          type: boolean
                        waitForGateway:
                          description: "Time after which ordered events overtake those of a gateway that is away, 2m to 168h. Default: they wait until it returns, or until `zen-fabric abandon`."
                          maxLength: 22
                          minLength: 2
                          pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                          type: string
                          x-kubernetes-validations:
                          - message: must be at least 2m and at most 168h
                            rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 120 && s <= 604800)"
                        when:
                          description: "CEL expression over `body`, `headers` and `query`. Only if it is true, the event is forwarded. If it fails, as on a missing field that it reads without `.?`, the event becomes a dead letter. Default: every event."
                          maxLength: 4096
                          minLength: 1
                          type: string
                        whenFull:
                          description: Policy for the backlog of a Destination that doesn't keep up.
                          enum:
                          - Refuse
                          - DropOldest
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: "ordered needs key: set one, such as body.customer, or 'all' in quotes for a single order of all events"
                        rule: "!has(self.ordered) || !self.ordered || has(self.key)"
                      - message: "ordered events can't have whenFull: DropOldest, which leaves gaps in their order: remove one of the two"
                        rule: "!has(self.ordered) || !self.ordered || !has(self.whenFull) || self.whenFull != 'DropOldest'"
                      - message: "waitForGateway is for ordered events: set ordered, or remove it"
                        rule: "!has(self.waitForGateway) || (has(self.ordered) && self.ordered)"
                    maxItems: 8
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  keepFor:
                    description: >-
                      Time for which gateways keep each request, 1m to 720h, such as `72h`.
                      `zen-fabric history` finds them and sends them again. Only for a webhook or its
                      subscriber. If you remove it, the kept requests stay until they expire, unless the chart's
                      `gateway.keepRemovedHistory` is false.
                    maxLength: 22
                    minLength: 2
                    pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at least 1m and at most 720h
                      rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 60 && s <= 2592000)"
                  observation:
                    default: {}
                    description: >-
                      How long Observations are kept, how they are labelled, and how fast they are
                      written.
                    properties:
                      labels:
                        additionalProperties:
                          maxLength: 63
                          pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                          type: string
                        description: Labels of every Observation. The prefix `zen.io/` is reserved.
                        maxProperties: 32
                        type: object
                        x-kubernetes-validations:
                        - message: "a key must be a qualified name: an optional DNS subdomain and a slash, then 1 to 63 letters, digits, dashes, underscores and dots"
                          rule: >-
                            self.all(key, key.size() <= 317 &&
                            !format.qualifiedName().validate(key).hasValue())
                        - message: keys with the prefix zen.io/ are the fabric's own
                          rule: self.all(key, !key.startsWith('zen.io/'))
                      maxPerMinute:
                        description: "Maximum number of Observations that are created or updated per minute; further events wait in the journal. Absent: no limit. 0: nothing is written."
                        maximum: 6000000.0
                        minimum: 0.0
                        type: integer
                      ttlSecondsAfterCreation:
                        description: "Seconds after its creation until an Observation is removed, at least 60. Absent: it stays."
                        maximum: 315360000.0
                        minimum: 60.0
                        type: integer
                    type: object
                type: object
              placement:
                description: "Regions that store the events. Absent: the region that receives them."
                properties:
                  copies:
                    default: 1
                    description: >-
                      Number of regions that store an event before its sender gets an answer. With 2,
                      an event survives the loss of a region, and becomes an Observation in both.
                    maximum: 2.0
                    minimum: 1.0
                    type: integer
                  failover:
                    description: >-
                      Sends new events to the next region while a Destination is down in the
                      preferred one. Earlier events wait where they are.
                    properties:
                      after:
                        description: "Time for which deliveries must fail before new events move, from 10s to 1h. Default: `30s`."
                        maxLength: 22
                        minLength: 2
                        pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                        type: string
                        x-kubernetes-validations:
                        - message: must be at least 10s and at most 1h
                          rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 10 && s <= 3600)"
                      destination:
                        description: >-
                          Name of an entry of `output.destinations`. It also counts as down while the
                          Destination is missing or paused.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      returnAfter:
                        description: "Time for which deliveries must work again before new events return, from 10s to 1h. Default: `2m`."
                        maxLength: 22
                        minLength: 2
                        pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                        type: string
                        x-kubernetes-validations:
                        - message: must be at least 10s and at most 1h
                          rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 10 && s <= 3600)"
                    required:
                    - destination
                    type: object
                  regions:
                    description: "Regions that may store events, the preferred one first. While a region is unavailable, the next one gets them. Empty: all regions. Each Ingestor then prefers a different one, so that the work spreads by the regions' weights."
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: every region must be named once
                      rule: self.all(region, self.exists_one(other, other == region))
                type: object
                x-kubernetes-validations:
                - message: "two copies need two regions: name another one, or none for all"
                  rule: self.copies < 2 || !has(self.regions) || self.regions.size() != 1
                - message: "failover can't stand beside copies: 2, with which both regions deliver each event: remove one of the two"
                  rule: self.copies < 2 || !has(self.failover)
              silentAfter:
                description: "Longest time without an event, 1m to 100d, such as `26h` or `7d`. After that, an Observation of the type `sender_silent` says so, and another one when the next event has come. With it, a request needs no body. Absent: silence isn't reported."
                maxLength: 22
                minLength: 2
                pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                type: string
                x-kubernetes-validations:
                - message: must be at least 1m and at most 2400h
                  rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 60 && s <= 8640000)"
              source:
                description: Source of the events. Exactly one of its fields is set.
                properties:
                  informer:
                    description: Objects of the cluster, as they change.
                    properties:
                      allNamespaces:
                        description: >-
                          Whether to follow the objects of all namespaces, and not only of the Ingestor's
                          own. Required for kinds without namespaces.
                        type: boolean
                      deletions:
                        description: >-
                          Whether an event is also made when an object is deleted or stops matching the
                          selectors. `body` is then the object's last state, and `headers.change` is
                          `deleted`.
                        type: boolean
                      fieldSelector:
                        description: "Field selector of the objects, such as `type=Warning`, for fields that the API server can select. Absent: all."
                        maxLength: 4096
                        type: string
                      group:
                        description: "The API group, such as `apps`; absent: the core group."
                        maxLength: 253
                        pattern: ^$|^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      initial:
                        default: Skip
                        description: >-
                          Whether objects that already exist when the Ingestor starts watching count as
                          events.
                        enum:
                        - Skip
                        - Emit
                        type: string
                      labelSelector:
                        description: "Label selector of the objects, such as `app=web,tier!=cache`. Absent: all."
                        maxLength: 4096
                        type: string
                      onChangeOf:
                        additionalProperties:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        description: "Up to eight names, each with a CEL expression over `body`. An update is then an event only if one of their values differs. `headers.change` is `created`, `updated` or `unknown`, and an update's `headers.changes` reads like `replicas: 2 → 3`. A name that ends in `.*` takes a list of `[key, value]` pairs, each compared alone: `image[web]: a → b`. `headers.manager` names the field manager that made the change, if that is known."
                        maxProperties: 8
                        type: object
                        x-kubernetes-validations:
                        - message: names must be up to 63 letters, digits, `_`, `.` and `-`, and may end in `.*`
                          rule: self.all(name, name.matches('^[A-Za-z0-9_.-]{1,63}([.][*])?$'))
                      resource:
                        description: "The kind's plural name in lower case, as in RBAC rules: `deployments`."
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      version:
                        description: The version of the group, such as `v1`.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - resource
                    - version
                    type: object
                    x-kubernetes-validations:
                    - message: "Secrets can't be followed: Observations would copy what they hold"
                      rule: self.resource != 'secrets' || (has(self.group) && self.group != '')
                    - message: "kinds of zen.watcher.io can't be followed: each event would make the next one"
                      rule: "!has(self.group) || self.group != 'zen.watcher.io'"
                  logs:
                    description: Log lines of Pods in the Ingestor's namespace.
                    properties:
                      container:
                        description: "Name of the only container whose lines are events. Absent: all containers."
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      podSelector:
                        description: >-
                          Label selector of the Pods, which are in the Ingestor's own namespace, such as
                          `app=web,tier!=cache`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                    required:
                    - podSelector
                    type: object
                  subscription:
                    description: >-
                      Events of another Ingestor's webhook, which its owner shares through a
                      Destination with `subscribers`.
                    properties:
                      destination:
                        description: Name of the Destination. Its `subscribers` must admit this Ingestor's namespace.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      eventTypeFrom:
                        description: "Where the sender names an event's type, as for a webhook. Default: well-known headers, then `/type`."
                        items:
                          maxLength: 256
                          minLength: 1
                          pattern: ^([-_A-Za-z0-9]+|(/([^/~{}]|~[01])+)+)$
                          type: string
                        maxItems: 4
                        type: array
                        x-kubernetes-list-type: atomic
                      namespace:
                        description: Namespace of the Destination.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - destination
                    - namespace
                    type: object
                  webhook:
                    description: An HTTP endpoint, `/hooks/<namespace>/<path>`.
                    properties:
                      allowedCIDRs:
                        description: "Client networks that may send, such as `192.0.2.0/24` or `2001:db8::/32`; empty: any."
                        items:
                          maxLength: 43
                          minLength: 1
                          type: string
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: set
                        x-kubernetes-validations:
                        - message: every entry must be a network such as 192.0.2.0/24 or 2001:db8::/32
                          rule: self.all(network, isCIDR(network))
                      auth:
                        description: "Ways to verify a request, which passes if one of them accepts it. To accept every request, write `- none: {}`."
                        items:
                          description: One way to verify a request. Exactly one field is set.
                          properties:
                            apiKey:
                              description: A shared key in a header, or in the URL's query.
                              properties:
                                header:
                                  description: The header that carries the key.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                query:
                                  description: >-
                                    Parameter of the URL's query that carries the key, for senders that can't set a
                                    header. It is neither stored nor forwarded, but proxies may log it.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-._A-Za-z0-9]+$
                                  type: string
                                secretRef:
                                  description: Secret with the keys. A value `sha256:<hex>` is the hash of a key.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                              x-kubernetes-validations:
                              - fieldPath: .header
                                message: "say where the key is: set either header or query"
                                rule: has(self.header) != has(self.query)
                            basic:
                              description: User and password in `Authorization` (HTTP Basic).
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            bitbucket:
                              description: "Bitbucket, Cloud and Data Center: HMAC-SHA256 of the body in `X-Hub-Signature`."
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            github:
                              description: "GitHub: HMAC-SHA256 of the body in `X-Hub-Signature-256`."
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            gitlabToken:
                              description: >-
                                GitLab's secret token in `X-Gitlab-Token`. For GitLab's signing token use
                                `standardWebhooks`.
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            hmac:
                              description: A configurable HMAC.
                              properties:
                                algorithm:
                                  default: sha256
                                  description: "Hash function; `sha1` only with `allowSha1: true`."
                                  enum:
                                  - sha1
                                  - sha256
                                  - sha512
                                  type: string
                                allowSha1:
                                  description: "Must be true to allow `algorithm: sha1`, which is weak."
                                  type: boolean
                                allowUnsignedBody:
                                  description: >-
                                    Must be true if `template` has no `{body}`. Whoever has seen a request can then
                                    change all that isn't signed.
                                  type: boolean
                                encoding:
                                  default: hex
                                  description: Encoding of the signature.
                                  enum:
                                  - hex
                                  - base64
                                  - base64url
                                  - base64urlUnpadded
                                  type: string
                                header:
                                  description: >-
                                    The header that carries the signature, or several, separated by commas,
                                    semicolons or spaces.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                idHeader:
                                  description: >-
                                    Header with the delivery's id, by which repeated deliveries are recognised. It
                                    is required if the template names `{id}`.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                keyEncoding:
                                  description: Form of a shared key in its Secret.
                                  enum:
                                  - text
                                  - hex
                                  type: string
                                prefix:
                                  description: Text before the signature in its header, such as `sha256=`.
                                  maxLength: 64
                                  minLength: 1
                                  pattern: ^[!-~]+$
                                  type: string
                                publicUrl:
                                  description: "Part of `{url}` before the path, such as `https://hooks.example.com`. Default: the gateway's public URL."
                                  maxLength: 512
                                  minLength: 1
                                  pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
                                  type: string
                                secretRef:
                                  description: Secret with the shared keys. Several may be valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                                separator:
                                  description: Text between the values in a header.
                                  enum:
                                  - ","
                                  - ;
                                  - ", "
                                  type: string
                                signatureField:
                                  description: >-
                                    JSON pointer to the signature in the body, such as `/signature/signature`,
                                    instead of `header`.
                                  maxLength: 256
                                  minLength: 2
                                  pattern: ^(/([^/~{}]|~[01])+)+$
                                  type: string
                                template:
                                  description: "Template of the signed text. `{body}` stands for the raw body, `{timestamp}` and `{id}` for the headers named below, `{method}`, `{path}` (with the query) and `{url}` for those of the request, `{decodedUrl}` for the URL with the escapes of `:/?@!$'()*,;` decoded, and `{field:/a/b}` for a field of the JSON body. Default: `{body}`."
                                  maxLength: 1024
                                  minLength: 1
                                  type: string
                                timestampField:
                                  description: JSON pointer to `{timestamp}` in the body, instead of `timestampHeader`.
                                  maxLength: 256
                                  minLength: 2
                                  pattern: ^(/([^/~{}]|~[01])+)+$
                                  type: string
                                timestampFormat:
                                  description: Format of a signed time.
                                  enum:
                                  - seconds
                                  - milliseconds
                                  - rfc3339
                                  - rfc3339WithoutZone
                                  type: string
                                timestampHeader:
                                  description: >-
                                    Header with the time of the signature, in Unix seconds or milliseconds or as
                                    RFC 3339. It is required if the template names `{timestamp}`, and may be the
                                    signature's own header.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                timestampPrefix:
                                  description: "Text before the time in the header `timestampHeader`, if that header is a list. Default: `t=` if this is also the signature's header, else nothing."
                                  maxLength: 64
                                  minLength: 1
                                  pattern: ^[!-~]+$
                                  type: string
                                toleranceSeconds:
                                  description: "Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300."
                                  maximum: 259200.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - secretRef
                              type: object
                              x-kubernetes-validations:
                              - message: "template must name {body}: else the signature does not cover what is accepted. If the sender signs no more, set allowUnsignedBody: true"
                                rule: "!has(self.template) || self.template.contains('{body}') || (has(self.allowUnsignedBody) && self.allowUnsignedBody)"
                              - message: "timestampHeader is needed where template names {timestamp}, and only there: a timestamp that is not signed proves nothing"
                                rule: >-
                                  (has(self.timestampHeader) || has(self.timestampField)) == (has(self.template)
                                  && self.template.contains('{timestamp}'))
                              - message: "idHeader is needed where template names {id}, and only there: idempotency.header names an id that is not signed"
                                rule: has(self.idHeader) == (has(self.template) && self.template.contains('{id}'))
                              - message: toleranceSeconds needs timestampHeader
                                rule: "!has(self.toleranceSeconds) || (has(self.timestampHeader) || has(self.timestampField))"
                              - fieldPath: .header
                                message: "say where the signature is: set either header or signatureField"
                                rule: has(self.header) != has(self.signatureField)
                              - message: "sha1 is weak and is used only with allowSha1: true"
                                rule: self.algorithm != 'sha1' || (has(self.allowSha1) && self.allowSha1)
                              - message: idHeader must be another header than the signature's
                                rule: "!has(self.idHeader) || !has(self.header) || self.idHeader.lowerAscii() != self.header.lowerAscii()"
                              - message: timestampPrefix needs timestampHeader
                                rule: "!has(self.timestampPrefix) || has(self.timestampHeader)"
                              - message: "prefix is needed where time and signature share a header: it says which value is the signature, such as v1="
                                rule: >-
                                  has(self.prefix) || !has(self.timestampHeader) || !has(self.header) ||
                                  self.timestampHeader.lowerAscii() != self.header.lowerAscii()
                            httpSignature:
                              description: >-
                                A signed request (HTTP Message Signatures, RFC 9421) whose `Content-Digest` is
                                signed, too.
                              properties:
                                algorithms:
                                  description: "Allowed signature algorithms, the preferred one first. A key that names no algorithm is used with the first that fits it. Default: all, `rsa-pss-sha512` before `rsa-v1_5-sha256`."
                                  items:
                                    description: >-
                                      A signature algorithm of signed HTTP requests (RFC 9421). The names are those
                                      of the signature's parameter `alg`.
                                    enum:
                                    - ed25519
                                    - ecdsa-p256-sha256
                                    - ecdsa-p384-sha384
                                    - rsa-pss-sha512
                                    - rsa-v1_5-sha256
                                    - hmac-sha256
                                    type: string
                                  maxItems: 6
                                  type: array
                                  x-kubernetes-list-type: set
                                components:
                                  default:
                                  - "@method"
                                  - "@target-uri"
                                  description: "Parts of the request that the signature must cover besides `content-digest`. `@target-uri` may be covered in parts: `@authority`, `@path` and `@query`."
                                  items:
                                    maxLength: 128
                                    minLength: 1
                                    pattern: ^@?[-!#$%&'*+.^_`|~0-9a-z]+$
                                    type: string
                                  maxItems: 16
                                  type: array
                                  x-kubernetes-list-type: set
                                keys:
                                  description: Keys of the senders.
                                  properties:
                                    configMapRef:
                                      description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                      properties:
                                        key:
                                          description: "One key of the `ConfigMap`; absent: all of them."
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          type: string
                                        name:
                                          description: The `ConfigMap`'s name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                    secretRef:
                                      description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                      properties:
                                        key:
                                          description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                          items:
                                            maxLength: 253
                                            minLength: 1
                                            pattern: ^[-._a-zA-Z0-9]+$
                                            type: string
                                          maxItems: 16
                                          maxLength: 253
                                          minItems: 1
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          x-kubernetes-preserve-unknown-fields: true
                                        name:
                                          description: The Secret's name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                    url:
                                      description: >-
                                        URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                        10 minutes, and when a request names an unknown key.
                                      maxLength: 2048
                                      minLength: 9
                                      pattern: ^https://[!-~]+$
                                      type: string
                                  type: object
                                  x-kubernetes-validations:
                                  - message: "exactly one must be set: url, configMapRef or secretRef"
                                    rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                                maxAgeSeconds:
                                  default: 300
                                  description: "Maximum age of the signature, in seconds: the difference between its parameter `created` and the current time."
                                  maximum: 3600.0
                                  minimum: 1.0
                                  type: integer
                                tag:
                                  description: Value that the signature's parameter `tag` must have.
                                  maxLength: 255
                                  minLength: 1
                                  type: string
                              required:
                              - keys
                              type: object
                            jwt:
                              description: A JSON Web Token, such as those of GitHub Actions and Google Pub/Sub.
                              properties:
                                algorithms:
                                  default:
                                  - RS256
                                  - ES256
                                  - EdDSA
                                  description: >-
                                    Allowed signature algorithms, the preferred one first. A key that names no
                                    algorithm is used with the first that fits it.
                                  items:
                                    description: >-
                                      A signature algorithm of JSON Web Tokens. The names are those of the token's
                                      header `alg`.
                                    enum:
                                    - RS256
                                    - RS384
                                    - RS512
                                    - PS256
                                    - PS384
                                    - PS512
                                    - ES256
                                    - ES384
                                    - EdDSA
                                    - HS256
                                    type: string
                                  maxItems: 10
                                  minItems: 1
                                  type: array
                                  x-kubernetes-list-type: set
                                audiences:
                                  description: Accepted audiences. The token's claim `aud` must have one of them.
                                  items:
                                    maxLength: 2048
                                    minLength: 1
                                    type: string
                                  maxItems: 16
                                  minItems: 1
                                  type: array
                                  x-kubernetes-list-type: set
                                claims:
                                  description: Claims that the token must have, each with one of the listed values.
                                  items:
                                    description: A claim that a token must have, and its accepted values.
                                    properties:
                                      name:
                                        description: The claim's name, such as `repository`.
                                        maxLength: 253
                                        minLength: 1
                                        type: string
                                      values:
                                        description: >-
                                          Accepted values. The token's claim must be one of them, or a list with one of
                                          them. Numbers and booleans are compared as they are written, such as `true`.
                                        items:
                                          maxLength: 2048
                                          type: string
                                        maxItems: 16
                                        minItems: 1
                                        type: array
                                        x-kubernetes-list-type: set
                                    required:
                                    - name
                                    - values
                                    type: object
                                  maxItems: 16
                                  type: array
                                  x-kubernetes-list-map-keys:
                                  - name
                                  x-kubernetes-list-type: map
                                header:
                                  description: "HTTP header that contains only the token. Default: `Authorization`, with `Bearer` before the token."
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                issuer:
                                  description: Issuer of the token. The token's claim `iss` must be equal, byte by byte.
                                  maxLength: 2048
                                  minLength: 1
                                  type: string
                                keys:
                                  description: Public keys of the issuer, or the secret that it shares with you.
                                  properties:
                                    configMapRef:
                                      description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                      properties:
                                        key:
                                          description: "One key of the `ConfigMap`; absent: all of them."
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          type: string
                                        name:
                                          description: The `ConfigMap`'s name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                    secretRef:
                                      description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                      properties:
                                        key:
                                          description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                          items:
                                            maxLength: 253
                                            minLength: 1
                                            pattern: ^[-._a-zA-Z0-9]+$
                                            type: string
                                          maxItems: 16
                                          maxLength: 253
                                          minItems: 1
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          x-kubernetes-preserve-unknown-fields: true
                                        name:
                                          description: The Secret's name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                    url:
                                      description: >-
                                        URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                        10 minutes, and when a request names an unknown key.
                                      maxLength: 2048
                                      minLength: 9
                                      pattern: ^https://[!-~]+$
                                      type: string
                                  type: object
                                  x-kubernetes-validations:
                                  - message: "exactly one must be set: url, configMapRef or secretRef"
                                    rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                                singleUse:
                                  description: >-
                                    Whether a token is valid for one event only. It must then have a `jti`, which
                                    is the delivery's id.
                                  type: boolean
                                skewSeconds:
                                  default: 120
                                  description: >-
                                    Largest tolerated difference between the issuer's clock and the gateway's, in
                                    seconds.
                                  maximum: 600.0
                                  minimum: 0.0
                                  type: integer
                                tenantClaim:
                                  description: >-
                                    The claim that names the tenant. A token whose tenant is not the Ingestor's
                                    namespace gets 403.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                type:
                                  description: Type that the token's header `typ` must name, such as `at+jwt`.
                                  maxLength: 64
                                  minLength: 1
                                  type: string
                              required:
                              - audiences
                              - issuer
                              - keys
                              type: object
                              x-kubernetes-validations:
                              - message: "HS256 needs keys.secretRef, and no other algorithm beside it: whoever verifies with a shared secret could sign with it, too"
                                rule: "!has(self.algorithms) || !self.algorithms.exists(a, a == 'HS256') || (has(self.keys.secretRef) && self.algorithms.size() == 1)"
                            mtls:
                              description: A client certificate (mutual TLS).
                              properties:
                                ca:
                                  description: CA certificates that verify the senders' certificates.
                                  properties:
                                    configMapRef:
                                      description: A `ConfigMap` with CA certificates in PEM.
                                      properties:
                                        key:
                                          description: "One key of the `ConfigMap`; absent: all of them."
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          type: string
                                        name:
                                          description: The `ConfigMap`'s name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                    secretRef:
                                      description: >-
                                        A Secret with CA certificates in PEM, such as the `ca.crt` of a Secret that
                                        cert-manager writes.
                                      properties:
                                        key:
                                          description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                          items:
                                            maxLength: 253
                                            minLength: 1
                                            pattern: ^[-._a-zA-Z0-9]+$
                                            type: string
                                          maxItems: 16
                                          maxLength: 253
                                          minItems: 1
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          x-kubernetes-preserve-unknown-fields: true
                                        name:
                                          description: The Secret's name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                  type: object
                                  x-kubernetes-validations:
                                  - message: "exactly one must be set: configMapRef or secretRef"
                                    rule: has(self.configMapRef) != has(self.secretRef)
                                dnsNames:
                                  description: >-
                                    Accepted DNS names of the certificate, compared case-insensitively. If
                                    `dnsNames`, `uris` or `emailAddresses` has entries, the certificate must match one of
                                    them.
                                  items:
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: set
                                emailAddresses:
                                  description: >-
                                    Accepted email addresses of the certificate. One match in `dnsNames`, `uris` or
                                    `emailAddresses` is enough.
                                  items:
                                    maxLength: 320
                                    minLength: 3
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: set
                                uris:
                                  description: >-
                                    Accepted URIs of the certificate, such as SPIFFE ids. One match in `dnsNames`,
                                    `uris` or `emailAddresses` is enough.
                                  items:
                                    maxLength: 2048
                                    minLength: 1
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: set
                              required:
                              - ca
                              type: object
                            none:
                              description: No verification at all; the Ingestor carries the condition `Unauthenticated`.
                              type: object
                            pagerduty:
                              description: "PagerDuty, webhooks V3: HMAC-SHA256 of the body in `X-PagerDuty-Signature`."
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            paypal:
                              description: "PayPal: its signature of the transmission. The gateway fetches the certificate from PayPal."
                              properties:
                                allowUnsignedBody:
                                  description: "Must be true: whoever has seen a request can make another body with the same CRC-32."
                                  type: boolean
                                sandbox:
                                  description: Whether the requests come from PayPal's sandbox, and not from live accounts.
                                  type: boolean
                                webhookId:
                                  description: The id that PayPal has given the webhook.
                                  maxLength: 64
                                  minLength: 1
                                  pattern: ^[-_A-Za-z0-9]+$
                                  type: string
                              required:
                              - webhookId
                              type: object
                              x-kubernetes-validations:
                              - message: "PayPal signs only a CRC-32 of the body, which another body can match: set allowUnsignedBody: true"
                                rule: has(self.allowUnsignedBody) && self.allowUnsignedBody
                            publicKey:
                              description: >-
                                A configurable signature by the sender's private key, as of SendGrid, Discord
                                and Telnyx.
                              properties:
                                algorithm:
                                  description: Algorithm of the signature.
                                  enum:
                                  - ed25519
                                  - ecdsa-p256-sha256
                                  type: string
                                allowUnsignedBody:
                                  description: >-
                                    Must be true if `template` has no `{body}`. Whoever has seen a request can then
                                    change all that isn't signed.
                                  type: boolean
                                encoding:
                                  default: hex
                                  description: Encoding of the signature.
                                  enum:
                                  - hex
                                  - base64
                                  - base64url
                                  - base64urlUnpadded
                                  type: string
                                header:
                                  description: The header that carries the signature.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                idHeader:
                                  description: Header with `{id}`, by which repeated deliveries are recognised.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                keys:
                                  description: "Public keys of the sender: a JWKS, PEM, or in a `ConfigMap` or Secret also hexadecimal or base64."
                                  properties:
                                    configMapRef:
                                      description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                      properties:
                                        key:
                                          description: "One key of the `ConfigMap`; absent: all of them."
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          type: string
                                        name:
                                          description: The `ConfigMap`'s name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                    secretRef:
                                      description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                      properties:
                                        key:
                                          description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                          items:
                                            maxLength: 253
                                            minLength: 1
                                            pattern: ^[-._a-zA-Z0-9]+$
                                            type: string
                                          maxItems: 16
                                          maxLength: 253
                                          minItems: 1
                                          minLength: 1
                                          pattern: ^[-._a-zA-Z0-9]+$
                                          x-kubernetes-preserve-unknown-fields: true
                                        name:
                                          description: The Secret's name.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                          type: string
                                      required:
                                      - name
                                      type: object
                                    url:
                                      description: >-
                                        URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                        10 minutes, and when a request names an unknown key.
                                      maxLength: 2048
                                      minLength: 9
                                      pattern: ^https://[!-~]+$
                                      type: string
                                  type: object
                                  x-kubernetes-validations:
                                  - message: "exactly one must be set: url, configMapRef or secretRef"
                                    rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                                prefix:
                                  description: Text before the signature in its header.
                                  maxLength: 64
                                  minLength: 1
                                  pattern: ^[!-~]+$
                                  type: string
                                template:
                                  description: "Template of the signed text, as for `hmac`. Default: `{body}`."
                                  maxLength: 1024
                                  minLength: 1
                                  type: string
                                timestampFormat:
                                  description: Format of a signed time.
                                  enum:
                                  - seconds
                                  - milliseconds
                                  - rfc3339
                                  - rfc3339WithoutZone
                                  type: string
                                timestampHeader:
                                  description: Header with `{timestamp}`. It may be the signature's own header.
                                  maxLength: 128
                                  minLength: 1
                                  pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                  type: string
                                timestampPrefix:
                                  description: "Text before the time in its header. Default: `t=` in the signature's header, else nothing."
                                  maxLength: 64
                                  minLength: 1
                                  pattern: ^[!-~]+$
                                  type: string
                                toleranceSeconds:
                                  description: "Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300."
                                  maximum: 259200.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - algorithm
                              - header
                              - keys
                              type: object
                              x-kubernetes-validations:
                              - message: "template must name {body}: else the signature does not cover what is accepted. If the sender signs no more, set allowUnsignedBody: true"
                                rule: "!has(self.template) || self.template.contains('{body}') || (has(self.allowUnsignedBody) && self.allowUnsignedBody)"
                              - message: "timestampHeader is needed where template names {timestamp}, and only there: a timestamp that is not signed proves nothing"
                                rule: >-
                                  has(self.timestampHeader) == (has(self.template) &&
                                  self.template.contains('{timestamp}'))
                              - message: "idHeader is needed where template names {id}, and only there: idempotency.header names an id that is not signed"
                                rule: has(self.idHeader) == (has(self.template) && self.template.contains('{id}'))
                              - message: toleranceSeconds needs timestampHeader
                                rule: "!has(self.toleranceSeconds) || has(self.timestampHeader)"
                            shopify:
                              description: "Shopify: HMAC-SHA256 of the body in `X-Shopify-Hmac-Sha256`."
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            slack:
                              description: "Slack: HMAC-SHA256 of time and body in `X-Slack-Signature`."
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            sns:
                              description: "Amazon SNS: notifications of topics that you name. The gateway confirms their subscriptions by itself."
                              properties:
                                maxAgeSeconds:
                                  default: 3600
                                  description: Maximum age of a notification, in seconds. SNS can be told to retry for an hour.
                                  maximum: 86400.0
                                  minimum: 60.0
                                  type: integer
                                topicArns:
                                  description: >-
                                    ARNs of the accepted topics, such as
                                    `arn:aws:sns:eu-west-1:123456789012:alerts`.
                                  items:
                                    maxLength: 512
                                    minLength: 20
                                    pattern: ^arn:(aws|aws-cn|aws-eusc|aws-us-gov):sns:[-a-z0-9]+:[0-9]{12}:[-_.A-Za-z0-9]+$
                                    type: string
                                  maxItems: 16
                                  minItems: 1
                                  type: array
                                  x-kubernetes-list-type: set
                              required:
                              - topicArns
                              type: object
                            standardWebhooks:
                              description: "Standard Webhooks, also with Svix headers and for GitLab's signing token: `v1` and `v1a` signatures over id, timestamp and body."
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            stripe:
                              description: "Stripe: HMAC-SHA256 of time and body in `Stripe-Signature`."
                              properties:
                                secretRef:
                                  description: >-
                                    Secret with the tokens, keys or passwords that are accepted. Several may be
                                    valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            twilio:
                              description: "Twilio: HMAC-SHA1 of the URL and the form in `X-Twilio-Signature`."
                              properties:
                                publicUrl:
                                  description: "Part of the URL before `/hooks` that Twilio calls, such as `https://hooks.example.com`. Default: the gateway's public URL."
                                  maxLength: 512
                                  minLength: 1
                                  pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
                                  type: string
                                secretRef:
                                  description: Secret with the account's auth tokens. Several may be valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                              required:
                              - secretRef
                              type: object
                            zen:
                              description: "The envelope `zen-v1` for your own senders: an HMAC-SHA256 that covers method, URL, tenant, time, nonce and body."
                              properties:
                                secretRef:
                                  description: Secret with the shared keys. Several may be valid at once.
                                  properties:
                                    key:
                                      description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                      items:
                                        maxLength: 253
                                        minLength: 1
                                        pattern: ^[-._a-zA-Z0-9]+$
                                        type: string
                                      maxItems: 16
                                      maxLength: 253
                                      minItems: 1
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: The Secret's name.
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                      type: string
                                  required:
                                  - name
                                  type: object
                                tenant:
                                  description: "Tenant that a request must name in its header `X-Tenant-Id`; others get 403. Default: the Ingestor's namespace."
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[!-~]+$
                                  type: string
                              required:
                              - secretRef
                              type: object
                          type: object
                          x-kubernetes-validations:
                          - message: "exactly one scheme must be set: apiKey, basic, bitbucket, github, gitlabToken, hmac, httpSignature, jwt, mtls, none, pagerduty, paypal, publicKey, shopify, slack, sns, standardWebhooks, stripe, twilio, zen"
                            rule: "[has(self.apiKey), has(self.basic), has(self.bitbucket), has(self.github), has(self.gitlabToken), has(self.hmac), has(self.httpSignature), has(self.jwt), has(self.mtls), has(self.none), has(self.pagerduty), has(self.paypal), has(self.publicKey), has(self.shopify), has(self.slack), has(self.sns), has(self.standardWebhooks), has(self.stripe), has(self.twilio), has(self.zen)].filter(x, x).size() == 1"
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      challenge:
                        description: Handshake of a sender that `handshake` has no name for.
                        properties:
                          asField:
                            description: "Answers with a JSON object that has the value under this name. Default: plain text."
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-._A-Za-z0-9]+$
                            type: string
                          echo:
                            description: "Value that the request must have, and that the answer repeats. Default: the answer is empty."
                            properties:
                              field:
                                description: JSON pointer to a field of the body, such as `/challenge`.
                                maxLength: 256
                                minLength: 2
                                pattern: ^(/([^/~{}]|~[01])+)+$
                                type: string
                              query:
                                description: Name of a parameter of the URL's query.
                                maxLength: 128
                                minLength: 1
                                pattern: ^[-._A-Za-z0-9]+$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: set either query or field
                              rule: has(self.query) != has(self.field)
                          method:
                            default: POST
                            description: Method of the request. A `POST` must pass `auth`, and the others needn't.
                            enum:
                            - POST
                            - GET
                            - HEAD
                            type: string
                          status:
                            description: "Status of the answer: 200 (default) or 204."
                            maximum: 204.0
                            minimum: 200.0
                            type: integer
                          when:
                            description: Value by which the request differs from an event.
                            properties:
                              equals:
                                description: The value as text. A number is compared as it is written, so put it in quotes.
                                maxLength: 256
                                minLength: 1
                                type: string
                              field:
                                description: JSON pointer to a field of the body, such as `/type`.
                                maxLength: 256
                                minLength: 2
                                pattern: ^(/([^/~{}]|~[01])+)+$
                                type: string
                              header:
                                description: Name of a header.
                                maxLength: 128
                                minLength: 1
                                pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                                type: string
                            required:
                            - equals
                            type: object
                            x-kubernetes-validations:
                            - message: set either header or field
                              rule: has(self.header) != has(self.field)
                        type: object
                        x-kubernetes-validations:
                        - message: "a POST needs when or echo: otherwise every event would be answered and dropped"
                          rule: self.method != 'POST' || has(self.when) || has(self.echo)
                        - message: "only a POST has a body: use header or query instead of field"
                          rule: >-
                            self.method == 'POST' || !((has(self.when) && has(self.when.field)) ||
                            (has(self.echo) && has(self.echo.field)))
                        - message: asField needs echo
                          rule: "!has(self.asField) || has(self.echo)"
                        - message: status must be 200, or without echo 204
                          rule: "!has(self.status) || self.status == 200 || (self.status == 204 && !has(self.echo))"
                      contentTypes:
                        default:
                        - application/json
                        description: >-
                          Media types that are accepted, in lower case and without parameters; others get
                          415.
                        items:
                          maxLength: 255
                          minLength: 3
                          pattern: ^[a-z0-9][-a-z0-9!#$&^_.+]*/[a-z0-9][-a-z0-9!#$&^_.+]*$
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      eventTypeFrom:
                        description: "Where the sender names an event's type, which the history and the web UI show: headers, such as `X-Topic`, or JSON pointers into the body or form, such as `/event/type`. The first with a value counts. Default: well-known headers, then `/type`."
                        items:
                          maxLength: 256
                          minLength: 1
                          pattern: ^([-_A-Za-z0-9]+|(/([^/~{}]|~[01])+)+)$
                          type: string
                        maxItems: 4
                        type: array
                        x-kubernetes-list-type: atomic
                      handshake:
                        description: Request by which a provider tests an endpoint before it sends events.
                        enum:
                        - slack
                        - meta
                        - microsoftGraph
                        - zoom
                        - okta
                        - trello
                        - bitbucket
                        - github
                        - cloudEvents
                        - eventGrid
                        - x
                        - asana
                        - woocommerce
                        type: string
                      idempotency:
                        default:
                          byContent: false
                          header: Idempotency-Key
                          window: 24h
                        description: How the gateway detects duplicate deliveries.
                        properties:
                          bodyMayChange:
                            description: "Whether the same id in `header` with another body is a duplicate, as for a sender that updates a time in the body when it retries. Default: it gets 409."
                            type: boolean
                          byContent:
                            default: false
                            description: >-
                              Whether two requests without an id count as the same delivery if their bodies
                              are equal.
                            type: boolean
                          field:
                            description: >-
                              JSON pointer to the event's id in the body, such as `/event_id`. It comes
                              before `header`. The same id with another body is a duplicate.
                            maxLength: 256
                            minLength: 2
                            pattern: ^(/([^/~{}]|~[01])+)+$
                            type: string
                          header:
                            default: Idempotency-Key
                            description: >-
                              Header with the delivery's id. It is used only if the authentication scheme has
                              no signed id of its own.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                            x-kubernetes-validations:
                            - message: "many deliveries have the same value of this header: it names none of them"
                              rule: "!(self.lowerAscii() in [\"accept\", \"content-encoding\", \"content-length\", \"content-type\", \"host\", \"user-agent\", \"x-event-key\", \"x-github-event\", \"x-gitlab-event\", \"x-gitlab-instance\"])"
                          window:
                            default: 24h
                            description: >-
                              How long the gateway that received a delivery remembers its id, 10s to 168h,
                              such as `24h`.
                            maxLength: 22
                            minLength: 2
                            pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                            type: string
                            x-kubernetes-validations:
                            - message: must be at least 10s and at most 168h
                              rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 10 && s <= 604800)"
                        type: object
                      maxBodyBytes:
                        default: 1048576
                        description: >-
                          The largest body in bytes; larger ones get 413. Gateways lower it to 64 MiB
                          divided by the number of outputs, and the condition `Accepted` then says so.
                        maximum: 26214400.0
                        minimum: 1.0
                        type: integer
                      methods:
                        default:
                        - POST
                        description: HTTP methods that the endpoint accepts; others get 405.
                        items:
                          description: An HTTP method of a request with an event.
                          enum:
                          - POST
                          - PUT
                          - PATCH
                          type: string
                        maxItems: 3
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      path:
                        description: "The last part of the URL, a DNS label; default: the Ingestor's name."
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      rateLimit:
                        default:
                          burst: 2000
                          requestsPerSecond: 1000
                        description: Maximum rate of verified requests; more get 429.
                        properties:
                          burst:
                            default: 2000
                            description: Number of requests allowed in a burst.
                            maximum: 10000000.0
                            minimum: 1.0
                            type: integer
                          requestsPerSecond:
                            default: 1000
                            description: Sustained requests per second.
                            maximum: 1000000.0
                            minimum: 1.0
                            type: integer
                        type: object
                      register:
                        description: "The hook that the gateways create and repair at GitHub, GitLab or Gitea, with `hook-token` and `hook-secret` from the Secret of `auth`. Absent: you create it."
                        properties:
                          events:
                            description: >-
                              The provider's names of the events to send, such as `push`; for GitLab without
                              `_events`. An empty list deletes the hook, and nothing else does.
                            items:
                              maxLength: 64
                              minLength: 1
                              pattern: ^(\*|[a-z][_a-z0-9]*)$
                              type: string
                            maxItems: 128
                            type: array
                            x-kubernetes-list-type: set
                          gitea:
                            description: A repository or an organization at Gitea or Forgejo.
                            properties:
                              organization:
                                description: Name of an organization, for the events of all its repositories.
                                maxLength: 512
                                pattern: ^[_a-zA-Z0-9][-._a-zA-Z0-9]*$
                                type: string
                              repository:
                                description: Owner and name of a repository, such as `octo/shop`.
                                maxLength: 512
                                pattern: ^[_a-zA-Z0-9][-._a-zA-Z0-9]*/\.*[-_a-zA-Z0-9][-._a-zA-Z0-9]*$
                                type: string
                              url:
                                description: "Address of the API, whose origin the gateways' `--hook-hosts` must list. GitHub: `https://api.github.com` by default, `https://HOST/api/v3` for Enterprise Server. Gitea: `https://HOST`."
                                maxLength: 512
                                pattern: ^https?://[-.:a-zA-Z0-9\[\]]+(/[-_~a-zA-Z0-9][-._~a-zA-Z0-9]*)*/?$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: repository, organization"
                              rule: has(self.repository) != has(self.organization)
                          github:
                            description: A repository or an organization at GitHub.
                            properties:
                              organization:
                                description: Name of an organization, for the events of all its repositories.
                                maxLength: 512
                                pattern: ^[_a-zA-Z0-9][-._a-zA-Z0-9]*$
                                type: string
                              repository:
                                description: Owner and name of a repository, such as `octo/shop`.
                                maxLength: 512
                                pattern: ^[_a-zA-Z0-9][-._a-zA-Z0-9]*/\.*[-_a-zA-Z0-9][-._a-zA-Z0-9]*$
                                type: string
                              url:
                                description: "Address of the API, whose origin the gateways' `--hook-hosts` must list. GitHub: `https://api.github.com` by default, `https://HOST/api/v3` for Enterprise Server. Gitea: `https://HOST`."
                                maxLength: 512
                                pattern: ^https?://[-.:a-zA-Z0-9\[\]]+(/[-_~a-zA-Z0-9][-._~a-zA-Z0-9]*)*/?$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: repository, organization"
                              rule: has(self.repository) != has(self.organization)
                          gitlab:
                            description: A project or a group at GitLab.
                            properties:
                              group:
                                description: Full path of a group, for the events of all its projects.
                                maxLength: 512
                                pattern: ^[_a-zA-Z0-9][-._a-zA-Z0-9]*(/\.*[-_a-zA-Z0-9][-._a-zA-Z0-9]*)*$
                                type: string
                              project:
                                description: Full path of a project, such as `octo/shop`.
                                maxLength: 512
                                pattern: ^[_a-zA-Z0-9][-._a-zA-Z0-9]*(/\.*[-_a-zA-Z0-9][-._a-zA-Z0-9]*)*$
                                type: string
                              url:
                                description: "Address of GitLab, whose origin the gateways' `--hook-hosts` must list. Default: `https://gitlab.com`."
                                maxLength: 512
                                pattern: ^https?://[-.:a-zA-Z0-9\[\]]+(/[-_~a-zA-Z0-9][-._~a-zA-Z0-9]*)*/?$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: project, group"
                              rule: has(self.project) != has(self.group)
                          redeliverWithin:
                            description: "Age up to which GitHub is asked to send a failed delivery again, at most 168h. `0s`: it is never asked. Default: `72h`."
                            maxLength: 22
                            minLength: 2
                            pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                            type: string
                            x-kubernetes-validations:
                            - message: must be at least 0s and at most 168h
                              rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 0 && s <= 604800)"
                        required:
                        - events
                        type: object
                        x-kubernetes-validations:
                        - message: "exactly one provider must be set: github, gitlab, gitea"
                          rule: "[has(self.github), has(self.gitlab), has(self.gitea)].filter(x, x).size() == 1"
                        - message: gitea needs url, such as https://git.example.com
                          rule: "!has(self.gitea) || has(self.gitea.url)"
                        - message: "redeliverWithin is for github: no other provider is asked to send again"
                          rule: "!has(self.redeliverWithin) || has(self.github)"
                      reply:
                        description: >-
                          Gives the sender the status and body of the 2xx response of the Destination in
                          `response.after`. The namespace's annotation `zen.io/reply-from` must list that
                          host.
                        properties:
                          fallback:
                            description: "Response with the status 200 for a sender that can't get the service's own, as when that is late. Default: a late service gives the sender 503."
                            properties:
                              body:
                                default: ""
                                description: The body, of at most 4 KiB.
                                maxLength: 4096
                                type: string
                              contentType:
                                default: application/json
                                description: Media type of the body.
                                enum:
                                - application/json
                                - text/xml
                                - text/plain
                                type: string
                            type: object
                        type: object
                      response:
                        default:
                          status: 202
                        description: Answer of the endpoint for an accepted event.
                        properties:
                          after:
                            description: "Name of an entry of `output.destinations`. The sender gets a 2xx only once that Destination has accepted the event, and otherwise 503. Default: once the gateway has stored it."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                          emptyBody:
                            description: Whether answers have no body, not even refusals. Xero demands this.
                            type: boolean
                          status:
                            default: 202
                            description: "Status code for an accepted event: 200, 202 or 204."
                            enum:
                            - 200
                            - 202
                            - 204
                            type: integer
                          throttleWith503:
                            description: >-
                              Whether the sender gets 503 instead of 429 and 408. Set it for a sender that
                              retries only after a 5xx.
                            type: boolean
                          timeout:
                            description: "Longest wait for the Destination in `after`, 1s to 10s, such as 2.5s or 2500ms. Default: 2s."
                            maxLength: 22
                            minLength: 2
                            pattern: >-
                              ^(([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?|[0-9]\.[0-9]{1,3}s|[0-9]{1,4}ms|10000ms)$
                            type: string
                            x-kubernetes-validations:
                            - message: must be at least 1s and at most 10s
                              rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 1 && s <= 10)"
                        type: object
                        x-kubernetes-validations:
                        - message: "timeout limits the wait for the Destination in after: set that, or remove timeout"
                          rule: "!has(self.timeout) || has(self.after)"
                      split:
                        description: "Makes an event of each entry of a batch: the request's body with the other entries cut out. `{}` if the body is the list. It needs `idempotency.byContent`. A batch may have 10,000 entries, each of which counts against `rateLimit`. Absent: a request is one event."
                        properties:
                          at:
                            description: "JSON pointer to the list, such as `/events`. Default: the body is the list. A body without a list there, or with an empty one, stays one event."
                            maxLength: 256
                            minLength: 2
                            pattern: ^(/([^/~{}]|~[01])+)+$
                            type: string
                          ignore:
                            description: >-
                              Top-level members of an entry that change when the sender retries, such as
                              `attemptNumber`. They are delivered, but don't count for the entry's id.
                            items:
                              maxLength: 256
                              minLength: 1
                              type: string
                            maxItems: 8
                            type: array
                            x-kubernetes-list-type: set
                        type: object
                    required:
                    - auth
                    type: object
                    x-kubernetes-validations:
                    - message: "handshake zoom needs an hmac entry in auth: the answer is made with the key that signed the question"
                      rule: "!has(self.handshake) || self.handshake != 'zoom' || self.auth.exists(entry, has(entry.hmac))"
                    - message: "handshake x needs a single entry in auth, an hmac without template: anybody gets tokens signed with its key"
                      rule: "!has(self.handshake) || self.handshake != 'x' || (self.auth.size() == 1 && self.auth.all(entry, has(entry.hmac) && !has(entry.hmac.template)))"
                    - message: "challenge describes a handshake: remove one of the two"
                      rule: "!has(self.handshake) || !has(self.challenge)"
                    - message: "register needs an entry github in auth, or gitlabToken for gitlab: its Secret has hook-token and hook-secret"
                      rule: "!has(self.register) || self.auth.exists(entry, has(self.register.gitlab) ? has(entry.gitlabToken) : has(entry.github))"
                    - message: "reply passes on the response of the Destination in response.after: set that"
                      rule: "!has(self.reply) || (has(self.response) && has(self.response.after))"
                    - message: "reply sends a body, which response.emptyBody forbids: remove one of the two"
                      rule: "!has(self.reply) || !has(self.response) || !has(self.response.emptyBody) || !self.response.emptyBody"
                    - fieldPath: .split
                      message: "split recognises a repeated entry by its content: set idempotency.byContent: true"
                      rule: "!has(self.split) || (has(self.idempotency) && has(self.idempotency.byContent) && self.idempotency.byContent)"
                    - fieldPath: .split
                      message: "split can't stand beside idempotency.field, which gives one id to a whole request: remove field, and list what changes in a retry in split.ignore"
                      rule: "!has(self.split) || !has(self.idempotency) || !has(self.idempotency.field)"
                    - fieldPath: .split
                      message: "split can't stand beside response.after, with which one bad entry would fail its whole batch: remove one of the two"
                      rule: "!has(self.split) || !has(self.response) || !has(self.response.after)"
                    - fieldPath: .split
                      message: "split can't stand beside allowUnsignedBody or sns, since whoever has seen a request could add entries that nobody has signed: remove one of the two"
                      rule: "!has(self.split) || !self.auth.exists(entry, has(entry.sns) || has(entry.paypal) || (has(entry.hmac) && has(entry.hmac.allowUnsignedBody) && entry.hmac.allowUnsignedBody) || (has(entry.publicKey) && has(entry.publicKey.allowUnsignedBody) && entry.publicKey.allowUnsignedBody))"
                type: object
                x-kubernetes-validations:
                - message: "exactly one source must be set: webhook, informer, logs, subscription"
                  rule: "[has(self.webhook), has(self.informer), has(self.logs), has(self.subscription)].filter(x, x).size() == 1"
            required:
            - source
            type: object
            x-kubernetes-validations:
            - fieldPath: .mapping
              message: "mapping supplies explode, normalize, and dedup's fields, scope and updateOn: remove these, or replace mapping by what `zen-fabric init NAME --expand` prints"
              rule: "!has(self.mapping) || !(has(self.explode) || has(self.normalize) || (has(self.dedup) && ((has(self.dedup.fields) && self.dedup.fields.size() > 0) || has(self.dedup.scope) || (has(self.dedup.updateOn) && self.dedup.updateOn.size() > 0))))"
            - fieldPath: .mapping
              message: "mapping reads watched reports, and needs source.informer: for a webhook, start from examples/trivy-operator.yaml or examples/policy-reporter.yaml"
              rule: "!has(self.mapping) || has(self.source.informer)"
            - fieldPath: .mapping
              message: "mapping makes findings: add `dedup: {strategy: fingerprint, untilAbsentFor: 48h}`, or another period"
              rule: "!has(self.mapping) || (has(self.dedup) && has(self.dedup.untilAbsentFor))"
            - fieldPath: .dedup
              message: "fields makes the fingerprint: strategies fingerprint and aggregate need it, strategy event has none"
              rule: >-
                has(self.mapping) || !has(self.dedup) || (self.dedup.strategy != 'event') ==
                (has(self.dedup.fields) && self.dedup.fields.size() > 0)
          status:
            default:
              observedGeneration: -1
            description: State of the Ingestor, as Zen Fabric reports it.
            properties:
              backlog:
                description: >-
                  Number of accepted events that no core has processed yet. Events that wait for
                  a Destination are in `destinations`.
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              conditions:
                description: >-
                  Conditions of the types Accepted, Ready and Degraded; Unauthenticated where
                  anybody may send, Protected where events are to have two copies, Silent where
                  `silentAfter` is set, `HookHealthy` where `register` is, and `RegionsAgree` and
                  `FailingOver` with `placement`.
                items:
                  description: One aspect of the state.
                  properties:
                    lastTransitionTime:
                      description: When `status` last changed.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    message:
                      description: Human-readable explanation.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The generation of the spec that this is about.
                      minimum: 0.0
                      type: integer
                    reason:
                      description: Machine-readable reason, in one word.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: Whether it holds.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: Which aspect, such as Accepted, Ready, Degraded, Reconciling or Stalled.
                      maxLength: 316
                      pattern: >-
                        ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              counters:
                description: Number of events by outcome. The numbers are exact, but may be five minutes old.
                properties:
                  accepted:
                    description: Accepted events.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  damaged:
                    default: 0
                    description: Events that were lost to disk damage; normally 0.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  deadLettered:
                    description: >-
                      Events that could not be processed. They are kept as dead letters, for
                      inspection and replay.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  deduplicated:
                    description: >-
                      Events that are duplicates of an earlier one by the rules of `dedup`. With the
                      strategy `aggregate`, the Observation counts them.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  filtered:
                    description: "Events that made no Observation: a filter has dropped them, or the Ingestor has no `normalize`. They are forwarded all the same: see `destinations`."
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  observed:
                    description: Events that created an Observation.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                required:
                - accepted
                - deadLettered
                - deduplicated
                - filtered
                - observed
                type: object
              deadLettered:
                description: "Number of events that became dead letters: the sum of `counters.deadLettered` and of those in `destinations`."
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              destinations:
                description: >-
                  Events for each entry of `output.destinations`, and why they wait. A removed
                  entry stays while it has a backlog or dead letters, and for a day after they were
                  discarded.
                items:
                  description: "Events that were queued for one Destination: queued = sent + deadLettered + damaged + dropped + lost + backlog. A dead letter that was deleted unhandled counts in both deadLettered and dropped."
                  properties:
                    backlog:
                      description: Events that wait to be sent.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    behindSince:
                      description: >-
                        Time since which the receiver has accepted none of the waiting events. It is
                        set after ten seconds.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    breakingEvent:
                      description: >-
                        The `webhook-id` of an event that keeps breaking connections, and may crash the
                        service.
                      maxLength: 1024
                      type: string
                    damaged:
                      description: Events that were lost to disk damage; normally 0.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    deadLettered:
                      description: Events that were given up. `zen-fabric retry` sends them again.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    discardedDeadLetters:
                      description: >-
                        Dead letters that `zen-fabric events discard` has removed. They stay counted in
                        `deadLettered`.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    dropped:
                      description: "Events that `whenFull: DropOldest` or `zen-fabric events discard` has removed while they waited, and dead letters that were deleted unhandled."
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    lastDeadLetterTime:
                      description: >-
                        Time at which an event has last failed for good or expired. Cancelled events
                        don't count.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    lost:
                      description: Events that waited in a gateway when `zen-fabric abandon` gave it up.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    message:
                      description: >-
                        The receiver's HTTP status, or what keeps events from being sent. It has no
                        text of a response.
                      maxLength: 1024
                      type: string
                    name:
                      description: Name of the Destination.
                      maxLength: 253
                      minLength: 1
                      type: string
                    observedGeneration:
                      description: Oldest generation of the Destination that a gateway uses.
                      minimum: 0.0
                      type: integer
                    queued:
                      description: Events that were stored for the Destination, replays included.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    reason:
                      description: "Why events don't reach the receiver, or wait for `pace`, `rateLimit` or `ordered`, as a machine-readable word. Absent: they do."
                      maxLength: 1024
                      type: string
                    sent:
                      description: Events that the receiver has accepted.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    to:
                      description: Host of the receiver.
                      maxLength: 1024
                      type: string
                    wasBehindSince:
                      description: >-
                        The last `behindSince`, while events wait and none was accepted since, as
                        during a suspension. If the receiver fails again, `behindSince` gets this time back.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                  required:
                  - backlog
                  - damaged
                  - deadLettered
                  - name
                  - queued
                  - sent
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              droppedRepeats:
                description: >-
                  Requests that were acknowledged and dropped, because their id had been accepted
                  before. They aren't part of `counters`.
                properties:
                  count:
                    description: >-
                      Number of repeats that the running gateways have counted since they started. It
                      falls when a gateway restarts.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  lastID:
                    description: The sender's id of the last repeat.
                    maxLength: 256
                    type: string
                  lastTime:
                    description: Time of the last repeat. A week later the counts are removed from the status.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  withOtherBody:
                    description: >-
                      Number of those whose body differed from that of the first delivery. The sender
                      may be using one id for different events.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                required:
                - count
                - lastID
                - lastTime
                - withOtherBody
                type: object
              endpoint:
                description: >-
                  The URL to give to the sender. For a subscriber,
                  `subscription:NAMESPACE/DESTINATION`.
                maxLength: 2048
                type: string
              evictedDeadLetters:
                description: "Unhandled dead letters that were deleted, for lack of room or at `--journal-letter-age`. Absent: there were none."
                properties:
                  count:
                    description: Number of these dead letters.
                    maximum: 9007199254740991.0
                    minimum: 1.0
                    type: integer
                  lastTime:
                    description: When the last one was deleted.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                required:
                - count
                - lastTime
                type: object
              forwarded:
                description: Sums over `destinations`.
                properties:
                  backlog:
                    description: Events that wait to be sent. An event counts once for each Destination.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  sent:
                    description: Events that receivers have accepted. An event counts once for each Destination.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                required:
                - backlog
                - sent
                type: object
              handshakes:
                description: >-
                  Number of requests that the running gateways have answered as a handshake or
                  `challenge`, and so haven't stored as events. It falls when a gateway restarts.
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              history:
                description: The requests that gateways keep because of `output.keepFor`.
                properties:
                  bytes:
                    description: Size of the history's files in all gateways.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  reason:
                    description: "Why events are missing that `output.keepFor` asks for: `HistoryOff`, `HistoryFull` or `HistoryFailed`."
                    maxLength: 1024
                    type: string
                  since:
                    description: "Time from which every gateway has all events that it has accepted. Absent: a gateway has none."
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                required:
                - bytes
                type: object
              incidents:
                description: >-
                  Entries of `output.destinations` whose deliveries fail or have lately failed.
                  Only with `failingAfter`.
                items:
                  description: A time in which the deliveries to one Destination fail.
                  properties:
                    behindSince:
                      description: "Time since which the entry was behind or its oldest event had waited, across restarts of gateways. Absent: dead letters opened the incident."
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    count:
                      description: Number of waiting events or new dead letters when it was opened.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    deadLettered:
                      description: >-
                        The entry's `deadLettered` when the incident ended. Later dead letters open the
                        next one.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    healthySince:
                      description: Time since which the entry has neither been behind nor got a dead letter.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    name:
                      description: Name of the Destination.
                      maxLength: 253
                      minLength: 1
                      type: string
                    openedAt:
                      description: When the incident was opened.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    phase:
                      description: "`Pending`: behind for less than `failingAfter`. `Opening`: the first Observation is due. `Open`: it was created. `Ending`: the second one is due."
                      enum:
                      - Pending
                      - Opening
                      - Open
                      - Ending
                      type: string
                    reason:
                      description: Why it was opened, as a machine-readable word.
                      maxLength: 1024
                      type: string
                  required:
                  - name
                  - phase
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              journals:
                description: >-
                  Each journal's part of the counts, by which they stay right when a gateway is
                  removed or loses its volume.
                items:
                  description: Events of an Ingestor in one gateway's journal, as of the gateway's last answer.
                  properties:
                    abandoned:
                      description: >-
                        Whether its events were given up. They count in `status.lost`, unless the
                        journal returns.
                      type: boolean
                    backlog:
                      description: Events that no core has processed.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    counters:
                      description: The journal's part of `status.counters`.
                      properties:
                        accepted:
                          description: Accepted events.
                          maximum: 9007199254740991.0
                          minimum: 0.0
                          type: integer
                        damaged:
                          default: 0
                          description: Events that were lost to disk damage; normally 0.
                          maximum: 9007199254740991.0
                          minimum: 0.0
                          type: integer
                        deadLettered:
                          description: >-
                            Events that could not be processed. They are kept as dead letters, for
                            inspection and replay.
                          maximum: 9007199254740991.0
                          minimum: 0.0
                          type: integer
                        deduplicated:
                          description: >-
                            Events that are duplicates of an earlier one by the rules of `dedup`. With the
                            strategy `aggregate`, the Observation counts them.
                          maximum: 9007199254740991.0
                          minimum: 0.0
                          type: integer
                        filtered:
                          description: "Events that made no Observation: a filter has dropped them, or the Ingestor has no `normalize`. They are forwarded all the same: see `destinations`."
                          maximum: 9007199254740991.0
                          minimum: 0.0
                          type: integer
                        observed:
                          description: Events that created an Observation.
                          maximum: 9007199254740991.0
                          minimum: 0.0
                          type: integer
                      required:
                      - accepted
                      - deadLettered
                      - deduplicated
                      - filtered
                      - observed
                      type: object
                    deadLetters:
                      description: Dead letters that the journal holds, and that weren't replayed.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    destinations:
                      description: The journal's part of `status.destinations`.
                      items:
                        description: Events that one journal has queued for one Destination.
                        properties:
                          backlog:
                            description: Events that were not sent yet.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                          damaged:
                            description: Events that were lost to disk damage.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                          deadLettered:
                            description: Events that became dead letters.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                          discardedDeadLetters:
                            description: Dead letters that were discarded.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                          dropped:
                            description: Events that were removed while they waited.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                          name:
                            description: Name of the Destination.
                            maxLength: 253
                            minLength: 1
                            type: string
                          queued:
                            description: Events that were stored for the Destination.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                          sent:
                            description: Events that the receiver has accepted.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                        required:
                        - name
                        type: object
                      maxItems: 32
                      type: array
                    evictedDeadLetters:
                      description: Dead letters that were deleted for lack of room.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    gateway:
                      description: Name of the gateway's Pod.
                      maxLength: 253
                      type: string
                    log:
                      description: >-
                        Id of the journal, or `earlier` for the sum of the journals that are no longer
                        listed.
                      maxLength: 16
                      minLength: 1
                      type: string
                    missing:
                      description: Whether `status.waiting` lists the journal with `missingSince`.
                      type: boolean
                    replaced:
                      description: >-
                        Whether the gateway has come back with another journal, as after the loss of
                        its volume.
                      type: boolean
                  required:
                  - counters
                  - log
                  type: object
                maxItems: 64
                type: array
              lastEventTime:
                description: When the last event was accepted.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              lost:
                description: "Number of events that `zen-fabric abandon` has given up with a gateway, counted as in `waiting`. Absent: there are none."
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              observedGeneration:
                description: >-
                  Generation of the spec that this status describes; -1 until a core has seen the
                  object.
                minimum: -1.0
                type: integer
              owner:
                description: The core that processes the Ingestor's events and writes this status.
                properties:
                  epoch:
                    description: Version of the `ShardMap` that assigned the object's bucket (shard) to the core.
                    maximum: 4503599627370495.0
                    minimum: 0.0
                    type: integer
                  holder:
                    description: >-
                      Name of the core's Pod, and number of this run of the core, as
                      `pod#incarnation`.
                    maxLength: 270
                    minLength: 3
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*#[1-9][0-9]*$
                    type: string
                  podUID:
                    description: UID of the core's Pod.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - epoch
                - holder
                - podUID
                type: object
              refusedRequests:
                description: >-
                  Refused requests, with one entry for each reason, the latest first. The numbers
                  may be ten seconds old.
                items:
                  description: Requests that were refused for one reason.
                  properties:
                    client:
                      description: Address from which the last refused request came.
                      maxLength: 64
                      type: string
                    count:
                      description: Number of refused requests. It doesn't fall when a gateway restarts.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    counted:
                      description: The gateways' own counters, as far as `count` includes them.
                      items:
                        description: >-
                          Requests that one gateway has refused for one reason, between its start and its
                          end.
                        properties:
                          count:
                            description: The counter's highest reading.
                            maximum: 9007199254740991.0
                            minimum: 0.0
                            type: integer
                          id:
                            description: Id of the gateway's counter.
                            maxLength: 16
                            minLength: 1
                            type: string
                        required:
                        - count
                        - id
                        type: object
                      maxItems: 256
                      type: array
                      x-kubernetes-list-type: atomic
                    lastTime:
                      description: Time of the last refused request. A week later the entry is removed.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    message:
                      description: Explanation of what was wrong with the last refused request.
                      maxLength: 512
                      type: string
                    reason:
                      description: Reason of the refusals, as metrics and logs name it, such as `bad_signature`.
                      maxLength: 64
                      minLength: 1
                      type: string
                    requestID:
                      description: >-
                        Id of the last refused request, as its sender got it in `X-Request-Id`. The
                        gateway's log has it, too.
                      maxLength: 64
                      type: string
                  required:
                  - client
                  - count
                  - lastTime
                  - message
                  - reason
                  - requestID
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - reason
                x-kubernetes-list-type: map
              registration:
                description: >-
                  The hook that `source.webhook.register` describes. The condition `HookHealthy`
                  says whether it works.
                properties:
                  cursor:
                    description: "GitHub: the time back to which the next gateway reads the log of deliveries. GitLab: the id of the newest failure."
                    maxLength: 64
                    type: string
                  gateway:
                    description: Id of the journal whose gateway manages the hook.
                    maxLength: 64
                    type: string
                  id:
                    description: The provider's id of the hook.
                    maxLength: 64
                    type: string
                  lastLoss:
                    description: When deliveries were last found to be lost for good.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  pending:
                    default: 0
                    description: Number of failed deliveries that GitHub has yet to redeliver.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                type: object
              source:
                description: Progress in following objects or logs of the cluster. Absent for a webhook.
                properties:
                  behindSince:
                    description: "Time since which the progress is behind the changes or log lines of the cluster. Absent: it is up to date."
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  gaps:
                    default: 0
                    description: Number of periods in which changes may have been missed.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  lastGap:
                    description: Last period in which changes may have been missed.
                    properties:
                      missed:
                        description: Kind of changes or log lines that may have been missed.
                        enum:
                        - Replaced
                        - Restored
                        - Deletions
                        - TooLarge
                        - Lines
                        - Containers
                        type: string
                      since:
                        description: Start of the period. Nothing was missed before it.
                        format: date-time
                        maxLength: 35
                        pattern: >-
                          ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                      until:
                        description: End of the period. Nothing was missed after it.
                        format: date-time
                        maxLength: 35
                        pattern: >-
                          ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                    required:
                    - missed
                    - since
                    - until
                    type: object
                  lines:
                    description: Progress in the logs of containers. Absent if objects are followed.
                    properties:
                      ended:
                        description: >-
                          Containers that have ended for good and whose log lines are all accepted, as
                          `<Pod's uid>/<container>/<number of restarts>`.
                        items:
                          maxLength: 138
                          minLength: 1
                          type: string
                        maxItems: 1000
                        type: array
                        x-kubernetes-list-type: atomic
                      last:
                        description: The last line of each container's log that was accepted as an event.
                        items:
                          description: The last line of a container's log that was accepted as an event.
                          properties:
                            container:
                              description: The container's name.
                              maxLength: 63
                              minLength: 1
                              type: string
                            number:
                              default: 0
                              description: Number of earlier lines in the same log that have the same time.
                              maximum: 9007199254740991.0
                              minimum: 0.0
                              type: integer
                            pod:
                              description: The Pod's uid.
                              maxLength: 63
                              minLength: 1
                              type: string
                            restarts:
                              default: 0
                              description: Number of the container's restarts before it wrote this line.
                              maximum: 2147483647.0
                              minimum: 0.0
                              type: integer
                            time:
                              description: Time at which the container wrote the line, with nanoseconds.
                              maxLength: 40
                              minLength: 1
                              type: string
                          required:
                          - container
                          - pod
                          - time
                          type: object
                        maxItems: 500
                        type: array
                        x-kubernetes-list-type: atomic
                      since:
                        description: Time from which log lines count as events. Older lines are skipped.
                        format: date-time
                        maxLength: 35
                        pattern: >-
                          ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                    required:
                    - since
                    type: object
                  list:
                    description: >-
                      Progress in the list of all objects, which is read page by page before the
                      changes are watched.
                    properties:
                      token:
                        description: The API server's continue token for the next page.
                        maxLength: 4096
                        type: string
                      version:
                        description: "`resourceVersion` of the list's first page. After the last page, all changes since this version are watched."
                        maxLength: 20
                        pattern: ^[0-9]+$
                        type: string
                    type: object
                  log:
                    description: >-
                      Id of the gateway's journal that stores the events, as eight hexadecimal
                      digits. This journal recognises events that are sent again.
                    maxLength: 8
                    type: string
                  of:
                    description: >-
                      Digest of the settings to which this progress belongs. When they change,
                      progress is reset.
                    maxLength: 64
                    type: string
                  seen:
                    default: 0
                    description: Number of object versions or log lines that the source has seen.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  time:
                    description: Time at which this progress was reached.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  version:
                    description: Resource version up to which all changes are processed.
                    maxLength: 20
                    pattern: ^[0-9]+$
                    type: string
                required:
                - of
                type: object
              truncated:
                description: "Observations whose `details` were too large, and were cut. Absent: there were none."
                properties:
                  count:
                    description: >-
                      Number of these Observations. If a core is killed, those of its last seconds
                      may be missing.
                    maximum: 9007199254740991.0
                    minimum: 1.0
                    type: integer
                  last:
                    description: Name of the last one. Its `details.zenTruncated` names the missing entries.
                    maxLength: 253
                    type: string
                  lastTime:
                    description: When the last one was created.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                required:
                - count
                - last
                - lastTime
                type: object
              unhandledDeadLetters:
                description: "Dead letters that nobody has retried, cancelled or discarded, without those of `expireAfter`. Absent: there are none."
                maximum: 9007199254740991.0
                minimum: 1.0
                type: integer
              unscanned:
                description: "Open findings whose workload has no report, as during a rescan or after a failed one. Absent: there are none."
                properties:
                  findings:
                    description: Number of these findings.
                    maximum: 9007199254740991.0
                    minimum: 1.0
                    type: integer
                  unreadable:
                    description: "Why one of the workloads can't be read. Its findings aren't renewed, and end as `Unreported`. Absent: all can be read."
                    maxLength: 512
                    type: string
                  workloads:
                    description: >-
                      The ten workloads that have lacked a report for longest, such as `Deployment
                      shop/web`.
                    items:
                      maxLength: 381
                      type: string
                    maxItems: 10
                    type: array
                    x-kubernetes-list-type: atomic
                required:
                - findings
                - workloads
                type: object
              waiting:
                description: >-
                  Number of events that wait in each gateway's journal. Gateways without waiting
                  events are left out.
                items:
                  description: Accepted events of an Ingestor that wait in one gateway's journal.
                  properties:
                    events:
                      description: |-
                        Number of the Ingestor's events in the journal that weren't processed when the gateway last answered.
                        An event that waited to be forwarded counts once for each Destination. With `missingSince`, dead letters count too.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    gateway:
                      description: Name of the gateway's Pod.
                      maxLength: 253
                      type: string
                    log:
                      description: Id of the gateway's journal, which is on the volume of the gateway's Pod.
                      maxLength: 16
                      minLength: 1
                      type: string
                    missingSince:
                      description: "Time since which the gateway hasn't answered. Absent: it is responding."
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                  required:
                  - events
                  - gateway
                  - log
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - log
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        title: Ingestor
        type: object
        x-kubernetes-validations:
        - message: "metadata.name must be a DNS label: at most 63 characters, no dots; it names the endpoint and the source"
          rule: self.metadata.name.size() <= 63 && !self.metadata.name.contains('.')
        - fieldPath: .spec.placement
          message: "placement is for webhooks: events from inside a cluster are stored in its region, and a subscriber follows its publisher"
          rule: "!has(self.spec.placement) || has(self.spec.source.webhook)"
        - fieldPath: .spec.silentAfter
          message: "silentAfter can't stand beside placement: another region may have the events"
          rule: "!has(self.spec.silentAfter) || !has(self.spec.placement)"
        - fieldPath: .spec.failingAfter
          message: "failingAfter reports on the entries of output.destinations: add one, or remove it"
          rule: "!has(self.spec.failingAfter) || (has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) > 0"
        - fieldPath: .spec.normalize
          message: "events must go somewhere: set normalize for Observations, or output.destinations, or output.keepFor"
          rule: "((has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) + ((has(self.spec.normalize) || has(self.spec.mapping)) ? 1 : 0) + ((has(self.spec.output) && has(self.spec.output.keepFor)) ? 1 : 0)) > 0"
        - fieldPath: .spec.output.destinations
          message: "only requests to a webhook are forwarded: make Observations with normalize, and send those"
          rule: "(has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) == 0 || (has(self.spec.source.webhook) || has(self.spec.source.subscription))"
        - fieldPath: .spec.output.keepFor
          message: only requests to a webhook are kept in the history
          rule: "!(has(self.spec.output) && has(self.spec.output.keepFor)) || (has(self.spec.source.webhook) || has(self.spec.source.subscription))"
        - fieldPath: .spec.normalize
          message: "explode, filters and dedup are for Observations, and need normalize: choose the events to forward with output.destinations[].when"
          rule: >-
            (has(self.spec.normalize) || has(self.spec.mapping)) ||
            (!has(self.spec.explode) && (!has(self.spec.filters) || self.spec.filters.size() == 0) &&
            (!has(self.spec.dedup) || self.spec.dedup.strategy == 'event'))
        - fieldPath: .spec.source.webhook.response.after
          message: must be the name of an entry of output.destinations
          rule: "!(has(self.spec.source.webhook) && has(self.spec.source.webhook.response) && has(self.spec.source.webhook.response.after)) || ((has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) > 0 && self.spec.output.destinations.exists(entry, entry.name == self.spec.source.webhook.response.after))"
        - fieldPath: .spec.source.webhook.response.after
          message: "senders can't wait for an entry with whenFull: DropOldest, which may lose their events: remove one of the two"
          rule: "!(has(self.spec.source.webhook) && has(self.spec.source.webhook.response) && has(self.spec.source.webhook.response.after)) || (has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) == 0 || !self.spec.output.destinations.exists(entry, entry.name == self.spec.source.webhook.response.after && has(entry.whenFull) && entry.whenFull == 'DropOldest')"
        - fieldPath: .spec.source.webhook.response.after
          message: "senders can't wait for an ordered entry, whose events wait for all gateways: remove one of the two"
          rule: "!(has(self.spec.source.webhook) && has(self.spec.source.webhook.response) && has(self.spec.source.webhook.response.after)) || (has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) == 0 || !self.spec.output.destinations.exists(entry, entry.name == self.spec.source.webhook.response.after && has(entry.ordered) && entry.ordered)"
        - fieldPath: .spec.source.webhook.response.after
          message: "after can't stand beside placement: another region may store the event, and answers at once"
          rule: "!(has(self.spec.source.webhook) && has(self.spec.source.webhook.response) && has(self.spec.source.webhook.response.after)) || !has(self.spec.placement)"
        - fieldPath: .spec.source.webhook.split
          message: "split can't stand beside placement, since regions hand over only single events: remove one of the two"
          rule: "!has(self.spec.placement) || !has(self.spec.source.webhook) || !has(self.spec.source.webhook.split)"
        - fieldPath: .spec.placement.failover.destination
          message: must be the name of an entry of output.destinations
          rule: "!(has(self.spec.placement) && has(self.spec.placement.failover)) || ((has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) > 0 && self.spec.output.destinations.exists(entry, entry.name == self.spec.placement.failover.destination))"
        - fieldPath: .spec.placement.failover
          message: "failover can't stand beside an ordered entry, since moved events would overtake waiting ones: remove one of the two"
          rule: "!(has(self.spec.placement) && has(self.spec.placement.failover)) || (has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) == 0 || !self.spec.output.destinations.exists(entry, has(entry.ordered) && entry.ordered)"
        - fieldPath: .spec.dedup.untilAbsentFor
          message: "untilAbsentFor needs a source that reports what exists: a webhook, or an informer with initial: Emit and without deletions"
          rule: "!(has(self.spec.dedup) && has(self.spec.dedup.untilAbsentFor)) || has(self.spec.source.webhook) || (has(self.spec.source.informer) && self.spec.source.informer.initial == 'Emit' && !(has(self.spec.source.informer.deletions) && self.spec.source.informer.deletions))"
        - fieldPath: .spec.dedup.untilAbsentFor
          message: "untilAbsentFor can't stand beside normalize.ended, since a finding ends by its absence: remove one of the two"
          rule: "!(has(self.spec.dedup) && has(self.spec.dedup.untilAbsentFor)) || !has(self.spec.normalize) || !has(self.spec.normalize.ended)"
        - fieldPath: .spec.dedup.untilAbsentFor
          message: "untilAbsentFor can't stand beside output.destinations: forward the requests with another Ingestor"
          rule: "!(has(self.spec.dedup) && has(self.spec.dedup.untilAbsentFor)) || (has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0) == 0"
        - fieldPath: .spec.dedup.untilAbsentFor
          message: "untilAbsentFor can't stand beside source.informer.onChangeOf, since unchanged objects must renew their findings: remove one of the two"
          rule: "!(has(self.spec.dedup) && has(self.spec.dedup.untilAbsentFor)) || !has(self.spec.source.informer) || !has(self.spec.source.informer.onChangeOf)"
        - fieldPath: .spec.dedup.scope
          message: "scope needs an informer, since a webhook doesn't show which reports exist: remove it"
          rule: "!has(self.spec.dedup) || !has(self.spec.dedup.scope) || has(self.spec.source.informer)"
        - fieldPath: .status.owner
          message: "never goes, its epoch never falls, and at the same epoch the holder stays: a later owner has written"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.owner) || (has(self.status) && has(self.status.owner) && (self.status.owner.epoch > oldSelf.status.owner.epoch || (self.status.owner.epoch == oldSelf.status.owner.epoch && self.status.owner.holder == oldSelf.status.owner.holder)))"
    served: true
    storage: true
    subresources:
      status: {}
