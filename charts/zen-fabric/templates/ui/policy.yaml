{{- if include "zen-fabric.hasUi" . }}
# Whatever roles its groups have, the hosted console writes only sessions below erase, `spec.approval` of remediations
# and `spec.enabled` of Destinations.
#
# The console serves nothing without this policy. Its name doesn't depend on the release.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: zen-fabric-ui
  labels: {{- include "zen-fabric.labels" (list . "ui") | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: ["*"]
        apiVersions: ["*"]
        operations: ["*"]
        resources: ["*/*"]
  matchConditions:
    - name: console
      expression: "request.userInfo.username == 'zen-fabric:ui'"
  variables:
    - name: call
      expression: >-
        request.operation + ' ' + request.resource.?group.orValue('') + '/' + request.resource.resource
        + (request.?subResource.orValue('') == '' ? '' : '/' + request.subResource)
    - name: isReview
      expression: >-
        variables.call in [
        'CREATE authentication.k8s.io/selfsubjectreviews', 'CREATE authorization.k8s.io/selfsubjectaccessreviews']
    - name: isTeamsPort
      expression: >-
        variables.call == 'CONNECT /pods/proxy' && request.namespace == '{{ .Release.Namespace }}'
        && request.name.matches('^https:{{ include "zen-fabric.fullname" . }}-gateway-[0-9]+:{{ include "zen-fabric.teamsPort" . }}$')
    - name: isSession
      expression: >-
        variables.call == 'CREATE zen.watcher.io/eventsessions' && object.spec.level in ['events', 'payloads', 'resend']
    # The one field of `spec` that this call may change; empty if there is none.
    - name: field
      expression: >-
        {'UPDATE zen.watcher.io/zenagentremediations': 'approval', 'UPDATE zen.watcher.io/destinations': 'enabled'}
        [?variables.call].orValue('')
  validations:
    - expression: "size(request.userInfo.?extra[?'zen.watcher.io/person'].orValue([])) == 1"
      reason: Forbidden
      message: the console must name one person
    - expression: "variables.isReview || variables.isTeamsPort || variables.isSession || variables.field != ''"
      reason: Forbidden
      message: the console only opens sessions below erase, asks gateways for events, decides remediations, and suspends Destinations
    - expression: >-
        variables.field == ''
        || object.spec.all(k, k == variables.field || k in oldObject.spec && object.spec[k] == oldObject.spec[k])
        && oldObject.spec.all(k, k == variables.field || k in object.spec)
        && ['labels', 'annotations', 'finalizers', 'ownerReferences'].all(k, dyn(object.metadata)[?k] == dyn(oldObject.metadata)[?k])
      reason: Forbidden
      messageExpression: "'the console changes only spec.' + variables.field"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: zen-fabric-ui
  labels: {{- include "zen-fabric.labels" (list . "ui") | nindent 4 }}
spec:
  policyName: zen-fabric-ui
  validationActions: [Deny]
{{- end }}
