{{- $core := .Values.core }}
{{- $fixed := ternary 2 $core.replicas (kindIs "invalid" $core.replicas) }}
{{- $cores := ternary $core.autoscaling.minReplicas $fixed $core.autoscaling.enabled | int }}
{{- $gateways := include "zen-fabric.fewestGateways" . | default 2 | int }}
{{- $consoles := ternary (.Values.ui).replicas 0 (not (empty (include "zen-fabric.hasUi" .))) | int }}
{{- range $role, $replicas := dict "core" $cores "gateway" $gateways "ui" $consoles }}
{{- if gt $replicas 1 }}
---
# A budget for a single Pod would block every drain. Pods that aren't Ready may always be evicted, or a
# broken one blocks them, too.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "zen-fabric.fullname" $ }}-{{ $role }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list $ $role) | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "zen-fabric.selector" (list $ $role) | nindent 6 }}
{{- end }}
{{- end }}
