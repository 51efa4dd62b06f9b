{{- $name := printf "%s-core" (include "zen-fabric.fullname" .) }}
{{- $core := .Values.core }}
{{- $many := contains ":" .Values.bindAddress }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "zen-fabric.labels" (list . "core") | nindent 4 }}
spec:
  {{- $scale := $core.autoscaling }}
  {{- /* Where something else chooses the number it stays as it is: without one, all cores but one would end. */}}
  {{- $there := lookup "apps/v1" "Deployment" .Release.Namespace $name }}
  {{- /* Nothing is ever found where no cluster can be asked; this role is in each. */}}
  {{- $asked := lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" "cluster-admin" }}
  {{- if not (or $scale.enabled (kindIs "invalid" $core.replicas)) }}
  replicas: {{ $core.replicas }}
  {{- else if $there }}
  replicas: {{ $there.spec.replicas }}
  {{- else if and $scale.enabled (or $asked $scale.initialReplicas) }}
  replicas: {{ $scale.initialReplicas | default $scale.minReplicas }}
  {{- end }}
  # The new core is there before an old one goes: each bucket moves once, and not to a Pod that goes next.
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: {{- include "zen-fabric.selector" (list . "core") | nindent 6 }}
  template:
    metadata: {{- include "zen-fabric.podMetadata" (list . "core" "core") | nindent 6 }}
    spec:
      {{- include "zen-fabric.pod" (list . "core") | nindent 6 }}
      # Longer than --grace-period, within which the process ends by itself. Nobody connects to a core
      # through a balancer, so it begins to end at once.
      terminationGracePeriodSeconds: {{ add $core.gracePeriodSeconds 5 }}
      {{- with include "zen-fabric.peerSidecar" (list . "core") }}
      {{- . | nindent 6 }}
      {{- end }}
      containers:
        - name: core
          image: {{ include "zen-fabric.image" (list . "core") }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - core
            {{- include "zen-fabric.args" . | nindent 12 }}
            - --grace-period={{ $core.gracePeriodSeconds }}s
            - --pod-name=$(POD_NAME)
            - --pod-uid=$(POD_UID)
            - --zone=$(ZONE)
            - "--peer-bind={{ .Values.bindAddress }}"
            - --peer-address={{ ternary "[$(POD_IP)]" "$(POD_IP)" $many }}:8083
            {{- if .Values.observations.max }}
            - --max-observations={{ int64 .Values.observations.max }}
            {{- end }}
            - --gateways={{ include "zen-fabric.gatewayAddresses" (list . 8084) }}
            {{- if $core.markLostGateways }}
            - --mark-lost-gateways={{ include "zen-fabric.markablePods" . }}
            {{- end }}
            {{- with include "zen-fabric.extraArgs" (list . "core" $core.extraArgs) }}
            {{- . | nindent 12 }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_UID
              valueFrom: { fieldRef: { fieldPath: metadata.uid } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            # Kubernetes copies this label from the node since 1.35; without it the value is empty, which
            # means no zone.
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- with $core.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: admin, containerPort: 8081 }
            - { name: peers, containerPort: 8083 }
          {{- include "zen-fabric.probes" . | nindent 10 }}
          securityContext: {{- include "zen-fabric.containerSecurity" . | nindent 12 }}
          resources: {{- include "zen-fabric.resources" (list . "core") | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/zen-fabric }
            - { name: peer, mountPath: /etc/zen-fabric/peer, readOnly: true }
            {{- with $core.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        # A core keeps nothing that its successor needs.
        - name: data
          emptyDir: { sizeLimit: 64Mi }
        {{- include "zen-fabric.peerVolumes" (list . "core") | nindent 8 }}
        {{- with include "zen-fabric.extraVolumes" (list . "core") }}
        {{- . | nindent 8 }}
        {{- end }}
