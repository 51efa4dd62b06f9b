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

{{/* The flag with the age of dead letters. Empty if the user passes the setting. */}}
{{- define "zen-fabric.letterAgeFlag" -}}
{{- $age := .Values.gateway.deadLetterAge -}}
{{- $hasDeadline := or .Values.gateway.purgeWithin (include "zen-fabric.hasExtraSetting" (list . "journal-purge-within")) -}}
{{- $isNever := or (not $age) (eq $age "never") -}}
{{- if include "zen-fabric.hasExtraSetting" (list . "journal-letter-age") -}}
{{- if not $isNever -}}
{{- fail "gateway.deadLetterAge sets --journal-letter-age: remove that flag from gateway.extraArgs, or ZEN_FABRIC_JOURNAL_LETTER_AGE from gateway.extraEnv" -}}
{{- end -}}
{{- else if and $hasDeadline (not $age) -}}
{{- fail "gateway.deadLetterAge is needed with gateway.purgeWithin (--journal-purge-within): that deadline covers only delivered payloads, and a dead letter keeps its payload until somebody retries or cancels it. To delete unhandled dead letters after a week, add `deadLetterAge: 7d` under `gateway` in your values. To keep them, add `deadLetterAge: never`" -}}
{{- else -}}
{{- /* 0.7.0 needs a duration, and without one deletes the dead letters that are older than 7 days. */ -}}
--journal-letter-age={{ ternary "3650d" $age $isNever }}
{{- end -}}
{{- end }}
