{{/* Fails if gateways without claims could lose or strand events, or if an upgrade would add or change the claims. */}}
{{- define "zen-fabric.checkClaims" -}}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $store := .Values.gateway.store -}}
{{- if .Values.gateway.persistence.enabled -}}
{{- if and $running (not $running.spec.volumeClaimTemplates) -}}
{{- fail "the gateways run without claims, which an upgrade can't add: set gateway.persistence.enabled=false. To add them on purpose, see docs/scaling.md#gateways-without-claims" -}}
{{- end -}}
{{- range ($running.spec).volumeClaimTemplates }}{{ include "zen-fabric.checkClaimStays" (list $ .spec) }}{{ end -}}
{{- else if not (and $store.url (eq (toString $store.mode) "require")) -}}
{{- fail "gateway.persistence.enabled=false needs gateway.store.url and gateway.store.mode=require: otherwise accepted events would be lost with their Pod" -}}
{{- else if or ($running.spec).volumeClaimTemplates (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) -}}
{{- fail (printf "gateway.persistence.enabled=false is only for a new installation, and %s has claims, whose volumes may hold events: remove that value" $name) -}}
{{- else if and $running (not (contains (printf "--store=%s" $store.url | toJson) (toJson $running.spec.template.spec.containers))) -}}
{{- fail "gateway.store.url isn't that of the running gateways. Without claims they wouldn't notice, and nobody would deliver the events in the old store: put the URL back, or see docs/scaling.md#gateways-without-claims" -}}
{{- end -}}
{{- end }}

{{/*
The API server refuses another size or class too, but only after Helm has changed other objects. Called with
(list $ SPEC), where SPEC is that of the running gateways' claims.
*/}}
{{- define "zen-fabric.checkClaimStays" -}}
{{- $wanted := (index . 0).Values.gateway.persistence -}}
{{- $claim := index . 1 -}}
{{- $size := $claim.resources.requests.storage -}}
{{- if ne (include "zen-fabric.toMiB" $size) (include "zen-fabric.toMiB" $wanted.size) -}}
{{- fail (printf "gateway.persistence.size is %s, but an upgrade can't change the gateways' claims: set gateway.persistence.size=%s, or see docs/scaling.md#grow-the-volumes" $wanted.size $size) -}}
{{- end -}}
{{- $class := $claim.storageClassName | default "" -}}
{{- if ne $class ($wanted.storageClass | default "") -}}
{{- fail (printf "gateway.persistence.storageClass is %q, but an upgrade can't change the gateways' claims: set it to %q" ($wanted.storageClass | default "") $class) -}}
{{- end -}}
{{- end }}
