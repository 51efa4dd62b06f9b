{{- if and (include "zen-fabric.hasPolicies" .) (include "zen-fabric.hasUi" .) }}
# The console reaches gateways only through the API server, which checks each person's rights.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zen-fabric.fullname" . }}-ui
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "ui") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "zen-fabric.selector" (list . "ui") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from: {{- toYaml .Values.ui.networkPolicy.from | nindent 8 }}
      ports:
        - { protocol: TCP, port: 8080 }
  egress:
    {{- include "zen-fabric.commonEgress" . | nindent 4 }}
    {{- toYaml .Values.ui.networkPolicy.keys | nindent 4 }}
{{- end }}
