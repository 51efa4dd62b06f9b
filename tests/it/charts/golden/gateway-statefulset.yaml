apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zen-fabric-gateway
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: gateway
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
spec:
  replicas: 1
  serviceName: zen-fabric-journal
  # They don't wait for each other when they start; updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: zen-fabric
      app.kubernetes.io/instance: zen-fabric
      app.kubernetes.io/component: gateway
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
        resources: { requests: { storage: 10Gi } }
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zen-fabric
        app.kubernetes.io/instance: zen-fabric
        app.kubernetes.io/component: gateway
    spec:
      serviceAccountName: zen-fabric-gateway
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
              app.kubernetes.io/component: gateway
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: zen-fabric
              app.kubernetes.io/instance: zen-fabric
              app.kubernetes.io/component: gateway
      # Longer than --grace-period, within which the process ends by itself. There is no preStop hook: the
      # process waits for balancers itself, and tells clients meanwhile to close their connections.
      terminationGracePeriodSeconds: 60
      containers:
        - name: gateway
          image: zen-fabric:0.8.0
          imagePullPolicy: IfNotPresent
          args:
            - gateway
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
            # 10 s for the body of the request that comes last, and at least as long as any request.
            - --drain-timeout=25s
            - --grace-period=55s
            - "--gateway-bind=0.0.0.0"
            - "--journal-bind=0.0.0.0"
            - --journal-total-bytes=8533MiB
            - --journal-letter-age=3650d
            - --keep-removed-history
            - "--public-url=http://zen-fabric-gateway.zen-system.svc"
            - --allow-plain-http
          ports:
            - { name: hooks, containerPort: 8080 }
            - { name: admin, containerPort: 8081 }
            - { name: journal, containerPort: 8084 }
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
              memory: 2Gi
            requests:
              cpu: 50m
              memory: 128Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/zen-fabric }
            - { name: peer, mountPath: /etc/zen-fabric/peer, readOnly: true }
      volumes:
        - name: peer
          secret: { secretName: zen-fabric-peer-gateway }
