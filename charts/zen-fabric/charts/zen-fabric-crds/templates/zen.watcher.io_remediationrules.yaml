# Made from crds/ by `make charts`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  name: remediationrules.zen.watcher.io
spec:
  group: zen.watcher.io
  names:
    categories:
    - zen
    kind: RemediationRule
    plural: remediationrules
    shortNames:
    - rrule
    singular: remediationrule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Whether it is watching Observations.
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Whether somebody has to approve each remediation.
      jsonPath: .spec.approval
      name: Approval
      type: string
    - description: Remediations or Jobs that it has made.
      jsonPath: .status.made
      name: Made
      type: integer
    - description: When it was created.
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Why it is or isn't watching Observations.
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: Creates a ZenAgentRemediation or a Job for each Observation that it matches.
        properties:
          spec:
            description: "Makes remediations for certain Observations: a selection of these Observations, and the change to propose."
            properties:
              action:
                description: The change that the rule's remediations make, or the Job that the rule starts.
                properties:
                  delete:
                    description: Deletes the object.
                    maxProperties: 0
                    type: object
                  patch:
                    description: "A JSON merge patch, written as YAML, such as `spec: { replicas: 5 }`. Lists are replaced as a whole."
                    maxLength: 32768
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be an object in YAML, such as `spec: { replicas: 5 }`"
                      rule: self.contains(':')
                  restart:
                    description: Restarts the Pods, as `kubectl rollout restart` does.
                    maxProperties: 0
                    type: object
                  run:
                    description: Starts a Job from the target, a `CronJob`.
                    properties:
                      atOnce:
                        default: 10
                        description: >-
                          Maximum number of unfinished Jobs of the rule. Further Observations wait, at
                          most a day.
                        maximum: 1000.0
                        minimum: 1.0
                        type: integer
                      debounce:
                        description: "Starts one Job for a burst of Observations with the same key: that of the newest, once the key's previous Job has ended. Absent: each Observation starts a Job."
                        properties:
                          key:
                            description: "CEL expression over `event`, the Observation's `spec`. Only Observations with the same value supersede and wait for each other. Default: the Observation's `resource`."
                            maxLength: 4096
                            minLength: 1
                            type: string
                          period:
                            default: 30s
                            description: >-
                              How long a key must get no newer Observation before its Job starts, 1s to 1h. A
                              burst that doesn't end starts a Job after ten periods.
                            maxLength: 22
                            minLength: 2
                            pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                            type: string
                            x-kubernetes-validations:
                            - message: must be at least 1s and at most 1h
                              rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 1 && s <= 3600)"
                        type: object
                      env:
                        additionalProperties:
                          maxLength: 4096
                          minLength: 1
                          type: string
                        description: >-
                          Environment variables for all containers of the Job. Each value is a CEL
                          expression over `event`, the Observation's `spec`. A list or a map becomes JSON. Null
                          or an absent value keeps the template's variable.
                        maxProperties: 32
                        type: object
                        x-kubernetes-validations:
                        - message: names must be letters, digits and underscores, and begin with no digit
                          rule: self.all(name, name.matches('^[A-Za-z_][A-Za-z0-9_]*$'))
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "exactly one action must be set: restart, patch, delete, run"
                  rule: "[has(self.restart), has(self.patch), has(self.delete), has(self.run)].filter(x, x).size() == 1"
              approval:
                default: Required
                description: >-
                  Whether somebody has to approve each remediation. To write `Automatic`, you
                  need the right to approve.
                enum:
                - Required
                - Automatic
                type: string
              match:
                description: Ingestor and event type of the Observations to which the rule applies.
                properties:
                  eventType:
                    description: "Event type of the Observations. Default: every type, except for Observations with `ended: true`."
                    maxLength: 128
                    minLength: 1
                    pattern: ^[a-z0-9_]+$
                    type: string
                  ingestor:
                    description: Name of the Ingestor that makes the Observations, in the rule's namespace.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - ingestor
                type: object
              maxOpen:
                description: "Maximum number of the rule's open remediations. At this limit, Observations wait at most a day if the rule needs approval, and an automatic rule gives them up. Jobs are limited by `atOnce` instead. Default: 20."
                maximum: 200.0
                minimum: 1.0
                type: integer
              perHour:
                description: "Maximum number of the rule's remediations that start without an approval within an hour, or of its Jobs. Further remediations wait for an approval, and further Jobs at most a day. Default: 3 remediations, and any number of Jobs."
                maximum: 1000.0
                minimum: 1.0
                type: integer
              target:
                description: The object that the rule's remediations change.
                properties:
                  allNamespaces:
                    description: >-
                      Whether `event.resource.namespace` may choose any namespace. Those that begin
                      with `kube-`, and that of Zen Fabric, must also be listed in `namespaces`. Changes
                      still need an administrator's grant.
                    type: boolean
                  apiVersion:
                    description: API version of the object, such as `apps/v1`.
                    maxLength: 317
                    minLength: 2
                    pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?v[0-9][a-z0-9]*$
                    type: string
                  kind:
                    description: Kind of the object, such as `Deployment`.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[A-Za-z][A-Za-z0-9]*$
                    type: string
                  name:
                    description: "Name of the object. Default: that of `event.resource`, if this has the same kind."
                    properties:
                      expression:
                        description: CEL expression over `event` that gives the name.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      value:
                        description: The fixed name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: "exactly one must be set: value, expression"
                      rule: has(self.value) != has(self.expression)
                  namespaces:
                    description: "Namespaces in which the changed object may be. `event.resource.namespace` chooses one of them. Default: the rule's own namespace."
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 64
                    type: array
                required:
                - apiVersion
                - kind
                type: object
                x-kubernetes-validations:
                - message: must be neither a Secret nor of a kind of zen.watcher.io
                  rule: "!(self.apiVersion == 'v1' && self.kind == 'Secret') && !self.apiVersion.startsWith('zen.watcher.io/')"
              verify:
                description: "Check whether the change has helped. Absent: the change is not checked."
                properties:
                  expression:
                    description: >-
                      CEL expression over `object`, the changed object in its current state. It must
                      become true.
                    maxLength: 4096
                    minLength: 1
                    type: string
                  within:
                    default: 10m
                    description: Time within which the expression must become true, at most 1h.
                    maxLength: 22
                    minLength: 2
                    pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at least 1s and at most 1h
                      rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 1 && s <= 3600)"
                required:
                - expression
                type: object
              when:
                description: >-
                  CEL expression over `event`, the Observation's `spec`. If it is false or fails,
                  the rule makes no remediation.
                maxLength: 4096
                minLength: 1
                type: string
            required:
            - action
            - match
            - target
            type: object
            x-kubernetes-validations:
            - fieldPath: .action
              message: restart is for a Deployment, StatefulSet or DaemonSet of apps/v1
              rule: "!has(self.action.restart) || (self.target.apiVersion == 'apps/v1' && self.target.kind in ['Deployment', 'StatefulSet', 'DaemonSet'])"
            - fieldPath: .verify
              message: is not for delete, which has succeeded when the object is gone
              rule: "!has(self.action.delete) || !has(self.verify)"
            - fieldPath: .target
              message: run needs a CronJob of batch/v1 in the rule's namespace
              rule: "!has(self.action.run) || (self.target.apiVersion == 'batch/v1' && self.target.kind == 'CronJob' && !has(self.target.namespaces) && !(has(self.target.allNamespaces) && self.target.allNamespaces))"
            - fieldPath: .approval
              message: "must be Automatic for run, without verify: nobody is asked about a Job"
              rule: "!has(self.action.run) || (has(self.approval) && self.approval == 'Automatic' && !has(self.verify))"
          status:
            default:
              observedGeneration: -1
              perHourDefaulted: false
            description: State of the rule, as Zen Fabric reports it.
            properties:
              approval:
                description: Whether the remediations that a `RemediationRule` makes need an approval.
                enum:
                - Required
                - Automatic
                type: string
              automaticSince:
                description: >-
                  Time at which the rule stopped asking for approval. It gives up Observations
                  that are older.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              conditions:
                description: >-
                  Conditions of the types Accepted and Ready, and Reconciling or Stalled while
                  the spec isn't applied.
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
              failed:
                default: 0
                description: >-
                  Number of Observations for which the rule created nothing, because a CEL
                  expression failed or gave no usable value, the target was gone or out of the rule's
                  scope, or the API server refused the event's values.
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              handledUntil:
                description: >-
                  The rule has processed all Observations that were created or reopened up to
                  this time.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              lastMissedTime:
                description: Time at which the rule last gave up an Observation.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              made:
                default: 0
                description: Number of remediations or Jobs that the rule has made.
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              missed:
                description: "Number of Observations that the rule gave up: they waited for a day, were deleted during `debounce`, found an automatic rule full, still waited when the rule became automatic, or came in a trial of `dev`. They also count in `passedOver`."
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
                description: The core that applies the rule and writes this status.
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
              passedOver:
                default: 0
                description: >-
                  Number of Observations for which the rule created nothing, because the object
                  has a remediation already, because a newer one took their place (`superseded`), or
                  because the rule gave them up (`missed`).
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              perHourDefaulted:
                description: >-
                  True if `spec.perHour` is the 3 that an earlier build gave to each rule without
                  one. It doesn't limit Jobs.
                type: boolean
              source:
                description: Position in the stream of Observations up to which the rule has processed them.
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
              superseded:
                description: >-
                  Number of Observations that started no Job, because `debounce` chose a newer
                  one with the same key. They also count in `passedOver`.
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              waiting:
                description: >-
                  With `debounce`, the Observation of each key whose Job has yet to start. At 256
                  keys, the rule reads no further until one has left.
                items:
                  description: The newest Observation of a key, whose Job hasn't started yet.
                  properties:
                    job:
                      description: Name that its Job will have.
                      maxLength: 253
                      type: string
                    key:
                      description: Hash of the key. The key's Jobs have it in the label `zen.io/key`.
                      maxLength: 63
                      minLength: 1
                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                      type: string
                    keyedBy:
                      description: Hash of the expression that gave the key.
                      maxLength: 63
                      minLength: 1
                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                      type: string
                    observation:
                      description: Name of the Observation.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                    receivedAt:
                      description: >-
                        Time at which its event was accepted, or its finding reopened. This decides
                        which Observation is the newest.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    record:
                      description: >-
                        Its annotation `zen.io/record`, whose numbers decide between Observations of
                        the same time.
                      maxLength: 63
                      type: string
                    supersedes:
                      default: 0
                      description: Number of Observations that it has superseded.
                      maximum: 9007199254740991.0
                      minimum: 0.0
                      type: integer
                    waitsFor:
                      description: Name of the unfinished Job for whose end it waits.
                      maxLength: 253
                      type: string
                  required:
                  - job
                  - key
                  - keyedBy
                  - observation
                  type: object
                maxItems: 256
                type: array
            type: object
        required:
        - spec
        title: RemediationRule
        type: object
        x-kubernetes-validations:
        - fieldPath: .status.owner
          message: "never goes, its epoch never falls, and at the same epoch the holder stays: a later owner has written"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.owner) || (has(self.status) && has(self.status.owner) && (self.status.owner.epoch > oldSelf.status.owner.epoch || (self.status.owner.epoch == oldSelf.status.owner.epoch && self.status.owner.holder == oldSelf.status.owner.holder)))"
        - message: the name of a rule with the action run can have at most 63 characters
          rule: "!has(self.spec.action.run) || self.metadata.name.size() <= 63"
    served: true
    storage: true
    subresources:
      status: {}
