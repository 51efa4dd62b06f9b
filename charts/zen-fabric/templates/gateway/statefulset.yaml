{{- $full := include "zen-fabric.fullname" . }}
{{- $gateway := .Values.gateway }}
{{- $ca := $gateway.trustedCa }}
{{- $caName := $ca.configMapName | default $ca.secretName }}
{{- if and $ca.configMapName $ca.secretName }}
{{- fail "gateway.trustedCa: set configMapName or secretName, not both" }}
{{- end }}
{{- if and $caName (contains "--fetch-ca" (join " " $gateway.extraArgs)) }}
{{- fail "gateway.trustedCa sets --fetch-ca: remove that flag from gateway.extraArgs" }}
{{- end }}
{{- include "zen-fabric.checkNodes" . }}
{{- include "zen-fabric.checkStoreRemoval" . }}
{{- include "zen-fabric.checkStore" . }}
{{- include "zen-fabric.checkClaims" . }}
{{- include "zen-fabric.checkCopies" . }}
{{- include "zen-fabric.checkUpgrade" . }}
{{- $hasClaims := $gateway.persistence.enabled }}
{{- $resources := include "zen-fabric.resources" (list . "gateway") | fromYaml }}
{{- if not $hasClaims }}
{{- $resources = merge $resources (dict "requests" (dict "ephemeral-storage" $gateway.persistence.size)) }}
{{- end }}
{{- $hasStore := include "zen-fabric.hasStore" . }}
{{- $hasRing := include "zen-fabric.hasRing" . }}
{{- /* After its last answer, a gateway needs up to 10 s to hand its stored journals over. */}}
{{- $gracePeriod := add $gateway.preStopSeconds $gateway.gracePeriodSeconds (ternary 10 0 (not (empty $hasStore))) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $full }}-gateway
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "gateway") | nindent 4 }}
spec:
  {{- $running := include "zen-fabric.runningGateways" . | fromJson }}
  {{- $replicas := include "zen-fabric.gatewayReplicas" . }}
  {{- if $gateway.autoscaling.enabled }}
  {{- /* The autoscaler's number stays as it is. The field is never left out: all gateways but one would end. */}}
  {{- if and $running (not $running.areOrphans) }}
  replicas: {{ $running.replicas }}
  {{- else }}
  replicas: {{ max (int $replicas) (int $gateway.autoscaling.minReplicas) (int $running.replicas) }}
  {{- end }}
  {{- else if and (not $replicas) $running.areOrphans }}
  replicas: {{ $running.replicas }}
  {{- else }}
  replicas: {{ $replicas }}
  {{- end }}
  serviceName: {{ $full }}-journal
  # They don't wait for each other when they start; updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "zen-fabric.selector" (list . "gateway") | nindent 6 }}
  {{- if $hasClaims }}
  # A volume may hold accepted events, so nothing removes it but you.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    # The API server adds kind and apiVersion; without them here Argo CD sees a difference for ever.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $gateway.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ $gateway.persistence.size }} } }
  {{- end }}
  template:
    metadata: {{- include "zen-fabric.podMetadata" (list . "gateway" "gateway") | nindent 6 }}
    spec:
      {{- include "zen-fabric.pod" (list . "gateway") | nindent 6 }}
      # Longer than --grace-period, within which the process ends by itself. There is no preStop hook: the
      # process waits for balancers itself, and tells clients meanwhile to close their connections.
      terminationGracePeriodSeconds: {{ add $gracePeriod 5 }}
      {{- with include "zen-fabric.peerSidecar" (list . "gateway") }}
      {{- . | nindent 6 }}
      {{- end }}
      containers:
        - name: gateway
          image: {{ include "zen-fabric.image" (list . "gateway") }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - gateway
            {{- include "zen-fabric.args" . | nindent 12 }}
            {{- /* Builds before the flag don't start with it, and an upgrade begins with them. */}}
            {{- if ne (int $gateway.preStopSeconds) 15 }}
            - --shutdown-delay={{ $gateway.preStopSeconds }}s
            {{- end }}
            # 10 s for the body of the request that comes last, and at least as long as any request.
            - --drain-timeout={{ max 25 (add $gateway.preStopSeconds 10) }}s
            - --grace-period={{ $gracePeriod }}s
            - "--gateway-bind={{ .Values.bindAddress }}"
            - "--journal-bind={{ .Values.bindAddress }}"
            - --journal-total-bytes={{ include "zen-fabric.journalMiB" . }}MiB
            {{- with include "zen-fabric.historySize" . }}
            - --history-bytes={{ include "zen-fabric.toMiB" . }}MiB
            {{- end }}
            {{- if $gateway.deliverToOwnServices }}
            - --deliver-to-own-services
            - --cluster-domain={{ .Values.clusterDomain }}
            {{- end }}
            {{- if $hasStore }}
            {{- include "zen-fabric.storeArgs" . | nindent 12 }}
            {{- end }}
            {{- if and $hasRing $gateway.ring.gatewaysPerEndpoint }}
            - --ring-gateways-per-endpoint={{ int $gateway.ring.gatewaysPerEndpoint }}
            {{- end }}
            {{- with .Values.clusterName }}
            - --cluster-name={{ . }}
            {{- end }}
            {{- with (.Values.ui).url }}
            - {{ printf "--ui-url=%s" . | quote }}
            {{- end }}
            {{- with $gateway.purgeWithin }}
            - --journal-purge-within={{ . }}
            {{- end }}
            {{- with include "zen-fabric.letterAgeFlag" . }}
            - {{ . }}
            {{- end }}
            {{- with include "zen-fabric.removedHistoryFlag" . }}
            - {{ . }}
            {{- end }}
            {{- if include "zen-fabric.readsSecretsByName" . }}
            - --secrets-by-name
            {{- end }}
            - {{ include "zen-fabric.url" . | printf "--public-url=%s" | quote }}
            {{- if kindIs "slice" $gateway.hookHosts }}
            - {{ printf "--hook-hosts=%s" (join "," $gateway.hookHosts) | quote }}
            {{- end }}
            {{- if $gateway.tls.secretName }}
            - --tls-cert=/etc/zen-fabric/tls/tls.crt
            - --tls-key=/etc/zen-fabric/tls/tls.key
            {{- else }}
            - --allow-plain-http
            {{- end }}
            {{- if $caName }}
            - --fetch-ca=/etc/zen-fabric/trusted-ca/ca.crt
            {{- end }}
            {{- with $gateway.tenants.requestsPerSecond }}
            - --tenant-requests-per-second={{ int . }}
            {{- end }}
            {{- with $gateway.tenants.burst }}
            - --tenant-burst={{ int . }}
            {{- end }}
            {{- with $gateway.tenants.replayWindow }}
            - --tenant-replay-window={{ . }}
            {{- end }}
            {{- with $gateway.trustedProxies }}
            - --trusted-proxies={{ join "," . }}
            {{- end }}
            {{- with $gateway.allowedBrokers }}
            - {{ printf "--allowed-brokers=%s" (join "," .) | quote }}
            {{- end }}
            {{- if .Values.regions.all }}
            - --regions=/etc/zen-fabric/regions/regions.yaml
            - "--region-bind={{ .Values.bindAddress }}"
            # The container that makes certificates has 8085.
            - --region-port=8086
            {{- end }}
            {{- if include "zen-fabric.hasTeams" . }}
            - "--teams-bind={{ .Values.bindAddress }}"
            - --teams-port={{ include "zen-fabric.teamsPort" . }}
            {{- end }}
            {{- with include "zen-fabric.extraArgs" (list . "gateway" $gateway.extraArgs) }}
            {{- . | nindent 12 }}
            {{- end }}
          {{- if or $hasRing $gateway.extraEnv }}
          env:
            {{- if $hasRing }}
            # Sets --ring.
            - { name: ZEN_RING, value: {{ include "zen-fabric.gatewayAddresses" (list . 8088) | quote }} }
            {{- if not (contains `"name":"NODE_NAME"` (toJson $gateway.extraEnv)) }}
            # Second copies go to other nodes first.
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            {{- end }}
            {{- end }}
            {{- with $gateway.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          {{- with $gateway.store.credentialsSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: hooks, containerPort: 8080 }
            - { name: admin, containerPort: 8081 }
            - { name: journal, containerPort: 8084 }
            {{- if .Values.regions.all }}
            - { name: regions, containerPort: 8086 }
            {{- end }}
            {{- if include "zen-fabric.hasTeams" . }}
            - { name: teams, containerPort: {{ include "zen-fabric.teamsPort" . }} }
            {{- end }}
            {{- if $hasRing }}
            - { name: ring, containerPort: 8088 }
            {{- end }}
          {{- include "zen-fabric.probes" . | nindent 10 }}
          securityContext: {{- include "zen-fabric.containerSecurity" . | nindent 12 }}
          resources: {{- toYaml $resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/zen-fabric }
            - { name: peer, mountPath: /etc/zen-fabric/peer, readOnly: true }
            {{- if $gateway.tls.secretName }}
            - { name: tls, mountPath: /etc/zen-fabric/tls, readOnly: true }
            {{- end }}
            {{- if .Values.regions.all }}
            - { name: regions, mountPath: /etc/zen-fabric/regions, readOnly: true }
            {{- end }}
            {{- if $caName }}
            - { name: trusted-ca, mountPath: /etc/zen-fabric/trusted-ca, readOnly: true }
            {{- end }}
            {{- if $hasStore }}
            - { name: store-key, mountPath: /etc/zen-fabric/store-key, readOnly: true }
            {{- end }}
            {{- with $gateway.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if not $hasClaims }}
        # No sizeLimit: the gateway couldn't see it, and would be evicted while it downloads the journals of others.
        - { name: data, emptyDir: {} }
        {{- end }}
        {{- include "zen-fabric.peerVolumes" (list . "gateway") | nindent 8 }}
        {{- with $gateway.tls.secretName }}
        - name: tls
          secret: { secretName: {{ . }} }
        {{- end }}
        {{- if .Values.regions.all }}
        - name: regions
          configMap: { name: {{ $full }}-regions }
        {{- end }}
        {{- if $caName }}
        - name: trusted-ca
          {{- if $ca.secretName }}
          secret:
            secretName: {{ quote $caName }}
          {{- else }}
          configMap:
            name: {{ quote $caName }}
          {{- end }}
            items: [{ key: {{ $ca.key | quote }}, path: ca.crt }]
        {{- end }}
        {{- if $hasStore }}
        - name: store-key
          secret:
            secretName: {{ quote $gateway.store.keySecret }}
            items: [{ key: keys, path: keys }]
        {{- end }}
        {{- with include "zen-fabric.extraVolumes" (list . "gateway") }}
        {{- . | nindent 8 }}
        {{- end }}
