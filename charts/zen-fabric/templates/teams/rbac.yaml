{{- if include "zen-fabric.hasTeams" . }}
{{- $full := include "zen-fabric.fullname" . }}
{{- $labels := include "zen-fabric.labels" (list . "teams") }}
{{- $pods := list }}
{{- $replicas := include "zen-fabric.fewestGateways" . | default 1 | int }}
{{- range until $replicas }}
{{- $pods = append $pods (printf "%s-gateway-%d" $full .) }}
{{- end }}
{{- /* Pods that `kubectl scale` or an autoscaler may add. Each costs a command one request to the API server. */}}
{{- $further := 8 }}
{{- if .Values.gateway.autoscaling.enabled }}
{{- /* One beyond the maximum: its absence tells a command that it has found all. */}}
{{- $further = sub (add1 .Values.gateway.autoscaling.maxReplicas) $replicas | int }}
{{- end }}
{{- $furtherPods := list }}
{{- range until $further }}
{{- $furtherPods = append $furtherPods (printf "%s-gateway-%d" $full (add $replicas .)) }}
{{- end }}
# The levels, for RoleBindings in a team's namespace. Commands name them in their errors, so their names don't
# depend on the release.
{{- range $level := list "events" "payloads" "resend" "erase" }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-{{ $level }}
  labels:
    {{- $labels | nindent 4 }}
    {{- if and (eq $level "events") $.Values.aggregateClusterRoles }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [create]
  - apiGroups: [zen.watcher.io]
    resources: [ingestors, destinations]
    verbs: [get, list]
  {{- if ne $level "events" }}
  - apiGroups: [zen.watcher.io]
    resources: [ingestors/payloads{{ if ne $level "payloads" }}, ingestors/resend{{ end }}{{ if eq $level "erase" }}, ingestors/erase{{ end }}]
    verbs: [use]
  {{- end }}
---
{{- end }}
{{- if .Values.aggregateClusterRoles }}
# A namespace's admin can end sessions there, and grant each level but erase, whose runs copy every team's backlog.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $full }}-grant
  labels:
    {{- $labels | nindent 4 }}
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
{{- end }}
{{- range $role := list "gateway" "core" }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $full }}-{{ $role }}-teams
  labels: {{- $labels | nindent 4 }}
rules:
  {{- if eq $role "gateway" }}
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [list, watch]
  # No session is accepted without the policy that checks them.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    resourceNames: [zen-fabric-sessions]
    verbs: [get]
  {{- else }}
  # One core deletes expired sessions.
  - apiGroups: [zen.watcher.io]
    resources: [eventsessions]
    verbs: [list, delete]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $full }}-{{ $role }}-teams
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $full }}-{{ $role }}-teams
subjects:
  - kind: ServiceAccount
    name: {{ $full }}-{{ $role }}
    namespace: {{ $.Release.Namespace }}
---
{{- end }}
# Teams may not list Pods, so commands read the gateways' names here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Values.fleet }}-gateways
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
data:
  pods: {{ join "," $pods | quote }}
  furtherPods: {{ join "," $furtherPods | quote }}
  port: {{ include "zen-fabric.teamsPort" . | quote }}
---
# The way to the gateways' port for teams, and to no other. It shows nothing without a session.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $full }}-teams
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ .Values.fleet }}-gateways]
    verbs: [get]
  # While the leader's Lease stands still, statuses may be out of date.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ .Values.fleet }}-leader]
    verbs: [get]
  {{- /* A rule without names would open every port of every Pod. */}}
  {{- with concat $pods $furtherPods }}
  - apiGroups: [""]
    resources: [pods/proxy]
    resourceNames:
      {{- range . }}
      - "https:{{ . }}:{{ include "zen-fabric.teamsPort" $ }}"
      {{- end }}
    verbs: [get, create]
  {{- end }}
{{- if .Values.teams.subjects }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $full }}-teams
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $full }}-teams
subjects:
  {{- range .Values.teams.subjects }}
  - kind: {{ .kind }}
    name: {{ .name | quote }}
    {{- if eq .kind "ServiceAccount" }}
    namespace: {{ .namespace | quote }}
    {{- else }}
    apiGroup: rbac.authorization.k8s.io
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
