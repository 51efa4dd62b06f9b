# Made from charts/zen-fabric/templates/gateway/rbac.yaml by `make charts`; do not edit.
# The role `gateway`: every socket to the outside. It writes no Kubernetes object, reads no Observation,
# and reads the Secrets of those namespaces alone that are opened to it (secrets.yaml).
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zen-fabric-gateway
  namespace: zen-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-gateway
rules:
  - apiGroups: [zen.watcher.io]
    resources: [ingestors]
    verbs: [get, list, watch]
  # Where events and Observations are sent. The page lists those that don't work.
  - apiGroups: [zen.watcher.io]
    resources: [destinations]
    verbs: [get, list, watch]
  # The page lists those that don't work.
  - apiGroups: [zen.watcher.io]
    resources: [remediationrules]
    verbs: [list]
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, watch]
---
# What a RoleBinding in a team's namespace refers to. No ClusterRoleBinding to it is shipped: reading
# every Secret of the cluster is a choice that somebody has to write down. ConfigMaps may hold public keys.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-gateway-secrets
rules:
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zen-fabric-gateway
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zen-fabric-gateway
subjects:
  - kind: ServiceAccount
    name: zen-fabric-gateway
    namespace: zen-system
---
# Who owns which bucket: a core that another has replaced is told so here, too.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zen-fabric-gateway
  namespace: zen-system
rules:
  - apiGroups: [zen.watcher.io]
    resources: [shardmaps]
    verbs: [get, list, watch]
  # While the leader's Lease stands still, the console calls statuses unknown.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [zen-fabric-leader]
    verbs: [get]
  # Whether the region is drained.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [zen-fabric-region-drained]
    verbs: [get]
  # By which `zen-fabric recover` shows that an administrator runs it.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [zen-fabric-recovery]
    verbs: [get]
  # With which `zen-fabric drill` signs. No other Secret here: the key of the fleet's CA is one of them.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [zen-fabric-drill]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zen-fabric-gateway
  namespace: zen-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zen-fabric-gateway
subjects:
  - kind: ServiceAccount
    name: zen-fabric-gateway
    namespace: zen-system
