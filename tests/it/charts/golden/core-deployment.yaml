apiVersion: apps/v1
kind: Deployment
metadata:
  name: zen-fabric-core
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: core
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
spec:
  replicas: 3
  # The new core is there before an old one goes: each bucket moves once, and not to a Pod that goes next.
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      app.kubernetes.io/name: zen-fabric
      app.kubernetes.io/instance: zen-fabric
      app.kubernetes.io/component: core
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zen-fabric
        app.kubernetes.io/instance: zen-fabric
        app.kubernetes.io/component: core
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
    spec:
      serviceAccountName: zen-fabric-core
      # Variables of Services would be read as settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: zen-fabric
              app.kubernetes.io/instance: zen-fabric
              app.kubernetes.io/component: core
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: zen-fabric
              app.kubernetes.io/instance: zen-fabric
              app.kubernetes.io/component: core
      # Longer than --grace-period, within which the process ends by itself. Nobody connects to a core
      # through a balancer, so it begins to end at once.
      terminationGracePeriodSeconds: 45
      initContainers:
        - name: certify
          image: zen-fabric:0.8.0
          imagePullPolicy: IfNotPresent
          restartPolicy: Always
          args:
            - certify
            - peer
            - --ca=/etc/zen-fabric/ca
            - --out=/etc/zen-fabric/peer
            - --fleet=zen-fabric
            - --role=core
            - --pod-name=$(POD_NAME)
            - --watch
            - "--admin-bind=0.0.0.0"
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 5m, memory: 16Mi }
            limits: { memory: 64Mi }
          volumeMounts:
            - { name: peer-ca, mountPath: /etc/zen-fabric/ca, readOnly: true }
            - { name: peer, mountPath: /etc/zen-fabric/peer }
      containers:
        - name: core
          image: zen-fabric:0.8.0
          imagePullPolicy: IfNotPresent
          args:
            - core
            - --data-dir=/var/lib/zen-fabric
            - --fleet=zen-fabric
            - --namespace=zen-system
            - --region=local
            - "--admin-bind=0.0.0.0"
            - --peer-ca=/etc/zen-fabric/peer/ca.crt
            - --peer-cert=/etc/zen-fabric/peer/tls.crt
            - --peer-key=/etc/zen-fabric/peer/tls.key
            - --log-format=json
            - "--log-filter=info"
            - --grace-period=40s
            - --pod-name=$(POD_NAME)
            - --pod-uid=$(POD_UID)
            - --zone=$(ZONE)
            - "--peer-bind=0.0.0.0"
            - --peer-address=$(POD_IP):8083
            - --gateways=zen-fabric-journal:8084,zen-fabric-journal.zen-system.svc.cluster.local.:8084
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
          ports:
            - { name: admin, containerPort: 8081 }
            - { name: peers, containerPort: 8083 }
          # A minute without an answer: a restart costs more than a slow moment.
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 96Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/zen-fabric }
            - { name: peer, mountPath: /etc/zen-fabric/peer, readOnly: true }
      volumes:
        # A core keeps nothing that its successor needs.
        - name: data
          emptyDir: { sizeLimit: 64Mi }
        - name: peer-ca
          secret: { secretName: zen-fabric-peer-ca }
        - name: peer
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
