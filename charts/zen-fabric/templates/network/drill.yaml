{{- if and (include "zen-fabric.hasPolicies" .) .Values.drill.enabled }}
# A drill reaches the gateways themselves. Where it is to go through your load balancer or proxy, let it out
# by networkPolicy.extraEgress.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zen-fabric.fullname" . }}-drill
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "drill") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "zen-fabric.selector" (list . "drill") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    - to:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "gateway") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8080 }
        - { protocol: TCP, port: 8081 }
    {{- include "zen-fabric.commonEgress" . | nindent 4 }}
    {{- with .Values.networkPolicy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
