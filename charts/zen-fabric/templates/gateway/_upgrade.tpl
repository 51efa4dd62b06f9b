{{/*
Refuses an upgrade that takes the ring, secretsByName and the network policies from a running installation at once:
its command lacks values-ha.yaml, and would also remove gateways with their events.
*/}}
{{- define "zen-fabric.checkUpgrade" -}}
{{- $gateway := .Values.gateway -}}
{{- if not (or ($gateway.ring).enabled $gateway.secretsByName .Values.networkPolicy.enabled) -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-gateway" (include "zen-fabric.fullname" .)) -}}
{{- $running := toJson .spec.template.spec.containers -}}
{{- if and (contains "--secrets-by-name" $running) (contains "ZEN_RING" $running) -}}
{{- fail "the gateways run with the settings of values-ha.yaml, which this upgrade would undo: add -f charts/zen-fabric/values-ha.yaml before your own values, and with a store also values-store.yaml. To leave those settings on purpose, upgrade once with gateway.secretsByName=true" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Refuses an upgrade that removes a store which still takes events. Nobody would deliver those that wait in it. */}}
{{- define "zen-fabric.checkStoreRemoval" -}}
{{- if not (.Values.gateway.store).url -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-gateway" (include "zen-fabric.fullname" .)) -}}
{{- $running := toJson .spec.template.spec.containers -}}
{{- $stays := contains "\"--store=" (toJson $.Values.gateway.extraArgs) -}}
{{- if and (contains "\"--store=" $running) (not $stays) (not (contains "--store-mode=drain" $running)) -}}
{{- fail "the gateways keep events in a store, which this upgrade would remove with the events that wait there: add the values with gateway.store.url. To remove it on purpose, first upgrade with gateway.store.mode=drain, as docs/store-maintenance.md says. If the bucket is gone, that upgrade needn't become ready" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
