{{/* What `auto` in a value comes to. It depends on the store, and on no file of values, so their order can't matter. */}}

{{/* "true" for a switch that is true, or that is auto while CONDITION isn't empty. Called with (list VALUE CONDITION). */}}
{{- define "zen-fabric.isOn" -}}
{{- $value := index . 0 -}}
{{- if ternary $value (index . 1) (kindIs "bool" $value) }}true{{ end -}}
{{- end }}

{{/* "true" if the user has said that one volume is enough. After --reuse-values the value may be missing. */}}
{{- define "zen-fabric.isOnlyCopy" -}}
{{- if eq (toString .Values.gateway.persistence.onlyCopy) "true" }}true{{ end -}}
{{- end }}

{{/* "true" if gateways form a ring. Second copies travel over it, and a gateway without it makes none. */}}
{{- define "zen-fabric.hasRing" -}}
{{- $needsCopies := and (include "zen-fabric.hasStore" .) (not (include "zen-fabric.isOnlyCopy" .)) -}}
{{- include "zen-fabric.isOn" (list .Values.gateway.ring.enabled $needsCopies) -}}
{{- end }}

{{- define "zen-fabric.readsSecretsByName" -}}
{{- include "zen-fabric.isOn" (list .Values.gateway.secretsByName (include "zen-fabric.hasStore" .)) -}}
{{- end }}

{{- define "zen-fabric.hasPolicies" -}}
{{- include "zen-fabric.isOn" (list .Values.networkPolicy.enabled .Values.networkPolicy.apiServer) -}}
{{- end }}

{{/* "true" if the policies let gateways reach all public addresses. With `enabled: true` the user lists each way out. */}}
{{- define "zen-fabric.opensPublicAddresses" -}}
{{- if not (kindIs "bool" .Values.networkPolicy.enabled) }}{{ include "zen-fabric.hasPolicies" . }}{{ end -}}
{{- end }}

{{/* The resources of a role's container, as YAML. docs/sizing.md derives the figures. Called with (list $ "core"). */}}
{{- define "zen-fabric.resources" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $auto := dict
  "gateway" (dict "cpu" "50m" "memory" "128Mi" "limit" (ternary "2Gi" "3Gi" (empty (include "zen-fabric.hasRing" $))))
  "core" (dict "cpu" "100m" "memory" "96Mi" "limit" "1Gi") -}}
{{- if include "zen-fabric.hasStore" $ -}}
{{- /*
The last gateway that is left serves the journals of all, and each core reads all of them. A new limit restarts the Pods,
so up to six gateways share one.
*/ -}}
{{- $further := sub (include "zen-fabric.mostGateways" $ | max 6) 6 -}}
{{- $auto = dict
  "gateway" (dict "cpu" "500m" "memory" "512Mi" "limit" (include "zen-fabric.fromMiB" (add 4096 (mul 256 $further))))
  "core" (dict "cpu" "250m" "memory" "96Mi" "limit" (include "zen-fabric.fromMiB" (add 2048 (mul 256 $further)))) -}}
{{- end -}}
{{- $auto = get $auto $role -}}
{{- $resources := (index $.Values $role).resources | default dict | deepCopy -}}
{{- $requests := $resources.requests | default dict -}}
{{- $limits := $resources.limits | default dict -}}
{{- /* Kubernetes refuses a request above its limit, so auto gives way to the one that the user wrote. */ -}}
{{- range $name := list "cpu" "memory" -}}
{{- if eq (toString (get $requests $name)) "auto" -}}
{{- $limit := get $limits $name -}}
{{- $_ := set $requests $name (ternary (get $auto $name) $limit (empty (include "zen-fabric.exceeds" (list (get $auto $name) $limit)))) -}}
{{- end -}}
{{- end -}}
{{- if eq (toString $limits.memory) "auto" -}}
{{- $_ := set $limits "memory" (ternary $auto.limit $requests.memory (empty (include "zen-fabric.exceeds" (list $requests.memory $auto.limit)))) -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end }}

{{/* "true" if both are quantities, such as 250m or 1Gi, and the first is larger. Called with (list FIRST SECOND). */}}
{{- define "zen-fabric.exceeds" -}}
{{- $units := dict "m" 0.001 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $numbers := list -}}
{{- range $quantity := toStrings . -}}
{{- if regexMatch "^[0-9.]" $quantity -}}
{{- $unit := regexFind "(m|[kKMGT]i?)$" $quantity -}}
{{- $numbers = append $numbers (mulf (trimSuffix $unit $quantity | float64) (get $units $unit)) -}}
{{- end -}}
{{- end -}}
{{- if and (eq (len $numbers) 2) (gt (first $numbers) (last $numbers)) }}true{{ end -}}
{{- end }}

{{/* A number of MiB as the API server writes it, so that GitOps tools see no difference. */}}
{{- define "zen-fabric.fromMiB" -}}
{{- if mod . 1024 }}{{ . }}Mi{{ else }}{{ div . 1024 }}Gi{{ end -}}
{{- end }}
