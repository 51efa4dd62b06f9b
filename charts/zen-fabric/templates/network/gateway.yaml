{{- if include "zen-fabric.hasPolicies" . }}
{{- include "zen-fabric.checkReceivers" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zen-fabric.fullname" . }}-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "gateway") | nindent 4 }}
  {{- if kindIs "bool" .Values.networkPolicy.receiversListed }}
  # With this annotation, later upgrades need no confirmation.
  annotations: { zen.io/receivers-listed: {{ quote .Values.networkPolicy.receiversListed }} }
  {{- end }}
spec:
  podSelector:
    matchLabels: {{- include "zen-fabric.selector" (list . "gateway") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - { protocol: TCP, port: 8080 }
      {{- with .Values.networkPolicy.senders }}
      from:
        {{- toYaml . | nindent 8 }}
        {{- if $.Values.drill.enabled }}
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list $ "drill") | nindent 14 }}
        {{- end }}
        {{- if include "zen-fabric.testsForward" $ }}
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list $ "check") | nindent 14 }}
        {{- end }}
      {{- end }}
    {{- if .Values.drill.enabled }}
    # A drill asks who has adopted a journal.
    - from:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "drill") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8081 }
    {{- end }}
    - from:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "core") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8084 }
    {{- if .Values.regions.all }}
    # Gateways of other regions, which prove who they are.
    - ports:
        - { protocol: TCP, port: 8086 }
    {{- end }}
    {{- if include "zen-fabric.hasTeams" . }}
    # The API server passes on what teams ask.
    - from:
        {{- include "zen-fabric.apiServerPeers" . | nindent 8 }}
      ports:
        - { protocol: TCP, port: {{ include "zen-fabric.teamsPort" . }} }
    {{- end }}
    {{- include "zen-fabric.metricsIngress" . | nindent 4 }}
    {{- if include "zen-fabric.hasRing" . }}
    - from:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "gateway") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8088 }
    {{- end }}
  egress:
    {{- include "zen-fabric.commonEgress" . | nindent 4 }}
    {{- if .Values.regions.all }}
    - ports:
        {{- $ports := dict }}
        {{- range .Values.regions.all }}
        {{- $_ := set $ports (regexFind "[0-9]+$" .address) true }}
        {{- end }}
        {{- range $port, $_ := $ports }}
        - { protocol: TCP, port: {{ $port }} }
        {{- end }}
    {{- end }}
    {{- if include "zen-fabric.hasRing" . }}
    - to:
        - podSelector:
            matchLabels: {{- include "zen-fabric.selector" (list . "gateway") | nindent 14 }}
      ports:
        - { protocol: TCP, port: 8088 }
    {{- end }}
    {{- if .Values.gateway.deliverToOwnServices }}
    # The Pods behind teams' Services.
    - to:
        - namespaceSelector:
            matchExpressions:
              - { key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, {{ quote .Release.Namespace }}] }
    {{- end }}
    {{- if include "zen-fabric.opensPublicAddresses" . }}
    {{- include "zen-fabric.publicEgress" . | nindent 4 }}
    {{- end }}
    {{- $network := .Values.networkPolicy }}
    {{- with concat ($network.extraEgress | default list) ($network.gatewayEgress | default list) ($network.storeEgress | default list) }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
