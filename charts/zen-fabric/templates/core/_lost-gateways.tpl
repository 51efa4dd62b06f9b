{{/* All names that the gateways' Pods can have, separated by commas. Never empty, which RBAC would read as all Pods. */}}
{{- define "zen-fabric.markablePods" -}}
{{- if not (include "zen-fabric.hasStore" .) -}}
{{- fail "core.markLostGateways needs a store, since a gateway counts as lost only when another has adopted its journal: set gateway.store.url, or turn the value off" -}}
{{- end -}}
{{- $scale := .Values.gateway.autoscaling -}}
{{- /* Without our autoscaler, somebody else may scale up to the 8 gateways that a store allows. */ -}}
{{- $count := $scale.enabled | ternary $scale.maxReplicas 8 | int | max 1 | int -}}
{{- $pods := list -}}
{{- range until $count -}}
{{- $pods = append $pods (printf "%s-gateway-%d" (include "zen-fabric.fullname" $) .) -}}
{{- end -}}
{{- join "," $pods -}}
{{- end }}
