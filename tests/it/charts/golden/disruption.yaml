# A budget for a single Pod would block every drain. Pods that aren't Ready may always be evicted, or a
# broken one blocks them, too.
apiVersion: policy/v1
kind: PodDisruptionBudget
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
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: zen-fabric
      app.kubernetes.io/instance: zen-fabric
      app.kubernetes.io/component: core
