{{- $name := printf "%s-source" (include "zen-fabric.fullname" .) }}
{{- range $number, $source := .Values.sources }}
{{- $role := ternary "ClusterRole" "Role" (default false .allNamespaces) }}
---
# What Ingestors of {{ .namespace }} may follow. The cores read it as this service account, which need not exist.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}
metadata:
  name: {{ $name }}-{{ $number }}
  {{- if not .allNamespaces }}
  namespace: {{ .namespace }}
  {{- end }}
  labels: {{- include "zen-fabric.labels" (list $ "core") | nindent 4 }}
rules:
  - apiGroups: [{{ default "" .group | quote }}]
    resources: {{ toJson .resources }}
    verbs: {{ ternary "[get, list, watch]" "[list, watch]" (has "pods/log" .resources) }}
  {{- if .workloads }}
  - apiGroups: [apps]
    resources: [deployments, statefulsets, daemonsets]
    verbs: [get]
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}Binding
metadata:
  name: {{ $name }}-{{ $number }}
  {{- if not .allNamespaces }}
  namespace: {{ .namespace }}
  {{- end }}
  labels: {{- include "zen-fabric.labels" (list $ "core") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $role }}
  name: {{ $name }}-{{ $number }}
subjects:
  - kind: ServiceAccount
    {{- if .allNamespaces }}
    name: zen-source.{{ .namespace }}
    namespace: {{ $.Release.Namespace }}
    {{- else }}
    name: zen-source
    namespace: {{ .namespace }}
    {{- end }}
{{- if .allNamespaces }}
---
# In {{ .namespace }} itself, the cores read objects as its own account.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-{{ $number }}
  namespace: {{ .namespace }}
  labels: {{- include "zen-fabric.labels" (list $ "core") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ $number }}
subjects:
  - kind: ServiceAccount
    name: zen-source
    namespace: {{ .namespace }}
{{- end }}
{{- end }}
