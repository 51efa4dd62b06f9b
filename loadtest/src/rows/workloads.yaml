apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: zen-source-workloads }
rules:
  - { apiGroups: [apps], resources: [deployments], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: zen-source-workloads }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: zen-source-workloads }
subjects:
  - { kind: ServiceAccount, name: zen-source, namespace: load }
