{{/*
Refuses an upgrade that takes the ring, secretsByName and the network policies from a running installation at once:
its command lacks values-ha.yaml, and would also remove gateways with their events.
*/}}
{{- define "zen-fabric.checkUpgrade" -}}
{{- $gateway := .Values.gateway -}}
{{- if not (or $gateway.ring.enabled $gateway.secretsByName .Values.networkPolicy.enabled) -}}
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
{{- if not .Values.gateway.store.url -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-gateway" (include "zen-fabric.fullname" .)) -}}
{{- $running := toJson .spec.template.spec.containers -}}
{{- $stays := contains "\"--store=" (toJson $.Values.gateway.extraArgs) -}}
{{- if and (contains "\"--store=" $running) (not $stays) (not (contains "--store-mode=drain" $running)) -}}
{{- fail "the gateways keep events in a store, which this upgrade would remove with the events that wait there: add the values with gateway.store.url. To remove it on purpose, first upgrade with gateway.store.mode=drain, as docs/store.md#turn-it-off says. If the bucket is gone, that upgrade needn't become ready" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/*
Refuses an upgrade that would leave fewer than two gateways ready, because another one has no working node. A rolling
update ignores the disruption budget. A gateway that is unready for another reason may need this very upgrade.
*/}}
{{- define "zen-fabric.checkNodes" -}}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $wanted := int ($running.spec).replicas -}}
{{- $ready := int ($running.status).readyReplicas -}}
{{- if and (has $ready (list 1 2)) (lt $ready $wanted) (not .Values.gateway.upgradeWhileDegraded) -}}
{{- range $ordinal := until $wanted -}}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $ordinal) -}}
{{- $problem := "" -}}
{{- with ($pod.spec).nodeName -}}
{{- if ne (include "zen-fabric.condition" (list (lookup "v1" "Node" "" .) "Ready")) "True" -}}
{{- $problem = printf "is on the node %s, which isn't ready" . -}}
{{- end -}}
{{- end -}}
{{- /* An update begins with the last Pod and waits for it, so wrong requests or selectors can be corrected. */ -}}
{{- if and (eq (include "zen-fabric.condition" (list $pod "PodScheduled")) "False") (lt (add1 $ordinal) $wanted) -}}
{{- $problem = "fits on no node" -}}
{{- end -}}
{{- if $problem -}}
{{- fail (printf "%s %s. With %d of %d gateways ready, this upgrade could restart those and then stall. Bring that gateway back first, as docs/runbooks.md#zenfabricgatewaynotready says. To upgrade anyway, set gateway.upgradeWhileDegraded=true" $pod.metadata.name $problem $ready $wanted) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The status of an object's condition; empty if either is missing. Called with (list OBJECT "Ready"). */}}
{{- define "zen-fabric.condition" -}}
{{- range ((index . 0).status).conditions -}}
{{- if eq .type (index $ 1) }}{{ .status }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Refuses to put new network policies on running gateways, until somebody has confirmed their rules. */}}
{{- define "zen-fabric.checkReceivers" -}}
{{- if eq (toString .Values.networkPolicy.receiversListed) "false" -}}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) -}}
{{- $policy := lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace $name -}}
{{- $hasThesePolicies := dig "metadata" "annotations" "zen.io/receivers-listed" "" $policy -}}
{{- if and (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) (not $hasThesePolicies) -}}
{{- fail "this upgrade puts new network policies on running gateways, which then can't deliver to receivers that networkPolicy.gatewayEgress doesn't name. List all of them there, and set networkPolicy.receiversListed=true. \"Move a running region\" in deploy/regions/README.md has the steps, and says how to leave a region as it is" -}}
{{- end -}}
{{- end -}}
{{- end }}
