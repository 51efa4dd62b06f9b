# Made from crds/ by `make charts`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  name: zenagentremediations.zen.watcher.io
spec:
  group: zen.watcher.io
  names:
    categories:
    - zen
    kind: ZenAgentRemediation
    plural: zenagentremediations
    shortNames:
    - zarem
    singular: zenagentremediation
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: The phase that it has reached.
      jsonPath: .status.phase
      name: Phase
      type: string
    - description: The object that is changed.
      jsonPath: .status.target
      name: Target
      type: string
    - description: What is changed.
      jsonPath: .status.change
      name: Change
      type: string
    - description: When it was created.
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Why it is in its phase.
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: "One change of one object: it is shown, approved, made once, verified, and can be undone."
        properties:
          spec:
            description: One change of one object in the cluster, such as a restart of a Deployment.
            properties:
              action:
                description: The change that the remediation makes.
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
                type: object
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
                - message: "exactly one action must be set: restart, patch, delete"
                  rule: "[has(self.restart), has(self.patch), has(self.delete)].filter(x, x).size() == 1"
              approval:
                description: Decision to approve, deny or undo the change. `zen-fabric approve` writes it.
                properties:
                  by:
                    description: Name of the user who decided, as the API server knows it.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  decision:
                    description: Approve, Deny or Undo.
                    enum:
                    - Approve
                    - Deny
                    - Undo
                    type: string
                  plan:
                    description: >-
                      Value of `status.plan` when the user decided. If the plan has changed since,
                      nothing is done.
                    maxLength: 64
                    type: string
                required:
                - by
                - decision
                - plan
                type: object
              event:
                description: "`spec` of the Observation for which the rule has made this remediation."
                maxProperties: 64
                type: object
                x-kubernetes-preserve-unknown-fields: true
              rule:
                description: The `RemediationRule` that has made this remediation.
                properties:
                  generation:
                    description: >-
                      Generation of the rule when it made the remediation. If the rule has changed
                      since, the change needs an approval.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  name:
                    description: Name of the rule.
                    maxLength: 253
                    minLength: 1
                    type: string
                  uid:
                    description: UID of the rule.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - generation
                - name
                - uid
                type: object
              target:
                description: The object that the remediation changes.
                properties:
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
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  namespace:
                    description: "Namespace of the object. Default: that of the remediation. Kinds without namespaces ignore it."
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - apiVersion
                - kind
                - name
                type: object
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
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
            required:
            - action
            - target
            type: object
            x-kubernetes-validations:
            - fieldPath: .verify
              message: is immutable
              rule: >-
                has(self.verify) == has(oldSelf.verify) && (!has(self.verify) || self.verify ==
                oldSelf.verify)
            - fieldPath: .rule
              message: is immutable
              rule: >-
                has(self.rule) == has(oldSelf.rule) && (!has(self.rule) || self.rule ==
                oldSelf.rule)
            - fieldPath: .event
              message: is immutable
              rule: >-
                has(self.event) == has(oldSelf.event) && (!has(self.event) || self.event ==
                oldSelf.event)
            - fieldPath: .action
              message: restart is for a Deployment, StatefulSet or DaemonSet of apps/v1
              rule: "!has(self.action.restart) || (self.target.apiVersion == 'apps/v1' && self.target.kind in ['Deployment', 'StatefulSet', 'DaemonSet'])"
            - fieldPath: .verify
              message: is not for delete, which has succeeded when the object is gone
              rule: "!has(self.action.delete) || !has(self.verify)"
          status:
            description: State of the remediation, as Zen Fabric reports it.
            properties:
              approvedBy:
                description: "User who has approved the change. Absent: a rule has approved it in advance."
                maxLength: 1024
                type: string
              beganAt:
                description: Time at which the change began.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              change:
                description: Description of the change in one line.
                maxLength: 256
                type: string
              changedAt:
                description: Time at which the change was made.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              changes:
                description: Every value that the change sets.
                items:
                  description: A value in an object that a remediation changes.
                  properties:
                    after:
                      description: "Value after the change, as JSON with `…` in place of texts that may be secrets. Absent: the value is removed."
                      maxLength: 32768
                      type: string
                    before:
                      description: "Value before the change, as JSON with `…` in place of texts that may be secrets. Absent: there was none."
                      maxLength: 32768
                      type: string
                    path:
                      description: JSON pointer to the value in the object, such as `/spec/replicas`.
                      maxLength: 4096
                      type: string
                  required:
                  - path
                  type: object
                maxItems: 128
                type: array
              conditions:
                description: "Condition of the type Ready: whether everything needed for the remediation is in order, and if not, what is missing."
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
              endedAt:
                description: Time at which the remediation succeeded, failed or ended otherwise.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              observedGeneration:
                description: >-
                  Generation of the spec whose decision (`approval`) is carried out or was
                  refused.
                minimum: 0.0
                type: integer
              owner:
                description: The core that makes the change and writes this status.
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
              phase:
                description: Phase of a remediation.
                enum:
                - Proposed
                - Running
                - Succeeded
                - Failed
                - Denied
                - Expired
                - Undone
                type: string
              plan:
                description: >-
                  Digest of the object's UID and of the changes. A decision is valid only for the
                  digest that it names.
                maxLength: 64
                type: string
              proposedAt:
                description: Time at which the change was proposed.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              target:
                description: The object to change, as `Kind/name`.
                maxLength: 512
                type: string
              targetUid:
                description: >-
                  UID of the object. If the object is deleted and created again, the new one
                  isn't changed without a new plan.
                maxLength: 128
                type: string
              warning:
                description: Names Flux or Argo CD if it manages the object, and so may revert the change.
                maxLength: 512
                type: string
            type: object
        required:
        - spec
        title: ZenAgentRemediation
        type: object
        x-kubernetes-validations:
        - fieldPath: .status.owner
          message: "never goes, its epoch never falls, and at the same epoch the holder stays: a later owner has written"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.owner) || (has(self.status) && has(self.status.owner) && (self.status.owner.epoch > oldSelf.status.owner.epoch || (self.status.owner.epoch == oldSelf.status.owner.epoch && self.status.owner.holder == oldSelf.status.owner.holder)))"
    served: true
    storage: true
    subresources:
      status: {}
