{{- if include "zen-fabric.gatewaySecret" . }}
{{- $name := printf "%s-renew" (include "zen-fabric.fullname" .) }}
# Renews the gateways' certificate, which is valid for 30 days. It can't create a Secret, so it never makes another CA.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
spec:
  schedule: "17 9 * * *"
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      template:
        metadata: {{- include "zen-fabric.podMetadata" (list . "certify" "jobs") | nindent 10 }}
        spec:
          serviceAccountName: {{ $name }}
          {{- include "zen-fabric.jobPod" . | nindent 10 }}
          containers: {{- include "zen-fabric.certifyContainer" . | nindent 12 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
rules: {{- include "zen-fabric.certifyRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
{{- end }}
