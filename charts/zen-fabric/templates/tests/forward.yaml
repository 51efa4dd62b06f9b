{{- if include "zen-fabric.testsForward" . }}
{{- $account := printf "%s-check" (include "zen-fabric.fullname" .) }}
# What `zen-fabric check --forward` needs: it creates and removes the objects of a drill.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $account }}-forward
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "check") | nindent 4 }}
rules: {{- include "zen-fabric.drillRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}-forward
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "check") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $account }}-forward
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ .Release.Namespace }}
{{- end }}
