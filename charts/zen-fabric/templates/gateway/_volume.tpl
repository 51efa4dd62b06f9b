{{/* Fails if gateways without claims could lose or strand events, or if an upgrade would add the claims. */}}
{{- define "zen-fabric.checkClaims" -}}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $store := .Values.gateway.store -}}
{{- if .Values.gateway.persistence.enabled -}}
{{- if and $running (not $running.spec.volumeClaimTemplates) -}}
{{- fail "the gateways run without claims, which an upgrade can't add: set gateway.persistence.enabled=false. To add them on purpose, see docs/scaling.md#gateways-without-claims" -}}
{{- end -}}
{{- else if not (and $store.url (eq (toString $store.mode) "require")) -}}
{{- fail "gateway.persistence.enabled=false needs gateway.store.url and gateway.store.mode=require: otherwise accepted events would be lost with their Pod" -}}
{{- else if or ($running.spec).volumeClaimTemplates (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) -}}
{{- fail (printf "gateway.persistence.enabled=false is only for a new installation, and %s has claims, whose volumes may hold events: remove that value" $name) -}}
{{- else if and $running (not (contains (printf "--store=%s" $store.url | toJson) (toJson $running.spec.template.spec.containers))) -}}
{{- fail "gateway.store.url isn't that of the running gateways. Without claims they wouldn't notice, and nobody would deliver the events in the old store: put the URL back, or see docs/scaling.md#gateways-without-claims" -}}
{{- end -}}
{{- end }}
