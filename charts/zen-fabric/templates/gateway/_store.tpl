{{/* "true" if gateways have a store. */}}
{{- define "zen-fabric.hasStore" -}}
{{- if .Values.gateway.store.url }}true{{ end -}}
{{- end }}

{{/*
The number of gateways, or with autoscaling their initial number. An omitted value removes no gateway, whose events
would stay on its volume. Empty if the value is null, which leaves the number to somebody else.
*/}}
{{- define "zen-fabric.gatewayReplicas" -}}
{{- $gateway := .Values.gateway -}}
{{- if kindIs "string" $gateway.replicas -}}
{{- $running := include "zen-fabric.runningGateways" . | fromJson -}}
{{- /* Three, so that two are left for an event's copies while one restarts. An autoscaler has its own minimum. */ -}}
{{- $least := ternary 3 1 (and (not (empty $gateway.store.url)) (not $gateway.autoscaling.enabled)) -}}
{{ max $least $gateway.defaultReplicas (int $running.replicas) }}
{{- else if $gateway.replicas -}}
{{ $gateway.replicas }}
{{- end -}}
{{- end }}

{{/* The least number of gateways that the values ask for. Empty if they leave it to somebody else. */}}
{{- define "zen-fabric.fewestGateways" -}}
{{- $gateway := .Values.gateway -}}
{{- if $gateway.autoscaling.enabled -}}
{{ $gateway.autoscaling.minReplicas }}
{{- else -}}
{{ include "zen-fabric.gatewayReplicas" . }}
{{- end -}}
{{- end }}

{{/* The most gateways that may run with a store. If somebody else sets the number, all that a store allows. */}}
{{- define "zen-fabric.mostGateways" -}}
{{- $scale := .Values.gateway.autoscaling -}}
{{- if $scale.enabled -}}
{{ $scale.maxReplicas }}
{{- else -}}
{{ include "zen-fabric.gatewayReplicas" . | default 8 }}
{{- end -}}
{{- end }}

{{/* The end of the error for too many gateways. */}}
{{- define "zen-fabric.beyondEightGateways" -}}
a store has journals for at most 8 gateways: lower it. For more load, give each gateway more CPUs with gateway.resources.requests.cpu, and then add a region. See docs/scaling.md#beyond-eight-gateways
{{- end }}

{{/* The flags for the store. */}}
{{- define "zen-fabric.storeArgs" -}}
{{- $store := .Values.gateway.store -}}
- {{ printf "--store=%s" $store.url | quote }}
- --store-key-file=/etc/zen-fabric/store-key/keys
{{- with $store.endpoint }}
- {{ printf "--store-endpoint=%s" . | quote }}
{{- end }}
{{- with $store.mode }}
- --store-mode={{ . }}
{{- end }}
{{- with $store.interval }}
- --store-interval={{ . }}
{{- end }}
{{- with $store.format }}
- --store-format={{ . }}
{{- end }}
{{- if not $store.compression }}
- --store-compression=off
{{- end }}
{{- range $name, $url := .Values.gateway.externalStores }}
{{- if $url }}
- {{ printf "--external-store=%s=%s" $name $url | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fails if gateways couldn't work with the values of the store, or wouldn't use them. */}}
{{- define "zen-fabric.checkStore" -}}
{{- $gateway := .Values.gateway -}}
{{- $store := $gateway.store -}}
{{- range $gateway.extraArgs -}}
{{- with regexFind "^--store[^=]*" . -}}
{{- fail (printf "gateway.extraArgs has %s: remove it, and set up the store with gateway.store" .) -}}
{{- end -}}
{{- end -}}
{{- if has (toString $store.format) (list "1" "2") -}}
{{- fail (printf "gateway.store.format is %v, but gateways write only format 3: remove the setting. They read a store in format 1 or 2, and raise it to 3" $store.format) -}}
{{- end -}}
{{- if $store.url -}}
{{- if not $store.keySecret -}}
{{- fail "gateway.store.keySecret is needed with gateway.store.url: a Secret whose entry `keys` has the output of `openssl rand -base64 32`" -}}
{{- end -}}
{{- if and $store.endpoint (not (hasPrefix "s3://" $store.url)) -}}
{{- fail "gateway.store.endpoint names an S3-compatible server: remove it, or let gateway.store.url begin with s3://" -}}
{{- end -}}
{{- if regexMatch `^[a-z0-9]+://([^/]*:|[^/]*\.(amazonaws\.com|googleapis\.com|core\.windows\.net)(/|$))` $store.url -}}
{{- fail "gateway.store.url names a server, but must begin with the bucket or container, such as s3://acme-webhooks/prod-eu. Name an S3-compatible server in gateway.store.endpoint" -}}
{{- end -}}
{{- $replicas := include "zen-fabric.gatewayReplicas" . | int -}}
{{- if gt $replicas 8 -}}
{{- fail (printf "gateway.replicas is %v, but %s" $replicas (include "zen-fabric.beyondEightGateways" .)) -}}
{{- end -}}
{{- include "zen-fabric.checkWayToStore" . -}}
{{- else -}}
{{- if $gateway.externalStores -}}
{{- fail "gateway.store.url is needed with gateway.externalStores: recovered events move into this cluster's own store" -}}
{{- end -}}
{{- range list "keySecret" "credentialsSecret" "endpoint" -}}
{{- if get $store . -}}
{{- fail (printf "gateway.store.url is needed with gateway.store.%s: the bucket and a prefix, such as s3://acme-webhooks/prod-eu. To run without a store, remove both" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Fails if the network policies can't lead to the store, as far as its URL tells. */}}
{{- define "zen-fabric.checkWayToStore" -}}
{{- $network := .Values.networkPolicy -}}
{{- if and (include "zen-fabric.hasPolicies" .) (not $network.storeEgress) -}}
{{- if include "zen-fabric.opensPublicAddresses" . -}}
{{- with .Values.gateway.store.endpoint -}}
{{- $host := (urlParse .).host | lower | trimSuffix ":443" -}}
{{- $hasOtherPort := or (hasPrefix "http://" .) (regexMatch `:[0-9]+$` $host) -}}
{{- $privateName := `^[^.:]+$|\.(svc|local|internal)\.?$|\.svc\.` -}}
{{- $privateAddress := `^(10|192\.168|172\.(1[6-9]|2[0-9]|3[01]))(\.[0-9]+)+$|^\[f` -}}
{{- if or $hasOtherPort (regexMatch $privateName $host) (regexMatch $privateAddress $host) -}}
{{- fail (printf "networkPolicy.storeEgress is needed: the network policies let gateways reach public addresses on port 443, and gateway.store.endpoint is %s. Add a rule that leads there. docs/store.md#on-an-s3-compatible-server has an example" .) -}}
{{- end -}}
{{- end -}}
{{- else if not (or $network.gatewayEgress $network.extraEgress) -}}
{{- fail "networkPolicy.storeEgress is needed with a store and networkPolicy.enabled=true: a rule that lets gateways reach the store. Or set networkPolicy.enabled=auto, which lets them reach public addresses on port 443" -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Fails if the autoscaler could remove a gateway whose events nobody takes over, or add one that can't start. */}}
{{- define "zen-fabric.checkGatewayAutoscaling" -}}
{{- $gateway := .Values.gateway -}}
{{- $scale := $gateway.autoscaling -}}
{{- if not (include "zen-fabric.hasStore" .) -}}
{{- fail "gateway.autoscaling.enabled needs gateway.store.url: without a store, the events of a removed gateway stay on its volume. See docs/store.md" -}}
{{- end -}}
{{- if eq (toString $gateway.store.mode) "drain" -}}
{{- fail "gateway.autoscaling.enabled doesn't work with gateway.store.mode drain, in which new events stay on the gateways' volumes: turn autoscaling off, and set gateway.replicas to the present number of gateways" -}}
{{- end -}}
{{- if gt (int $scale.maxReplicas) 8 -}}
{{- fail (printf "gateway.autoscaling.maxReplicas is %v, but %s" $scale.maxReplicas (include "zen-fabric.beyondEightGateways" .)) -}}
{{- end -}}
{{- if gt (int $scale.minReplicas) (int $scale.maxReplicas) -}}
{{- fail "gateway.autoscaling.minReplicas is above gateway.autoscaling.maxReplicas" -}}
{{- end -}}
{{- if gt (int $gateway.replicas) (int $scale.maxReplicas) -}}
{{- fail "gateway.replicas is above gateway.autoscaling.maxReplicas, so the autoscaler would remove gateways at once: raise maxReplicas, or remove these gateways first" -}}
{{- end -}}
{{- end }}
