{{/* What every Pod of the chart needs: names, and the API server. */}}
{{- define "zen-fabric.commonEgress" -}}
{{- $network := .Values.networkPolicy -}}
{{- $found := "kubectl get service kubernetes -n default, and kubectl get endpointslices -n default -l kubernetes.io/service-name=kubernetes" -}}
{{- if not $network.apiServer -}}
{{- fail (printf "networkPolicy.apiServer is needed with network policies: the address of the Service kubernetes and the control plane's subnets, such as [10.96.0.1/32, 10.0.0.0/24]. Name whole subnets, because managed clusters replace their API servers. These commands show the present addresses: %s" $found) -}}
{{- end -}}
- ports:
    {{- range $network.dnsPorts }}
    - { protocol: UDP, port: {{ . }} }
    - { protocol: TCP, port: {{ . }} }
    {{- end }}
  {{- with $network.dns }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
{{ include "zen-fabric.apiServerEgress" . }}
{{- if not $network.dns }}
# Amazon's VPC CNI takes another rule's `except` for a denial of all ports, and lets the longest prefix win. So the
# places where resolvers usually are need a rule of their own.
- to:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } }
    - ipBlock: { cidr: 10.0.0.0/8 }
    - ipBlock: { cidr: 172.16.0.0/12 }
    - ipBlock: { cidr: 192.168.0.0/16 }
  ports:
    {{- range $network.dnsPorts }}
    - { protocol: UDP, port: {{ . }} }
    - { protocol: TCP, port: {{ . }} }
    {{- end }}
{{- end }}
{{- end }}

{{/* The rules that lead to a cloud's bucket, to Slack, and to any other public address with HTTPS. */}}
{{- define "zen-fabric.publicEgress" -}}
{{- $network := .Values.networkPolicy -}}
- to:
    - ipBlock:
        cidr: 0.0.0.0/0
        except: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, 169.254.0.0/16]
    {{- if contains ":" .Values.bindAddress }}
    - ipBlock: { cidr: "2000::/3" }
    {{- end }}
  ports:
    - { protocol: TCP, port: 443 }
{{- if not $network.dns }}
# For Amazon's VPC CNI, as above: resolvers may be in the last two of these exceptions.
- to:
    - ipBlock: { cidr: 100.64.0.0/10 }
    - ipBlock: { cidr: 169.254.0.0/16 }
  ports:
    {{- range $network.dnsPorts }}
    - { protocol: UDP, port: {{ . }} }
    - { protocol: TCP, port: {{ . }} }
    {{- end }}
{{- end }}
{{- end }}

{{/* The rule that leads to the API server, as a list of one. */}}
{{- define "zen-fabric.apiServerEgress" -}}
{{- $network := .Values.networkPolicy -}}
- to:
    {{- range $network.apiServer }}
    - ipBlock: { cidr: {{ . | quote }} }
    {{- end }}
  ports:
    {{- range $network.apiServerPorts }}
    - { protocol: TCP, port: {{ . }} }
    {{- end }}
{{- end }}

{{/* "true" if the gateways get that rule, and their policy in the cluster doesn't have it yet. */}}
{{- define "zen-fabric.changesApiServerRule" -}}
{{- if include "zen-fabric.hasPolicies" . -}}
{{- $name := printf "%s-gateway" (include "zen-fabric.fullname" .) -}}
{{- $policy := lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace $name -}}
{{- $rule := include "zen-fabric.apiServerEgress" . | fromYamlArray | first -}}
{{- if not (contains (toJson $rule) (toJson ($policy.spec).egress)) }}true{{ end -}}
{{- end -}}
{{- end }}

{{/* Where the API server's requests to Pods come from. */}}
{{- define "zen-fabric.apiServerPeers" -}}
{{- $network := .Values.networkPolicy -}}
{{- $peers := list -}}
{{- range $network.apiServer -}}
{{- $peers = append $peers (dict "ipBlock" (dict "cidr" .)) -}}
{{- end -}}
{{- concat $peers $network.apiServerPeers | toYaml -}}
{{- end }}

{{/*
Who may read metrics: Prometheus, the Pod that checks the fleet, and the API server, which passes on what
`zen-fabric check` and `region status` ask from outside.
*/}}
{{- define "zen-fabric.metricsIngress" -}}
- from:
    {{- if .Values.networkPolicy.monitoring }}
    {{- toYaml .Values.networkPolicy.monitoring | nindent 4 }}
    - podSelector:
        matchLabels: {{- include "zen-fabric.selector" (list . "check") | nindent 10 }}
    {{- else }}
    - namespaceSelector: {}
    {{- end }}
    {{- include "zen-fabric.apiServerPeers" . | nindent 4 }}
  ports:
    - { protocol: TCP, port: 8081 }
{{- end }}
