{{- if include "zen-fabric.hasTeams" . }}
# Gateways believe the user and the level in an EventSession, because this policy has checked them.
#
# They accept no session without this policy, nor one that was created before it was in force. Its name doesn't depend
# on the release.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: zen-fabric-sessions
  labels: {{- include "zen-fabric.labels" (list . "teams") | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [zen.watcher.io]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [eventsessions]
  variables:
    {{- include "zen-fabric.callerVariable" . | nindent 4 }}
  validations:
    # A finalizer would keep a deleted session, and its namespace, for ever.
    - expression: "!has(object.metadata.finalizers) || size(object.metadata.finalizers) == 0"
      reason: Forbidden
      message: a session may have no finalizers
    - expression: object.spec.user == variables.caller
      reason: Forbidden
      messageExpression: "'spec.user must be ' + variables.caller"
    - expression: >-
        object.spec.level == 'events' || authorizer.group('zen.watcher.io').resource('ingestors')
        .subresource('payloads').namespace(request.namespace).check('use').allowed()
      reason: Forbidden
      messageExpression: "variables.caller + ' may not use ingestors/payloads in the namespace ' + request.namespace"
    - expression: >-
        object.spec.level in ['events', 'payloads'] || authorizer.group('zen.watcher.io').resource('ingestors')
        .subresource(object.spec.level).namespace(request.namespace).check('use').allowed()
      reason: Forbidden
      messageExpression: "variables.caller + ' may not use ingestors/' + object.spec.level + ' in the namespace ' + request.namespace"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: zen-fabric-sessions
  labels: {{- include "zen-fabric.labels" (list . "teams") | nindent 4 }}
spec:
  policyName: zen-fabric-sessions
  validationActions: [Deny]
{{- end }}
