# Made from charts/zen-fabric/templates/teams/rbac.yaml by `make charts`; do not edit.
# Teams may not list Pods, so commands read the gateways' names here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: zen-fabric-gateways
  namespace: zen-system
data:
  pods: "zen-fabric-gateway-0"
  furtherPods: "zen-fabric-gateway-1,zen-fabric-gateway-2,zen-fabric-gateway-3,zen-fabric-gateway-4,zen-fabric-gateway-5,zen-fabric-gateway-6,zen-fabric-gateway-7,zen-fabric-gateway-8"
  port: "8087"
---
# The levels, for RoleBindings in a team's namespace. Commands name them in their errors, so their names don't
# depend on the release.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-events
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [create]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors, destinations]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-payloads
rules:
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [create]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors, destinations]
    verbs: [get, list]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors/payloads]
    verbs: [use]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-resend
rules:
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [create]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors, destinations]
    verbs: [get, list]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors/payloads, ingestors/resend]
    verbs: [use]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-erase
rules:
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [create]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors, destinations]
    verbs: [get, list]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors/payloads, ingestors/resend, ingestors/erase]
    verbs: [use]
---
# A namespace's admin can end sessions there, and grant each level but erase, whose runs copy every team's backlog.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-grant
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: [zen-fabric-events, zen-fabric-payloads, zen-fabric-resend]
    verbs: [bind]
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [get, list, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-gateway-teams
rules:
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [list, watch]
  # No session is accepted without the policy that checks them.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    resourceNames: [zen-fabric-sessions]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-core-teams
rules:
  # One core deletes expired sessions.
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [list, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zen-fabric-gateway-teams
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zen-fabric-gateway-teams
subjects:
  - kind: ServiceAccount
    name: zen-fabric-gateway
    namespace: zen-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zen-fabric-core-teams
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zen-fabric-core-teams
subjects:
  - kind: ServiceAccount
    name: zen-fabric-core
    namespace: zen-system
---
# The way to the gateways' port for teams, and to no other. It shows nothing without a session.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zen-fabric-teams
  namespace: zen-system
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [zen-fabric-gateways]
    verbs: [get]
  # While the leader's Lease stands still, statuses may be out of date.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [zen-fabric-leader]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/proxy]
    resourceNames:
      - "https:zen-fabric-gateway-0:8087"
      - "https:zen-fabric-gateway-1:8087"
      - "https:zen-fabric-gateway-2:8087"
      - "https:zen-fabric-gateway-3:8087"
      - "https:zen-fabric-gateway-4:8087"
      - "https:zen-fabric-gateway-5:8087"
      - "https:zen-fabric-gateway-6:8087"
      - "https:zen-fabric-gateway-7:8087"
      - "https:zen-fabric-gateway-8:8087"
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zen-fabric-teams
  namespace: zen-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zen-fabric-teams
subjects:
  - kind: Group
    name: "developers"
    apiGroup: rbac.authorization.k8s.io
