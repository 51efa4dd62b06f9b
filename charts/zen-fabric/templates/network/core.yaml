{{- if include "zen-fabric.hasPolicies" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zen-fabric.fullname" . }}-core
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "core") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "zen-fabric.selector" (list . "core") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # The admin port as well: when both ports refuse, a core knows at once that another has ended. A
    # policy that drops packets instead makes it wait.
    - from:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "core") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8081 }
        - { protocol: TCP, port: 8083 }
    {{- include "zen-fabric.metricsIngress" . | nindent 4 }}
  egress:
    - to:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "core") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8081 }
        - { protocol: TCP, port: 8083 }
    - to:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "gateway") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8084 }
    {{- include "zen-fabric.commonEgress" . | nindent 4 }}
    {{- with .Values.networkPolicy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
