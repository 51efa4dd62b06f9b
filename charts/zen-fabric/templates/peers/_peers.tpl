{{- define "zen-fabric.caSecret" -}}
{{- .Values.peerTls.builtin.secretName | default (printf "%s-peer-ca" (include "zen-fabric.fullname" .)) -}}
{{- end }}

{{/* Name of the Secret with the certificate that gateways share. Empty: each gets its own. */}}
{{- define "zen-fabric.gatewaySecret" -}}
{{- if and (eq .Values.peerTls.mode "builtin") (ne (toString .Values.peerTls.builtin.gatewaySecret) "false") -}}
{{ include "zen-fabric.fullname" . }}-peer-gateway
{{- end -}}
{{- end }}

{{/*
When the Job that makes the CA runs in an upgrade. Helm applies the number of gateways that it has read before the hooks,
and an autoscaler may change it while Helm waits for a Job. So the Job comes last, unless Pods may need it to start, or
the policies' rule for the API server changes: with a wrong rule, the Job fails before the fleet is cut off.
*/}}
{{- define "zen-fabric.certifyUpgradeHook" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-gateway" (include "zen-fabric.fullname" .)) -}}
{{- if not (and .Values.gateway.autoscaling.enabled ($running.spec).replicas) -}}
pre-upgrade
{{- else if include "zen-fabric.changesApiServerRule" . -}}
pre-upgrade
{{- else if include "zen-fabric.mayNeedCertificates" (list . $running) -}}
pre-upgrade
{{- else -}}
post-upgrade
{{- end -}}
{{- end }}

{{/* Not empty if new Pods may not work until that Job has run. Called with (list $ STATEFULSET). */}}
{{- define "zen-fabric.mayNeedCertificates" -}}
{{- $ := index . 0 -}}
{{- $running := index . 1 -}}
{{- $caName := include "zen-fabric.caSecret" $ -}}
{{- $sharedName := include "zen-fabric.gatewaySecret" $ -}}
{{- if not (contains (quote ($sharedName | default $caName)) (toJson $running.spec.template.spec.volumes)) -}}
gateways get another Secret
{{- else if ($running.status).replicas -}}
{{- $ca := lookup "v1" "Secret" $.Release.Namespace $caName -}}
{{- if not $ca -}}
the CA is missing
{{- else if not $running.status.readyReplicas -}}
no gateway is ready
{{- else if $sharedName -}}
{{- $shared := lookup "v1" "Secret" $.Release.Namespace $sharedName -}}
{{- if ne (dig "data" "ca.crt" "" $shared) (dig "data" "tls.crt" "" $ca) -}}
gateways have no certificate from this CA
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The container that makes the CA if there is none, and the gateways' certificate if they share one. */}}
{{- define "zen-fabric.certifyContainer" -}}
- name: certify
  image: {{ include "zen-fabric.image" (list . "core") }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  args:
    - certify
    - ca
    - --secret={{ include "zen-fabric.caSecret" . }}
    {{- with include "zen-fabric.gatewaySecret" . }}
    - --gateway-secret={{ . }}
    {{- end }}
    - --namespace={{ .Release.Namespace }}
    - --fleet={{ .Values.fleet }}
  securityContext: {{- include "zen-fabric.containerSecurity" . | nindent 4 }}
  resources:
    requests: { cpu: 10m, memory: 32Mi }
    limits: { memory: 128Mi }
{{- end }}

{{/* The rights of that container, except for creating Secrets. */}}
{{- define "zen-fabric.certifyRules" -}}
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ include "zen-fabric.caSecret" . }}]
  verbs: [get]
{{- with include "zen-fabric.gatewaySecret" . }}
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ . }}]
  verbs: [patch]
{{- end }}
{{- end }}

{{/*
With the built-in CA a sidecar writes the Pod's certificate before the role starts, and renews it. It
alone sees the CA's key. Called with (list $ "core").
*/}}
{{- define "zen-fabric.peerSidecar" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $hasSecret := and (eq $role "gateway") (include "zen-fabric.gatewaySecret" $) -}}
{{- if and (eq $.Values.peerTls.mode "builtin") (not $hasSecret) -}}
initContainers:
  - name: certify
    image: {{ include "zen-fabric.image" . }}
    imagePullPolicy: {{ $.Values.image.pullPolicy }}
    restartPolicy: Always
    args:
      - certify
      - peer
      - --ca=/etc/zen-fabric/ca
      - --out=/etc/zen-fabric/peer
      - --fleet={{ $.Values.fleet }}
      - --role={{ $role }}
      - --pod-name=$(POD_NAME)
      - --watch
      - "--admin-bind={{ $.Values.bindAddress }}"
      - --admin-port=8085
    env:
      - name: POD_NAME
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
    ports:
      - { name: certify, containerPort: 8085 }
    startupProbe:
      httpGet: { path: /readyz, port: certify }
      periodSeconds: 1
      failureThreshold: 60
    livenessProbe:
      httpGet: { path: /livez, port: certify }
      timeoutSeconds: 5
      failureThreshold: 6
    securityContext: {{- include "zen-fabric.containerSecurity" $ | nindent 6 }}
    resources:
      requests: { cpu: 5m, memory: 16Mi }
      limits: { memory: 64Mi }
    volumeMounts:
      - { name: peer-ca, mountPath: /etc/zen-fabric/ca, readOnly: true }
      - { name: peer, mountPath: /etc/zen-fabric/peer }
{{- end }}
{{- end }}

{{/* The volume `peer`, with ca.crt, tls.crt and tls.key. Called with (list $ "core"). */}}
{{- define "zen-fabric.peerVolumes" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $peer := $.Values.peerTls -}}
{{- if and (eq $role "gateway") (include "zen-fabric.gatewaySecret" $) -}}
- name: peer
  secret: { secretName: {{ include "zen-fabric.gatewaySecret" $ }} }
{{- else if eq $peer.mode "builtin" -}}
- name: peer-ca
  secret: { secretName: {{ include "zen-fabric.caSecret" $ }} }
- name: peer
  emptyDir: { medium: Memory, sizeLimit: 1Mi }
{{- else if eq $peer.mode "certManager" -}}
{{- $issuer := $peer.certManager.issuer -}}
{{- $uri := printf "spiffe://zen-fabric/%s/%s" $.Values.fleet $role -}}
- name: peer
  csi:
    driver: csi.cert-manager.io
    readOnly: true
    volumeAttributes:
      csi.cert-manager.io/issuer-name: {{ required "peerTls.certManager.issuer.name is needed with the mode certManager: an issuer of kind CA" $issuer.name }}
      csi.cert-manager.io/issuer-kind: {{ $issuer.kind }}
      csi.cert-manager.io/issuer-group: {{ $issuer.group }}
      csi.cert-manager.io/uri-sans: {{ ternary (print $uri "/${POD_NAME}") $uri (eq $role "core") }}
      csi.cert-manager.io/duration: {{ $peer.certManager.duration }}
      csi.cert-manager.io/renew-before: {{ $peer.certManager.renewBefore }}
      csi.cert-manager.io/key-usages: digital signature,server auth,client auth
      {{- if and $.Values.fsGroup (not ($.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
      csi.cert-manager.io/fs-group: {{ $.Values.fsGroup | int64 | quote }}
      {{- end }}
{{- else -}}
{{- if not (index $peer.existing $role) -}}
{{- fail (printf "peerTls.existing.%s is needed with the mode existing: the source of a volume with ca.crt, tls.crt and tls.key" $role) -}}
{{- end -}}
- name: peer
  {{- index $peer.existing $role | toYaml | nindent 2 }}
{{- end -}}
{{- end }}
