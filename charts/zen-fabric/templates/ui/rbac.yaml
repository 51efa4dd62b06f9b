{{- if include "zen-fabric.hasUi" . }}
{{- $full := include "zen-fabric.fullname" . }}
{{- $labels := include "zen-fabric.labels" (list . "ui") }}
{{- $groups := include "zen-fabric.uiGroups" . | fromJsonArray }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $full }}-ui
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
---
# The console does everything for a person as one user, with some of these groups.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $full }}-ui
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [users]
    resourceNames: ["zen-fabric:ui"]
    verbs: [impersonate]
  # Never leave this list empty: that allows every group, also system:masters.
  - apiGroups: [""]
    resources: [groups]
    resourceNames:
      {{- range $groups }}
      - {{ quote . }}
      {{- end }}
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
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $full }}-ui
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $full }}-ui
subjects:
  - kind: ServiceAccount
    name: {{ $full }}-ui
    namespace: {{ .Release.Namespace }}
---
# The way to the gateways' port for teams. It shows nothing without a session.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $full }}-ui-teams
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $full }}-teams
subjects:
  {{- range $groups }}
  - kind: Group
    name: {{ quote . }}
    apiGroup: rbac.authorization.k8s.io
  {{- end }}
---
# The next two are for RoleBindings in a team's namespace, and only for the console's groups: for other subjects, no
# policy narrows `patch`. The console names them, so their names don't depend on the release.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-ui-approve
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [zen.watcher.io]
    resources: [zenagentremediations]
    verbs: [get, list, patch, approve]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zen-fabric-ui-suspend
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [zen.watcher.io]
    resources: [destinations]
    verbs: [get, list, patch]
{{- end }}
