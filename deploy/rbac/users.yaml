# Made from charts/zen-fabric/templates/users.yaml by `make charts`; do not edit.
# What these roles have, Kubernetes adds to its own roles view, edit and admin. `edit` has what `view` has, and `admin`
# has both.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [zen.watcher.io]
    resources: [destinations, ingestors, observations, remediationrules, zenagentremediations]
    verbs: [get, list, watch]
---
# Nobody here creates Observations: they can trigger rules.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [zen.watcher.io]
    resources: [destinations, ingestors]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [zen.watcher.io]
    resources: [observations]
    verbs: [delete, deletecollection]
  # Consumers mark what they have dealt with. kubectl reads the status before it patches it.
  - apiGroups: [zen.watcher.io]
    resources: [observations/status]
    verbs: [get, update, patch]
---
# Whoever approves can do what the namespace's service account zen-remediator may.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-admin
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [zen.watcher.io]
    resources: [remediationrules, zenagentremediations]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [zen.watcher.io]
    resources: [zenagentremediations]
    verbs: [approve]
