{{- if include "zen-fabric.hasPolicies" . }}
# For the Job that makes the CA, and the Pod that checks the fleet. It comes before the Job, which couldn't
# reach the API server in a namespace where everything is denied by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zen-fabric.fullname" . }}-jobs
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "check") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-10"
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ .Chart.Name }}
      app.kubernetes.io/instance: {{ .Release.Name }}
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: In, values: [certify, check] }
  policyTypes: [Ingress, Egress]
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ .Chart.Name }}
              app.kubernetes.io/instance: {{ .Release.Name }}
            matchExpressions:
              - { key: app.kubernetes.io/component, operator: In, values: [core, gateway] }
      ports:
        - { protocol: TCP, port: 8081 }
    {{- include "zen-fabric.commonEgress" . | nindent 4 }}
{{- end }}
