{{- if and (include "zen-fabric.hasPolicies" .) (include "zen-fabric.testsForward" .) }}
# The test Pod sends an event to each gateway. The policy for jobs allows its other connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zen-fabric.fullname" . }}-check
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "check") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "zen-fabric.selector" (list . "check") | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "gateway") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8080 }
{{- end }}
