# Made from crds/ by `make charts`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  name: eventsessions.zen.watcher.io
spec:
  group: zen.watcher.io
  names:
    kind: EventSession
    plural: eventsessions
    singular: eventsession
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Who has opened it.
      jsonPath: .spec.user
      name: User
      type: string
    - description: What it allows.
      jsonPath: .spec.level
      name: Level
      type: string
    - description: When it was created.
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1
    schema:
      openAPIV3Schema:
        description: >-
          Lets whoever knows its secret ask gateways for the events of this namespace,
          for five minutes. Commands such as `zen-fabric get events` create it, and a core
          deletes it.
        properties:
          spec:
            description: Who has opened a session, and for what.
            properties:
              level:
                description: "What the session allows: to list `events`, also to read their `payloads`, also to `resend` them, or also to `erase` them."
                enum:
                - events
                - payloads
                - resend
                - erase
                type: string
              user:
                description: >-
                  Name of the user who creates the session, as the API server knows it. Gateways
                  log it.
                maxLength: 512
                type: string
            required:
            - level
            - user
            type: object
            x-kubernetes-validations:
            - message: a session can't be changed
              rule: self == oldSelf
        required:
        - spec
        title: EventSession
        type: object
        x-kubernetes-validations:
        - message: the name is the hash of a secret
          rule: self.metadata.name.matches('^[0-9a-f]{40}$')
    served: true
    storage: true
