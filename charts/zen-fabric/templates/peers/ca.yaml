{{- if eq .Values.peerTls.mode "builtin" }}
{{- $name := printf "%s-certify" (include "zen-fabric.fullname" .) }}
{{- $hooks := printf "pre-install,%s" (include "zen-fabric.certifyUpgradeHook" .) }}
# Before the first Pod starts, this Job makes the CA that its certificate comes from. It keeps a CA that is
# there already, so it may run at each upgrade. It also issues the certificate that gateways share.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-weight: "-5"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-weight: "-5"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
rules:
  # The right to create can't be bound to a name.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  {{- include "zen-fabric.certifyRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-weight: "-5"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "certify") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 6
  template:
    metadata: {{- include "zen-fabric.podMetadata" (list . "certify" "jobs") | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "zen-fabric.jobPod" . | nindent 6 }}
      containers: {{- include "zen-fabric.certifyContainer" . | nindent 8 }}
{{- end }}
