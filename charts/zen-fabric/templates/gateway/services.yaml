{{- $full := include "zen-fabric.fullname" . }}
{{- $service := .Values.gateway.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $full }}-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "gateway") | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- if ne $service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  {{- if ne $service.type "LoadBalancer" }}
  {{- fail "gateway.service.loadBalancerSourceRanges needs the type LoadBalancer" }}
  {{- end }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector: {{- include "zen-fabric.selector" (list . "gateway") | nindent 4 }}
  ports:
    - { name: hooks, port: {{ include "zen-fabric.port" . }}, targetPort: hooks }
---
# Cores read the journals of all gateways, and of one that is ending as well: without that, the events
# that it still has would wait until it is back.
apiVersion: v1
kind: Service
metadata:
  name: {{ $full }}-journal
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "gateway") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "zen-fabric.selector" (list . "gateway") | nindent 4 }}
  ports:
    - { name: journal, port: 8084, targetPort: journal }
    {{- if include "zen-fabric.hasRing" . }}
    - { name: ring, port: 8088, targetPort: ring }
    {{- end }}
