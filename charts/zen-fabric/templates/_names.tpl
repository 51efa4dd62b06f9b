{{/* What names begin with: short enough that Pods' names, with their endings, stay valid. */}}
{{- define "zen-fabric.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- else if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end }}

{{/* By what selectors find the Pods of a component. Called with (list $ "core"). */}}
{{- define "zen-fabric.selector" -}}
{{- $ := index . 0 -}}
app.kubernetes.io/name: {{ $.Chart.Name }}
app.kubernetes.io/instance: {{ $.Release.Name }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/*
The labels of an object. Templates of Pods have no version, which would restart Pods that didn't change. Volume
claims get only the selector's labels, because a StatefulSet's claims can't change at all. Called with
(list $ "core"), or with further labels as a third item.
*/}}
{{- define "zen-fabric.labels" -}}
{{- $ := index . 0 -}}
{{ include "zen-fabric.selector" . }}
app.kubernetes.io/version: {{ $.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ $.Release.Service }}
helm.sh/chart: {{ printf "%s-%s" $.Chart.Name $.Chart.Version | replace "+" "_" }}
{{- include "zen-fabric.refuseOwnLabels" (list "commonLabels" $.Values.commonLabels) }}
{{- with include "zen-fabric.overlay" (prepend (slice . 2) $.Values.commonLabels) }}
{{ . }}
{{- end }}
{{- end }}

{{/* Fails if a value has one of the chart's own labels. Called with (list "podLabels" LABELS). */}}
{{- define "zen-fabric.refuseOwnLabels" -}}
{{- range $label, $_ := index . 1 -}}
{{- if regexMatch "^(app.kubernetes.io/(name|instance|component|version|managed-by)|helm.sh/chart)$" $label -}}
{{- fail (printf "%s: the chart sets %s itself; remove it" (index $ 0) $label) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The image of a role. Called with (list $ "core"), or with "" for the common one. */}}
{{- define "zen-fabric.image" -}}
{{- $ := index . 0 -}}
{{- $own := dict -}}
{{- with index . 1 }}{{ $own = (index $.Values .).image }}{{ end -}}
{{- $image := mergeOverwrite (deepCopy $.Values.image) $own -}}
{{- /* A role's own tag counts, also where the common image has a digest. */ -}}
{{- $digest := ternary $own.digest $image.digest (or (hasKey $own "tag") (hasKey $own "digest")) -}}
{{- /* tools/release.sh writes it. As a value it would override a user's tag, and --reuse-values would keep it. */ -}}
{{- $published := index $.Chart.Annotations "zen.io/image" -}}
{{- if $digest -}}
{{ $image.repository }}@{{ $digest }}
{{- else if and (not $image.tag) (hasPrefix (print $image.repository "@") $published) -}}
{{ $published }}
{{- else -}}
{{ $image.repository }}:{{ $image.tag | default $.Chart.AppVersion }}
{{- end -}}
{{- end }}

{{/* What stands before /hooks for senders. */}}
{{- define "zen-fabric.url" -}}
{{- $gateway := .Values.gateway -}}
{{- $tls := $gateway.tls.secretName -}}
{{- $port := include "zen-fabric.port" . -}}
{{- if $gateway.publicUrl -}}
{{ $gateway.publicUrl }}
{{- else if $gateway.ingress.enabled -}}
{{ ternary "https" "http" (not (empty $gateway.ingress.tlsSecretName)) }}://{{ $gateway.ingress.host }}
{{- else if and $gateway.httpRoute.enabled $gateway.httpRoute.hostnames -}}
https://{{ first $gateway.httpRoute.hostnames }}
{{- else -}}
{{ ternary "https" "http" (not (empty $tls)) }}://{{ include "zen-fabric.fullname" . }}-gateway.{{ .Release.Namespace }}.svc
{{- if ne $port (ternary "443" "80" (not (empty $tls))) }}:{{ $port }}{{ end -}}
{{- end -}}
{{- end }}

{{/* The port of the gateways' Service. */}}
{{- define "zen-fabric.port" -}}
{{- $default := ternary 443 80 (not (empty .Values.gateway.tls.secretName)) -}}
{{- .Values.gateway.service.port | default $default | int -}}
{{- end }}

{{/* A size such as 10Gi in MiB; 0 stays 0. */}}
{{- define "zen-fabric.toMiB" -}}
{{- $size := toString . -}}
{{- $units := dict "" 0 "Mi" 1 "Gi" 1024 "Ti" 1048576 -}}
{{- $unit := regexFind "[MGT]i$" $size -}}
{{- mul (trimSuffix $unit $size | int64) (get $units $unit) -}}
{{- end }}

{{/*
The history's size: the value, or else that of the running gateways. Empty if the gateways decide, or get it in
another way.
*/}}
{{- define "zen-fabric.historySize" -}}
{{- $gateway := .Values.gateway -}}
{{- $size := toString $gateway.historyBytes | trimSuffix "<nil>" -}}
{{- if regexMatch "--history-bytes|ZEN_FABRIC_HISTORY_BYTES" (toJson (list $gateway.extraArgs $gateway.extraEnv)) -}}
{{- trimPrefix "0" $size -}}
{{- else if $size -}}
{{- $size -}}
{{- else -}}
{{- with include "zen-fabric.runningGateways" . | fromJson -}}
{{- toJson .containers | regexFind "--history-bytes=[0-9]+Mi" | trimPrefix "--history-bytes=" -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/*
The journal's size in MiB: 5/6 of the volume, less the history. The rest is for what lies beside them, and for
segments that are written while others are trimmed.
*/}}
{{- define "zen-fabric.journalMiB" -}}
{{- $size := .Values.gateway.persistence.size -}}
{{- $all := include "zen-fabric.toMiB" $size | int64 -}}
{{- if lt $all 1024 -}}
{{- fail (printf "gateway.persistence.size is %s: a journal needs a volume of at least 1Gi" $size) -}}
{{- end -}}
{{- $history := include "zen-fabric.historySize" . | default 0 -}}
{{- $journal := sub (div (mul $all 5) 6) (include "zen-fabric.toMiB" $history | int64) -}}
{{- /* As much as on the smallest volume. */ -}}
{{- if lt $journal 853 -}}
{{- fail (printf "gateway.historyBytes is %v, which leaves the journal less than 853Mi of the volume's %s: lower it, or raise gateway.persistence.size" $history $size) -}}
{{- end -}}
{{- $journal -}}
{{- end }}

{{/* Whether objects for the Prometheus operator are wanted: `auto` has them where the cluster knows them. Called with (list $ SETTING). */}}
{{- define "zen-fabric.monitored" -}}
{{- $wanted := toString (index . 1) -}}
{{- $there := (index . 0).Capabilities.APIVersions.Has "monitoring.coreos.com/v1" -}}
{{- if or (eq $wanted "true") (and (eq $wanted "auto") $there) }}true{{ end -}}
{{- end }}

{{/*
The names by which all gateways are found, each with a port: (list . 8084). There are two, because musl ignores search
lists of 255 characters and more, and not every cluster has the domain that it is told.
*/}}
{{- define "zen-fabric.gatewayAddresses" -}}
{{- $ := index . 0 -}}
{{- $port := index . 1 -}}
{{- $journal := printf "%s-journal" (include "zen-fabric.fullname" $) -}}
{{ $journal }}:{{ $port }},{{ $journal }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}.:{{ $port }}
{{- end }}
