apiVersion: v1
kind: Service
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
  type: ClusterIP
  selector:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: gateway
  ports:
    - { name: hooks, port: 80, targetPort: hooks }
---
# Cores read the journals of all gateways, and of one that is ending as well: without that, the events
# that it still has would wait until it is back.
apiVersion: v1
kind: Service
metadata:
  name: zen-fabric-journal
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: gateway
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: gateway
  ports:
    - { name: journal, port: 8084, targetPort: journal }
