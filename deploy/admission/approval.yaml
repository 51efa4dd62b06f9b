# Made from charts/zen-fabric/templates/core/approval.yaml by `make charts`; do not edit.
# Who has the verb `approve` on zenagentremediations approves, in their own name, and writes rules that need no approval.
# Only cores say which rule and event made a remediation, and how far it is.
#
# A core carries nothing out without this policy, nor what was created before it was in force. Its name doesn't depend
# on the release.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: zen-fabric-approval
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [zen.watcher.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [zenagentremediations, zenagentremediations/status, remediationrules, remediationrules/status]
  variables:
    # The hosted console acts as one user, and names the logged-in person in an extra.
    - name: caller
      expression: >-
        request.userInfo.username == 'zen-fabric:ui'
        ? 'ui:' + request.userInfo.extra['zen.watcher.io/person'][0] : request.userInfo.username
    - name: isRule
      expression: "request.resource.resource == 'remediationrules'"
    - name: isCore
      expression: "request.userInfo.username == 'system:serviceaccount:zen-system:zen-fabric-core'"
    - name: before
      expression: "oldObject == null ? {} : oldObject.spec"
    - name: mayApprove
      expression: >-
        authorizer.group('zen.watcher.io').resource('zenagentremediations').namespace(object.metadata.namespace)
        .check('approve').allowed()
    - name: decides
      expression: "!variables.isRule && object.spec.?approval != variables.before.?approval"
    - name: isAutomatic
      expression: >-
        variables.isRule && object.spec != variables.before
        && (object.spec.?approval.orValue('') == 'Automatic' || variables.before.?approval.orValue('') == 'Automatic')
  validations:
    - expression: "!(variables.decides || variables.isAutomatic) || variables.mayApprove"
      reason: Forbidden
      messageExpression: "variables.caller + ' lacks the verb approve on zenagentremediations in the namespace ' + object.metadata.namespace"
    - expression: "!variables.decides || !has(object.spec.approval) || object.spec.approval.by == variables.caller"
      reason: Forbidden
      messageExpression: "'spec.approval.by must be ' + variables.caller"
    - expression: >-
        variables.isRule || variables.isCore
        || (object.spec.?rule == variables.before.?rule && object.spec.?event == variables.before.?event)
      reason: Forbidden
      message: "only a core says which rule and event made a remediation"
    - expression: "request.?subResource.orValue('') != 'status' || variables.isCore"
      reason: Forbidden
      message: "only a core writes this status"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: zen-fabric-approval
spec:
  policyName: zen-fabric-approval
  validationActions: [Deny]
