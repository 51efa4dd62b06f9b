{{/*
The user's labels for the Pods of "core", "gateway" or "jobs", as YAML; empty if there are none. The most specific value
wins. Called with (list $ "core").
*/}}
{{- define "zen-fabric.podLabels" -}}
{{- $all := (index . 0).Values -}}
{{- $role := index . 1 -}}
{{- $own := (index $all $role).podLabels -}}
{{- include "zen-fabric.refuseOwnLabels" (list "podLabels" $all.podLabels) -}}
{{- if eq $role "jobs" }}{{ include "zen-fabric.refuseOwnLabels" (list "jobs.podLabels" $own) }}{{ end -}}
{{- include "zen-fabric.overlay" (list $all.commonLabels $all.podLabels $own) -}}
{{- end }}

{{/* The same for annotations. */}}
{{- define "zen-fabric.podAnnotations" -}}
{{- $all := (index . 0).Values -}}
{{- $own := dict -}}
{{- /* These emptyDirs hold nothing that must stay, but would keep cluster-autoscaler from removing a node. */ -}}
{{- if or (eq (index . 1) "core") (and (eq (index . 1) "gateway") (not $all.gateway.persistence.enabled)) -}}
{{- $own = dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "data" -}}
{{- end -}}
{{- include "zen-fabric.overlay" (list $own $all.podAnnotations (index $all (index . 1)).podAnnotations) -}}
{{- end }}

{{/* A list of maps as one, in YAML. Later entries win, also empty ones, which `merge` would pass over. */}}
{{- define "zen-fabric.overlay" -}}
{{- $all := dict -}}
{{- range . }}{{ range $name, $value := . }}{{ $_ := set $all $name $value }}{{ end }}{{ end -}}
{{- with $all }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/* The metadata of a Pod's template. Called with (list $ COMPONENT ROLE), such as (list $ "drill" "jobs"). */}}
{{- define "zen-fabric.podMetadata" -}}
{{- $role := list (index . 0) (index . 2) -}}
labels:
  {{- include "zen-fabric.selector" . | nindent 2 }}
  {{- with include "zen-fabric.podLabels" $role }}
  {{- . | nindent 2 }}
  {{- end }}
{{- with include "zen-fabric.podAnnotations" $role }}
annotations: {{- . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The user's volumes of a role, as YAML. Called with (list $ "core"). */}}
{{- define "zen-fabric.extraVolumes" -}}
{{- $role := index . 1 -}}
{{- $values := index (index . 0).Values $role -}}
{{- $own := list "data" "peer" "peer-ca" "regions" "tls" "trusted-ca" -}}
{{- if ($values.store).url }}{{ $own = append $own "store-key" }}{{ end -}}
{{- $names := list -}}
{{- range $values.extraVolumes -}}
{{- if has .name $own }}{{ fail (printf "%s.extraVolumes: the chart uses the name %s itself; choose another" $role .name) }}{{ end -}}
{{- $names = append $names .name -}}
{{- end -}}
{{- /* The API server would take the StatefulSet, and refuse its Pods. */ -}}
{{- range $values.extraVolumeMounts -}}
{{- if not (has .name (concat $own $names)) }}{{ fail (printf "%s.extraVolumeMounts: %s.extraVolumes has no volume %s" $role $role .name) }}{{ end -}}
{{- end -}}
{{- with $values.extraVolumes }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/* What the Pods of both roles have in common. Called with (list $ "core"). */}}
{{- define "zen-fabric.pod" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $values := index $.Values $role -}}
serviceAccountName: {{ include "zen-fabric.fullname" $ }}-{{ $role }}
# Variables of Services would be read as settings.
enableServiceLinks: false
{{- with $.Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext: {{- include "zen-fabric.podSecurity" $ | nindent 2 }}
{{- with $values.priorityClassName | default (include "zen-fabric.priorityClass" $) }}
priorityClassName: {{ . }}
{{- end }}
{{- with $values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
topologySpreadConstraints:
{{- if $values.topologySpreadConstraints }}
{{- toYaml $values.topologySpreadConstraints | nindent 2 }}
{{- else }}
{{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - maxSkew: 1
    topologyKey: {{ . }}
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "zen-fabric.selector" (list $ $role) | nindent 8 }}
{{- end }}
{{- end }}
{{- end }}

{{/*
What the Pods have in common that do one thing and end. They go where cores may go: the image may not run on
other nodes, or there may be none that take them.
*/}}
{{- define "zen-fabric.jobPod" -}}
enableServiceLinks: false
restartPolicy: Never
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.core.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.core.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* No user id: the image has one, and OpenShift gives each namespace its own. */}}
{{- define "zen-fabric.podSecurity" -}}
runAsNonRoot: true
seccompProfile: { type: RuntimeDefault }
{{- if and .Values.fsGroup (not (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
fsGroup: {{ .Values.fsGroup | int64 }}
fsGroupChangePolicy: OnRootMismatch
{{- end }}
{{- end }}

{{- define "zen-fabric.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/* Flags that both roles have. */}}
{{- define "zen-fabric.args" -}}
- --data-dir=/var/lib/zen-fabric
- --fleet={{ .Values.fleet }}
- --namespace={{ .Release.Namespace }}
- --region={{ .Values.region }}
- "--admin-bind={{ .Values.bindAddress }}"
- --peer-ca=/etc/zen-fabric/peer/ca.crt
- --peer-cert=/etc/zen-fabric/peer/tls.crt
- --peer-key=/etc/zen-fabric/peer/tls.key
- --log-format={{ .Values.log.format }}
- {{ printf "--log-filter=%s" .Values.log.filter | quote }}
{{- end }}

{{/*
Flags of the user's choice. With one that a subcommand doesn't have, its Pods wouldn't start. Called with
(list $ "gateway" FLAGS).
*/}}
{{- define "zen-fabric.extraArgs" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $known := index ($.Files.Get "files/flags.yaml" | fromYaml) $role -}}
{{- range index . 2 -}}
{{- $flag := regexFind "^--[^=]*" . -}}
{{- /* An item without dashes is the value of the flag before it. */ -}}
{{- if and $flag (not (has $flag $known)) -}}
{{- fail (printf "%s.extraArgs: `zen-fabric %s` has no flag %s; `zen-fabric %s --help` lists them" $role $role $flag $role) -}}
{{- end -}}
{{- end -}}
{{- with index . 2 }}{{ toYaml . }}{{ end -}}
{{- end }}

{{- define "zen-fabric.probes" -}}
# A minute without an answer: a restart costs more than a slow moment.
livenessProbe:
  httpGet: { path: /livez, port: admin }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: { path: /readyz, port: admin }
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3
{{- end }}

{{/* Name of the PriorityClass that the chart creates, or nothing. A class's value is immutable, so it is in the name. */}}
{{- define "zen-fabric.priorityClass" -}}
{{- if .Values.priorityClass.create }}zen-{{ .Release.Namespace }}-{{ .Release.Name }}-{{ int .Values.priorityClass.value }}{{ end -}}
{{- end }}
