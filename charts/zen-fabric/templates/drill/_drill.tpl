{{/* Not empty if the test Pod forwards events. Gateways that may not read Destinations can't. */}}
{{- define "zen-fabric.testsForward" -}}
{{- if and .Values.tests.forward .Values.gateway.deliveries }}true{{ end -}}
{{- end }}

{{/* The rules of a Role for the objects that `drill` and `check --forward` create. */}}
{{- define "zen-fabric.drillRules" -}}
# What the drill makes. A role can't limit the names of what is created.
- apiGroups: [zen.watcher.io]
  resources: [ingestors]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [zen.watcher.io]
  resources: [ingestors]
  resourceNames: [zen-fabric-drill]
  verbs: [get, patch, delete]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [zen-fabric-drill]
  verbs: [delete]
- apiGroups: [zen.watcher.io]
  resources: [observations]
  verbs: [list, watch, deletecollection]
{{- if .Values.gateway.deliveries }}
# Its events are forwarded to a second Ingestor.
- apiGroups: [zen.watcher.io]
  resources: [ingestors]
  resourceNames: [zen-fabric-drill-sink]
  verbs: [get, delete]
- apiGroups: [zen.watcher.io]
  resources: [destinations]
  verbs: [create]
- apiGroups: [zen.watcher.io]
  resources: [destinations]
  resourceNames: [zen-fabric-drill]
  verbs: [get, patch, delete]
{{- end }}
{{- end }}
