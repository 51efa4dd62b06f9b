{{- if include "zen-fabric.hasUi" . }}
{{- $name := printf "%s-ui" (include "zen-fabric.fullname" .) }}
{{- $labels := include "zen-fabric.labels" (list . "ui") }}
{{- $ui := .Values.ui }}
{{- $settings := include "zen-fabric.uiSettings" . }}
{{- /* The console reads its settings once, so a change must replace its Pods. */}}
{{- $checksum := dict "annotations" (dict "checksum/settings" (sha256sum $settings)) }}
{{- $podMetadata := merge (include "zen-fabric.podMetadata" (list . "ui" "ui") | fromYaml) $checksum }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
data:
  settings.yaml: |
    {{- $settings | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ $ui.replicas }}
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: {{- include "zen-fabric.selector" (list . "ui") | nindent 6 }}
  template:
    metadata: {{- toYaml $podMetadata | nindent 6 }}
    spec:
      {{- include "zen-fabric.pod" (list . "ui") | nindent 6 }}
      # The process waits 5 s for the Service to notice, and then up to 30 s for open requests.
      terminationGracePeriodSeconds: 40
      containers:
        - name: ui
          image: {{ include "zen-fabric.image" (list . "ui") }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - ui
            - --hosted=/etc/zen-fabric/ui/settings.yaml
            - --fleet-namespace={{ .Release.Namespace }}
          env:
            - { name: ZEN_FABRIC_FLEET, value: {{ quote .Values.fleet }} }
          ports:
            - { name: http, containerPort: 8080 }
            - { name: admin, containerPort: 8081 }
          {{- include "zen-fabric.probes" . | nindent 10 }}
          securityContext: {{- include "zen-fabric.containerSecurity" . | nindent 12 }}
          resources: {{- toYaml ($ui.resources | default dict) | nindent 12 }}
          volumeMounts:
            - { name: settings, mountPath: /etc/zen-fabric/ui, readOnly: true }
            {{- if $ui.login.caConfigMap }}
            - { name: login-ca, mountPath: /etc/zen-fabric/ui-ca, readOnly: true }
            {{- end }}
      volumes:
        - name: settings
          configMap: { name: {{ $name }} }
        {{- with $ui.login.caConfigMap }}
        - name: login-ca
          configMap:
            name: {{ quote . }}
            items: [{ key: ca.crt, path: ca.crt }]
        {{- end }}
---
# For the login proxy.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  {{- with $ui.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "zen-fabric.selector" (list . "ui") | nindent 4 }}
  ports:
    - { name: http, port: 80, targetPort: http }
{{- end }}
