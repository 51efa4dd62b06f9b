# Made from charts/zen-fabric/templates/core/fence.yaml by `make charts`; do not edit.
# The fence at the API server: of the status of an Ingestor, a Destination or a remediation, `owner` is only ever
# changed by the pod that it then names, and a replica writes only a status that it owns. With the rule of the CRD (the
# epoch never falls) no write of a pod that has lost a bucket lands, whatever it leaves out: its patch
# without `owner` would keep the stored one, which is another's.
#
# Nobody else writes the status, because administrators follow what it says: a condition may hold YAML that
# grants a right. `zen-fabric abandon` alone may take entries out of `waiting`, and their events out of
# `backlog`, for those whose role lets them patch ingestors/status.
#
# Which pod writes is what its token says: service-account tokens are bound to their pod, and the API
# server puts the pod's name and UID beside the user's name.
#
# Its name doesn't depend on the release: a second one in the cluster, whose cores would write the same
# statuses, can't be installed.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: zen-fabric-fence
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [zen.watcher.io]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [ingestors/status, destinations/status, zenagentremediations/status, remediationrules/status]
  variables:
    - name: before
      expression: "has(oldObject.status) && has(oldObject.status.owner) ? [oldObject.status.owner] : []"
    - name: after
      expression: "has(object.status) && has(object.status.owner) ? [object.status.owner] : []"
    - name: pod
      expression: >-
        has(request.userInfo.extra) && 'authentication.kubernetes.io/pod-name' in request.userInfo.extra
        ? request.userInfo.extra['authentication.kubernetes.io/pod-name'] : []
    - name: uid
      expression: >-
        has(request.userInfo.extra) && 'authentication.kubernetes.io/pod-uid' in request.userInfo.extra
        ? request.userInfo.extra['authentication.kubernetes.io/pod-uid'] : []
    - name: isOwner
      expression: >-
        variables.after.size() == 1 && variables.pod.size() == 1 && variables.uid.size() == 1
        && variables.after[0].holder.split('#')[0] == variables.pod[0]
        && variables.after[0].podUID == variables.uid[0]
    - name: isReplica
      expression: "request.userInfo.username == 'system:serviceaccount:zen-system:zen-fabric-core'"
    # Every field of the status but `waiting` and `backlog`.
    - name: isTheRestAsBefore
      expression: >-
        object.?status.?conditions == oldObject.?status.?conditions
        && object.?status.?counters == oldObject.?status.?counters
        && object.?status.?endpoint == oldObject.?status.?endpoint
        && object.?status.?lastEventTime == oldObject.?status.?lastEventTime
        && object.?status.?observedGeneration == oldObject.?status.?observedGeneration
        && object.?status.?owner == oldObject.?status.?owner
        && object.?status.?refusedRequests == oldObject.?status.?refusedRequests
        && object.?status.?truncated == oldObject.?status.?truncated
        && object.?status.?destinations == oldObject.?status.?destinations
        && object.?status.?forwarded == oldObject.?status.?forwarded
        && object.?status.?deadLettered == oldObject.?status.?deadLettered
        && object.?status.?unhandledDeadLetters == oldObject.?status.?unhandledDeadLetters
        && object.?status.?evictedDeadLetters == oldObject.?status.?evictedDeadLetters
        && object.?status.?lost == oldObject.?status.?lost
        && object.?status.?journals == oldObject.?status.?journals
        && object.?status.?incidents == oldObject.?status.?incidents
        && object.?status.?handshakes == oldObject.?status.?handshakes
        && object.?status.?droppedRepeats == oldObject.?status.?droppedRepeats
        && object.?status.?unscanned == oldObject.?status.?unscanned
        && object.?status.?history == oldObject.?status.?history
        && object.?status.?registration == oldObject.?status.?registration
        && object.?status.?source == oldObject.?status.?source
    - name: givesUp
      expression: >-
        request.resource.resource == 'ingestors'
        && variables.isTheRestAsBefore
        && object.?status.?backlog.orValue(0) <= oldObject.?status.?backlog.orValue(0)
        && object.?status.?waiting.orValue([]).all(entry, entry in oldObject.?status.?waiting.orValue([]))
  validations:
    - expression: "variables.isOwner || variables.after == variables.before"
      reason: Forbidden
      message: "status.owner names another pod than the one that writes: only a core itself becomes the owner"
    - expression: "variables.isOwner || !variables.isReplica"
      reason: Forbidden
      message: "the core that writes is not status.owner: another has taken the object over, or it has not claimed it"
    - expression: "variables.isReplica || variables.givesUp"
      reason: Forbidden
      message: "only the service account zen-system/zen-fabric-core writes this status"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: zen-fabric-fence
spec:
  policyName: zen-fabric-fence
  validationActions: [Deny]
