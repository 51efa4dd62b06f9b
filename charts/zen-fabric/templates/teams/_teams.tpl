{{/* "true" if teams may ask for their events. */}}
{{- define "zen-fabric.hasTeams" -}}
{{- $teams := .Values.teams -}}
{{- if $teams.enabled -}}
{{- if not (or $teams.subjects (.Values.ui).enabled) -}}
{{- fail "teams.subjects is needed with teams.enabled: who may reach the gateways' port for teams, such as [{kind: Group, name: developers}]" -}}
{{- end -}}
true
{{- end -}}
{{- end }}

{{/* The gateways' port for teams. */}}
{{- define "zen-fabric.teamsPort" -}}
{{- $port := .Values.teams.port | int -}}
{{- if has $port (list 8080 8081 8084 8085 8086 8088) -}}
{{- fail (printf "teams.port: the gateways' Pods use %d for something else; choose another, such as 8087 or 10250" $port) -}}
{{- end -}}
{{ $port }}
{{- end }}
