# `helm test` runs it, and so does `make check` in deploy/regions: its exit code says whether the fleet is
# healthy, and its log why not.
apiVersion: v1
kind: Pod
metadata:
  name: zen-fabric-check
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: check
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  serviceAccountName: zen-fabric-check
  enableServiceLinks: false
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: check
      image: zen-fabric:0.8.0
      imagePullPolicy: IfNotPresent
      args:
        - check
        - --fleet=zen-fabric
        - --namespace=zen-system
        # Gateways find each other by DNS, which after an installation may deny their name for 30 s.
        - --timeout=1m
      env:
        # One team's broken object must not stop a rollout.
        - { name: ZEN_FABRIC_ONLY_FLEET, value: "true" }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 256Mi }
