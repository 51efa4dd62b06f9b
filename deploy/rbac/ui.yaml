# Made from charts/zen-fabric/templates/ui/rbac.yaml by `make charts`; do not edit.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zen-fabric-ui
  namespace: zen-system
---
# The console does everything for a person as one user, with some of these groups.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-ui
rules:
  - apiGroups: [""]
    resources: [users]
    resourceNames: ["zen-fabric:ui"]
    verbs: [impersonate]
  # Never leave this list empty: that allows every group, also system:masters.
  - apiGroups: [""]
    resources: [groups]
    resourceNames:
      - "zen-fabric:ui:oncall"
    verbs: [impersonate]
  - apiGroups: [authentication.k8s.io]
    resources: [userextras/zen.watcher.io/person]
    verbs: [impersonate]
  # Teams may not list namespaces, so the console finds the candidates.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list]
  # It serves nothing without the policy that narrows its writes.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
    resourceNames: [zen-fabric-ui]
    verbs: [get]
---
# The next two are for RoleBindings in a team's namespace, and only for the console's groups: for other subjects, no
# policy narrows `patch`. The console names them, so their names don't depend on the release.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-ui-approve
rules:
  - apiGroups: [zen.watcher.io]
    resources: [zenagentremediations]
    verbs: [get, list, patch, approve]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-ui-suspend
rules:
  - apiGroups: [zen.watcher.io]
    resources: [destinations]
    verbs: [get, list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zen-fabric-ui
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zen-fabric-ui
subjects:
  - kind: ServiceAccount
    name: zen-fabric-ui
    namespace: zen-system
---
# The way to the gateways' port for teams. It shows nothing without a session.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zen-fabric-ui-teams
  namespace: zen-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zen-fabric-teams
subjects:
  - kind: Group
    name: "zen-fabric:ui:oncall"
    apiGroup: rbac.authorization.k8s.io
