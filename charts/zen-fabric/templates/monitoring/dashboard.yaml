{{- $dashboard := .Values.monitoring.dashboard }}
{{- if include "zen-fabric.monitored" (list . $dashboard.enabled) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "zen-fabric.fullname" . }}-dashboard
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "monitoring" $dashboard.labels) | nindent 4 }}
  {{- with $dashboard.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  zen-fabric.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
