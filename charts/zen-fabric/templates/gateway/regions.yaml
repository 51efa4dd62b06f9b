{{- $regions := .Values.regions }}
{{- if $regions.all }}
{{- if not (hasKey $regions.all .Values.region) }}
{{- fail (printf "regions.all names no region %s, which this release is in (region): add it there" .Values.region) }}
{{- end }}
{{- range $region, $is := $regions.all }}
{{- if not (or $is.ca (eq $region $.Values.region)) }}
{{- fail (printf "regions.all.%s.ca is needed: the certificate of the CA there that issues the certificates of gateways. With the built-in one, `make handover` in deploy/regions reads it from each cluster" $region) }}
{{- end }}
{{- end }}
{{- if not .Values.clusterName }}
{{- fail "clusterName is needed with regions.all: one name for all these regions, such as production, so that any of them can resolve an incident in PagerDuty that another has opened" }}
{{- end }}
{{- $name := printf "%s-regions" (include "zen-fabric.fullname" .) }}
# The regions, and the authorities by which their gateways are known.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "gateway") | nindent 4 }}
data:
  regions.yaml: |
    {{- range $region, $is := $regions.all }}
    {{ $region | quote }}: { address: {{ $is.address | quote }}, ca: {{ $region }}.crt, weight: {{ $is.weight | default 100 | int }} }
    {{- end }}
  {{- range $region, $is := $regions.all }}
  {{ $region }}.crt: {{ $is.ca | default "" | quote }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "gateway") | nindent 4 }}
  {{- with $regions.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $regions.service.type }}
  selector: {{- include "zen-fabric.selector" (list . "gateway") | nindent 4 }}
  ports:
    - { name: regions, port: 8085, targetPort: regions }
{{- end }}
