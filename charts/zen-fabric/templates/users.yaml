{{- $full := include "zen-fabric.fullname" . }}
{{- /* The console's groups are bound to the first role by its name. */}}
{{- if or .Values.aggregateClusterRoles (include "zen-fabric.hasUi" .) }}
# What these roles have, Kubernetes adds to its own roles view, edit and admin. `edit` has what `view` has, and `admin`
# has both.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $full }}-view
  labels:
    {{- include "zen-fabric.labels" (list . "users") | nindent 4 }}
    {{- if .Values.aggregateClusterRoles }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    {{- end }}
rules:
  - apiGroups: [zen.watcher.io]
    resources: [destinations, ingestors, observations, remediationrules, zenagentremediations]
    verbs: [get, list, watch]
{{- end }}
{{- if .Values.aggregateClusterRoles }}
---
# Nobody here creates Observations: they can trigger rules.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $full }}-edit
  labels:
    {{- include "zen-fabric.labels" (list . "users") | nindent 4 }}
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
  name: {{ $full }}-admin
  labels:
    {{- include "zen-fabric.labels" (list . "users") | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [zen.watcher.io]
    resources: [remediationrules, zenagentremediations]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [zen.watcher.io]
    resources: [zenagentremediations]
    verbs: [approve]
{{- end }}
