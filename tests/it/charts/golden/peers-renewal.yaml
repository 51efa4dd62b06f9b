apiVersion: v1
kind: ServiceAccount
metadata:
  name: zen-fabric-renew
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zen-fabric-renew
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [zen-fabric-peer-ca]
    verbs: [get]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [zen-fabric-peer-gateway]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zen-fabric-renew
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zen-fabric-renew
subjects:
  - kind: ServiceAccount
    name: zen-fabric-renew
    namespace: zen-system
---
# Renews the gateways' certificate, which is valid for 30 days. It can't create a Secret, so it never makes another CA.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: zen-fabric-renew
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
spec:
  schedule: "17 9 * * *"
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      template:
        metadata:
          labels:
            app.kubernetes.io/name: zen-fabric
            app.kubernetes.io/instance: zen-fabric
            app.kubernetes.io/component: certify
        spec:
          serviceAccountName: zen-fabric-renew
          enableServiceLinks: false
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: certify
              image: zen-fabric:0.8.0
              imagePullPolicy: IfNotPresent
              args:
                - certify
                - ca
                - --secret=zen-fabric-peer-ca
                - --gateway-secret=zen-fabric-peer-gateway
                - --namespace=zen-system
                - --fleet=zen-fabric
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              resources:
                requests: { cpu: 10m, memory: 32Mi }
                limits: { memory: 128Mi }
