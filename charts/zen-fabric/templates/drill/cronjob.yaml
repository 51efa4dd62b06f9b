{{- $drill := .Values.drill }}
{{- if $drill.enabled }}
{{- $name := printf "%s-drill" (include "zen-fabric.fullname" .) }}
# Holds a failover drill. Its log is the report, and a Job that failed says that the fleet, or the drill, has.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "drill") | nindent 4 }}
spec:
  # Without a schedule it only waits for `kubectl create job --from`.
  schedule: {{ $drill.schedule | default "0 0 1 1 *" | quote }}
  suspend: {{ empty $drill.schedule }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  jobTemplate:
    spec:
      # A drill that has failed is a result, and not to be tried again.
      backoffLimit: 0
      template:
        metadata: {{- include "zen-fabric.podMetadata" (list . "drill" "jobs") | nindent 10 }}
        spec:
          serviceAccountName: {{ $name }}
          {{- include "zen-fabric.jobPod" . | nindent 10 }}
          # When it is stopped it removes what it has made.
          terminationGracePeriodSeconds: 65
          containers:
            - name: drill
              image: {{ include "zen-fabric.image" (list . "core") }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - drill
                - --kind={{ $drill.kind }}
                - --fleet={{ .Values.fleet }}
                - --namespace={{ .Release.Namespace }}
                {{- /* Its policy leads only to the gateways. Their own certificate wouldn't have the Service's name. */}}
                {{- $hasUrl := regexMatch "(^| )--url=" (join " " $drill.extraArgs) }}
                {{- if and (include "zen-fabric.hasPolicies" .) (not .Values.gateway.tls.secretName) (not $hasUrl) }}
                - --url=http://{{ include "zen-fabric.fullname" . }}-gateway.{{ .Release.Namespace }}.svc:{{ include "zen-fabric.port" . }}
                {{- end }}
                {{- with include "zen-fabric.extraArgs" (list . "drill" $drill.extraArgs) }}
                {{- . | nindent 16 }}
                {{- end }}
              securityContext: {{- include "zen-fabric.containerSecurity" . | nindent 16 }}
              resources:
                requests: { cpu: 50m, memory: 32Mi }
                limits: { memory: 256Mi }
{{- end }}
