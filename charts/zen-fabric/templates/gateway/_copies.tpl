{{/*
Fails if an accepted event would rest on one volume, and the user hasn't chosen that. It looks at no cluster, so it holds
with Argo CD too.
*/}}
{{- define "zen-fabric.checkCopies" -}}
{{- $gateway := .Values.gateway -}}
{{- $isOnlyCopy := include "zen-fabric.isOnlyCopy" . -}}
{{- $hasRing := include "zen-fabric.hasRing" . -}}
{{- if not (include "zen-fabric.hasStore" .) -}}
{{- if not $isOnlyCopy }}{{ fail (include "zen-fabric.choice" .) }}{{ end -}}
{{- else if not $isOnlyCopy -}}
{{- if not $hasRing -}}
{{- fail "gateway.ring.enabled is false, but gateways with a store need the ring: while the store is away, it gives each event a second copy. Remove the value. If it comes from --reuse-values, use --reset-then-reuse-values instead. To run one gateway without the ring, set gateway.replicas=1 and gateway.persistence.onlyCopy=true" -}}
{{- end -}}
{{- else if or $gateway.autoscaling.enabled (ne (toString $gateway.replicas) "1") -}}
{{- fail "gateway.persistence.onlyCopy is true, as in values-small.yaml, but several gateways with a store keep no event on one volume: remove the value, or set it to false. To run one gateway that accepts events on its volume while the store is away, set gateway.replicas=1, without autoscaling" -}}
{{- else if $hasRing -}}
{{- fail "gateway.persistence.onlyCopy has no effect with a store and gateway.ring.enabled=true: a gateway in a ring answers 503 if it finds no other for a second copy. Remove one of the two values" -}}
{{- end -}}
{{- end }}

{{- define "zen-fabric.choice" -}}
Choose where accepted events are kept, and add one of these to your values.

In a store, so that they survive the loss of a volume. docs/store.md says how to make the bucket and the Secret:

gateway:
  store: { url: "s3://BUCKET/PREFIX", keySecret: zen-store-key }

Or on one volume, if your volumes are replicated or this is a first try. A lost volume then loses its waiting events:

gateway:
  persistence: { onlyCopy: true }

As a flag, that is --set gateway.persistence.onlyCopy=true
{{- end }}
