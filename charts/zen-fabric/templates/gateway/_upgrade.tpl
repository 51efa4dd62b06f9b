{{/*
The gateways in the cluster, as JSON with `replicas` and `containers`; empty if Helm finds none. Growing the volumes
deletes the StatefulSet and keeps its Pods. The last of those then stands for it, and `areOrphans` is true.
*/}}
{{- define "zen-fabric.runningGateways" -}}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $running := dict -}}
{{- if $set -}}
{{- $running = dict "replicas" $set.spec.replicas "containers" $set.spec.template.spec.containers -}}
{{- else if .Release.IsUpgrade -}}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items -}}
{{- $count := add1 (splitList "-" .metadata.name | last) -}}
{{- if and (regexMatch (printf "^%s-[0-9]+$" (regexQuoteMeta $name)) .metadata.name) (gt $count (int64 $running.replicas)) -}}
{{- $running = dict "replicas" $count "containers" .spec.containers "areOrphans" true -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $running -}}
{{- end }}

{{/*
Refuses an upgrade in which `auto` would take a protection from a running installation, as when its command lacks a file
of values, or removes the store.
*/}}
{{- define "zen-fabric.checkUpgrade" -}}
{{- $gateway := .Values.gateway -}}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) -}}
{{- $running := include "zen-fabric.runningGateways" . | fromJson -}}
{{- $containers := toJson $running.containers -}}
{{- $lost := list -}}
{{- if not (include "zen-fabric.hasStore" .) -}}
{{- if and (contains "ZEN_RING" $containers) (not (contains "ZEN_RING" (toJson $gateway.extraEnv))) (not (kindIs "bool" $gateway.ring.enabled)) -}}
{{- $lost = append $lost "gateway.ring.enabled" -}}
{{- end -}}
{{- if and (contains "--secrets-by-name" $containers) (not (include "zen-fabric.hasExtraSetting" (list . "secrets-by-name"))) (not (kindIs "bool" $gateway.secretsByName)) -}}
{{- $lost = append $lost "gateway.secretsByName" -}}
{{- end -}}
{{- end -}}
{{- if and $running (not (kindIs "bool" .Values.networkPolicy.enabled)) (not .Values.networkPolicy.apiServer) -}}
{{- if lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace $name | dig "metadata" "labels" "helm.sh/chart" "" -}}
{{- $lost = append $lost "networkPolicy.enabled" -}}
{{- end -}}
{{- end -}}
{{- with $lost -}}
{{- fail (printf "this upgrade would turn off what the gateways run with: %s. If you installed with further files of values, such as values-ha.yaml, pass them again. Otherwise set each of these values to true or false" (join ", " .)) -}}
{{- end -}}
{{- end }}

{{/* Refuses an upgrade that removes a store which still takes events. Nobody would deliver those that wait in it. */}}
{{- define "zen-fabric.checkStoreRemoval" -}}
{{- if not .Values.gateway.store.url -}}
{{- with include "zen-fabric.runningGateways" . | fromJson -}}
{{- $running := toJson .containers -}}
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
{{- if and (include "zen-fabric.runningGateways" . | fromJson) (not $hasThesePolicies) -}}
{{- fail "this upgrade puts new network policies on running gateways, which then can't deliver to private receivers that networkPolicy.gatewayEgress doesn't name. List all of them there, and set networkPolicy.receiversListed=true. To go on without policies, set networkPolicy.enabled=false" -}}
{{- end -}}
{{- end -}}
{{- end }}
