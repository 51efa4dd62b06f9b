{{/* Not empty if `extraArgs` or `extraEnv` has a setting of gateways. Called with (list $ "journal-letter-age"). */}}
{{- define "zen-fabric.hasExtraSetting" -}}
{{- $gateway := (index . 0).Values.gateway -}}
{{- $name := index . 1 -}}
{{- range $gateway.extraArgs -}}
{{- if eq (regexFind "^--[^=]*" .) (print "--" $name) }}flag{{ end -}}
{{- end -}}
{{- range $gateway.extraEnv -}}
{{- if eq .name (print "ZEN_FABRIC_" ($name | upper | replace "-" "_")) }}variable{{ end -}}
{{- end -}}
{{- end }}

{{/*
The flag that says whether removed histories stay. It is passed for true as well, since 0.7.0 defaults to false. Empty if
the user passes the setting: a gateway refuses a repeated flag, and ignores a variable beside one.
*/}}
{{- define "zen-fabric.removedHistoryFlag" -}}
{{- if not (include "zen-fabric.hasExtraSetting" (list . "keep-removed-history")) -}}
--keep-removed-history{{ if eq (toString .Values.gateway.keepRemovedHistory) "false" }}=false{{ end }}
{{- end -}}
{{- end }}
