# Kyverno writes a report for each object. Others name one or several objects in each result.
# Kubernetes keeps old ReplicaSets, so Kyverno goes on reporting them after a fix. Deployments and Pods have their own
# reports, so those of ReplicaSets are dropped. Other tools may report nothing else about a Deployment.
#
# `suffix` is the generated end of a name, without which the object stands for its workload. The first match counts:
# 1. A Deployment's hash, or a number such as a CronJob's time or a StatefulSet's ordinal. Random characters may follow.
# 2. The five random characters of `generateName`, where Kubernetes has cut a long name to make room for them.
# 3. Those five or a hexadecimal id anywhere, with all that follows, or a number and eight last characters.
# If your tools generate other names, add their patterns here and in `dedup.scope`.
explode: >-
  body.?results.orValue([])
    .filter(found, found.?result.orValue('') in ['fail', 'warn', 'error'])
    .map(found,
      body.?scope.optMap(one, [one]).or(found.?resources.optFlatMap(all, optional.ofNonZeroValue(all))).orValue([{}])
        .map(about, {
          'kind': about.?kind.orValue('PolicyReport'),
          'name': about.?name.orValue(body.metadata.name),
          'ns': about.?namespace.orValue(body.metadata.?namespace.orValue('')),
          'engine': [found.?source.orValue(''), body.?source.orValue('')].filter(name, name != '')[?0].orValue('')
        })
        .filter(it, !(it.kind == 'ReplicaSet' && it.engine.matches('(?i)^$|kyverno|AdmissionPolicy')))
        .map(it, {
          'found': found, 'kind': it.kind, 'name': it.name, 'ns': it.ns, 'engine': it.engine,
          'suffix': !(it.kind in ['Pod', 'Job', 'ReplicaSet']) ? '' : [
            it.name.find('-([4-9bcdf]{5,10}|[0-9]{8}(-[0-9]+)?|[0-9]{1,7})(-[b-df-hj-np-tv-xz24-9]{5})?$'),
            it.name.size() == 63 ? it.name.find('(-[0-9bcdf]{0,10})?[b-df-hj-np-tv-xz24-9]{5}$') : '',
            it.name.find('-([b-df-hj-np-tv-xz24-9]{5}|[0-9a-f]{7,}|[0-9]+-[a-z0-9]{8}$)(-.*)?$')
          ].filter(end, end != '')[?0].orValue('')
        }))
    .flatten()
normalize:
  category: { value: compliance }
  severity: { expression: "item.found.?severity.or({'warn': 'low'}[?item.found.result])", default: medium }
  eventType: { value: policy_violation }
  resource:
    kind: { expression: "item.suffix != '' ? 'Workload' : item.kind" }
    namespace: { expression: item.ns }
    name: { expression: "item.name.substring(0, item.name.size() - item.suffix.size())" }
  details:
    id: { expression: "item.found.?policy.optMap(policy, policy + item.found.?rule.optMap(rule, '/' + rule.replace('autogen-cronjob-', '').replace('autogen-', '')).orValue(''))" }
    engine: { expression: "optional.ofNonZeroValue(item.engine)" }
    policy: { expression: item.found.policy }
    rule: { expression: "item.found.?rule" }
    result: { expression: "item.found.?result" }
    summary: &summary { expression: "item.found.?message.orValue(item.found.policy)" }
    message: *summary
dedup:
  fields:
    # A workload, its Jobs and its Pods are one. A Service of the same name is another.
    - "item.kind in ['Pod', 'Job', 'CronJob', 'ReplicaSet', 'Deployment', 'StatefulSet', 'DaemonSet'] ? 'Workload' : item.kind"
    - resource.namespace
    - resource.name
    - details.id
    - details.result
    # Kyverno words one failure differently for a Pod and for its owners.
    - >-
      item.found.?message.orValue('').replace('autogen-cronjob-', '').replace('autogen-', '')
      .replace('/spec/jobTemplate/', '/').replace('/spec/template/', '/')
      .replace('spec.jobTemplate.', '').replace('spec.template.', '')
      .replace(item.name, event.resource.name)
  # A report has examined its object, named as in `fields`, for the tool that manages it. A report about several objects
  # stands for itself. A ReplicaSet's proves nothing about its Deployment, since `explode` drops its results.
  scope: >-
    [body.?scope.orValue({})].map(about, {
      'kind': about.?kind.orValue('PolicyReport'),
      'name': about.?name.orValue(body.metadata.name),
      'ns': about.?namespace.orValue(body.metadata.?namespace.orValue(''))
    }).map(it, [
      body.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue(''),
      it.ns,
      it.kind in ['Pod', 'Job', 'CronJob', 'Deployment', 'StatefulSet', 'DaemonSet'] ? 'Workload' : it.kind,
      it.name.substring(0, it.name.size() - (!(it.kind in ['Pod', 'Job', 'ReplicaSet']) ? '' : [
        it.name.find('-([4-9bcdf]{5,10}|[0-9]{8}(-[0-9]+)?|[0-9]{1,7})(-[b-df-hj-np-tv-xz24-9]{5})?$'),
        it.name.size() == 63 ? it.name.find('(-[0-9bcdf]{0,10})?[b-df-hj-np-tv-xz24-9]{5}$') : '',
        it.name.find('-([b-df-hj-np-tv-xz24-9]{5}|[0-9a-f]{7,}|[0-9]+-[a-z0-9]{8}$)(-.*)?$')
      ].filter(end, end != '')[?0].orValue('')).size())
    ].join('/'))[0]
  updateOn: [severity]
