{{- $monitor := .Values.monitoring.podMonitor }}
{{- if include "zen-fabric.monitored" (list . $monitor.enabled) }}
{{- range list "core" "gateway" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "zen-fabric.fullname" $ }}-{{ . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list $ . $monitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "zen-fabric.selector" (list $ .) | nindent 6 }}
  podMetricsEndpoints:
    - { port: admin, path: /metrics, interval: {{ $monitor.interval }} }
{{- end }}
{{- end }}
