{{- $scale := .Values.gateway.autoscaling }}
{{- if $scale.enabled }}
{{- include "zen-fabric.checkGatewayAutoscaling" . }}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "gateway") | nindent 4 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: {{ $name }} }
  minReplicas: {{ $scale.minReplicas }}
  maxReplicas: {{ $scale.maxReplicas }}
  metrics:
    # The container alone: what a sidecar requests would hide the load of a gateway.
    - type: ContainerResource
      containerResource:
        name: cpu
        container: gateway
        target: { type: Utilization, averageUtilization: {{ $scale.targetCPUUtilization }} }
    {{- with $scale.extraMetrics }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  behavior:
    scaleUp: { stabilizationWindowSeconds: 60 }
    # Each change moves a journal and pauses ordered events, so it goes down slowly.
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{ type: Pods, value: 1, periodSeconds: 300 }]
{{- end }}
