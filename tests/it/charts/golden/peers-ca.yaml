# Before the first Pod starts, this Job makes the CA that its certificate comes from. It keeps a CA that is
# there already, so it may run at each upgrade. It also issues the certificate that gateways share.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zen-fabric-certify
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-5"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zen-fabric-certify
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-5"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
rules:
  # The right to create can't be bound to a name.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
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
  name: zen-fabric-certify
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-5"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zen-fabric-certify
subjects:
  - kind: ServiceAccount
    name: zen-fabric-certify
    namespace: zen-system
---
apiVersion: batch/v1
kind: Job
metadata:
  name: zen-fabric-certify
  namespace: zen-system
  labels:
    app.kubernetes.io/name: zen-fabric
    app.kubernetes.io/instance: zen-fabric
    app.kubernetes.io/component: certify
    app.kubernetes.io/version: "0.8.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: zen-fabric-0.8.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 6
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zen-fabric
        app.kubernetes.io/instance: zen-fabric
        app.kubernetes.io/component: certify
    spec:
      serviceAccountName: zen-fabric-certify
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
