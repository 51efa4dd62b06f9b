{{- $name := printf "%s-check" (include "zen-fabric.fullname" .) }}
# `helm test` runs it, and so does `make check` in deploy/regions: its exit code says whether the fleet is
# healthy, and its log why not.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- $labels := include "zen-fabric.labels" (list . "check") }}
  {{- with include "zen-fabric.podLabels" (list . "jobs") }}
  {{- $labels = include "zen-fabric.overlay" (list (fromYaml $labels) (fromYaml .)) }}
  {{- end }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    {{- with include "zen-fabric.podAnnotations" (list . "jobs") }}
    {{- . | nindent 4 }}
    {{- end }}
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  serviceAccountName: {{ $name }}
  {{- include "zen-fabric.jobPod" . | nindent 2 }}
  containers:
    - name: check
      image: {{ include "zen-fabric.image" (list . "core") }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - check
        - --fleet={{ .Values.fleet }}
        - --namespace={{ .Release.Namespace }}
        # Gateways find each other by DNS, which after an installation may deny their name for 30 s.
        - --timeout=1m
      env:
        # One team's broken object must not stop a rollout.
        - { name: ZEN_FABRIC_ONLY_FLEET, value: "true" }
        {{- if include "zen-fabric.testsForward" . }}
        - { name: ZEN_FABRIC_FORWARD, value: "true" }
        {{- end }}
      securityContext: {{- include "zen-fabric.containerSecurity" . | nindent 8 }}
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 256Mi }
