# Made from charts/zen-fabric/templates/drill/rbac.yaml by `make charts`; do not edit.
# What `zen-fabric drill` does: it reads the fleet, evicts one of its Pods, and makes and removes two Ingestors
# with their Destination, Secret and Observations, here and in no other namespace.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zen-fabric-drill
  namespace: zen-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-drill
rules:
  - apiGroups: [zen.watcher.io]
    resources: [ingestors]
    verbs: [list]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zen-fabric-drill
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zen-fabric-drill
subjects:
  - kind: ServiceAccount
    name: zen-fabric-drill
    namespace: zen-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zen-fabric-drill
  namespace: zen-system
rules:
  # The fleet: who leads, who works on what, which Pods are Ready.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list]
  - apiGroups: [zen.watcher.io]
    resources: [shardmaps]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # What the drill makes. A role can't limit the names of what is created.
  - apiGroups: [zen.watcher.io]
    resources: [ingestors]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors]
    resourceNames: [zen-fabric-drill]
    verbs: [get, patch, delete]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [zen-fabric-drill]
    verbs: [delete]
  - apiGroups: [zen.watcher.io]
    resources: [observations]
    verbs: [list, watch, deletecollection]
  # Its events are forwarded to a second Ingestor.
  - apiGroups: [zen.watcher.io]
    resources: [ingestors]
    resourceNames: [zen-fabric-drill-sink]
    verbs: [get, delete]
  - apiGroups: [zen.watcher.io]
    resources: [destinations]
    verbs: [create]
  - apiGroups: [zen.watcher.io]
    resources: [destinations]
    resourceNames: [zen-fabric-drill]
    verbs: [get, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zen-fabric-drill
  namespace: zen-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zen-fabric-drill
subjects:
  - kind: ServiceAccount
    name: zen-fabric-drill
    namespace: zen-system
