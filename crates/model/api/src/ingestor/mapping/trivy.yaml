# Choose severities with a filter. A finding that `explode` leaves out counts as fixed.
explode: body.report.vulnerabilities
normalize:
  category: { value: security }
  severity: { expression: item.severity }
  eventType: { value: vulnerability_found }
  detectedAt: { expression: "body.report.?updateTimestamp" }
  resource:
    # The report's labels name the workload; long names are in an annotation. Generated names identify no finding:
    # a ReplicaSet whose name ends in a pod-template-hash stands for its Deployment. Pods and Jobs without a built-in
    # owner, such as those of CI, stand for their image.
    kind:
      expression: >-
        [body.metadata].map(meta, {
          'kind': meta.?labels[?'trivy-operator.resource.kind'].orValue('Workload'),
          'name': meta.?labels[?'trivy-operator.resource.name'].or(meta.?annotations[?'trivy-operator.resource.name']).orValue(meta.name),
          'image': body.?report.?artifact.?repository.orValue('')
        }).map(it,
          it.kind in ['Pod', 'Job'] && it.image != '' ? 'Image'
          : it.kind == 'ReplicaSet' && it.name.matches('-[4-9bcdf]{5,10}$') ? 'Deployment'
          : it.kind)[0]
    namespace: { expression: body.metadata.namespace }
    name:
      expression: >-
        [body.metadata].map(meta, {
          'kind': meta.?labels[?'trivy-operator.resource.kind'].orValue('Workload'),
          'name': meta.?labels[?'trivy-operator.resource.name'].or(meta.?annotations[?'trivy-operator.resource.name']).orValue(meta.name),
          'image': body.?report.?artifact.?repository.orValue('')
        }).map(it,
          it.kind in ['Pod', 'Job'] && it.image != '' ? it.image
          : it.kind == 'ReplicaSet' && it.name.matches('-[4-9bcdf]{5,10}$') ? it.name.substring(0, it.name.lastIndexOf('-'))
          : it.name)[0]
  details:
    id: { expression: item.vulnerabilityID }
    summary: &summary { expression: "item.vulnerabilityID + ' in ' + item.resource + optional.ofNonZeroValue(item.?title.orValue('')).optMap(text, ': ' + text).orValue('')" }
    title: *summary
    package: { expression: item.resource }
    installedVersion: { expression: "item.?installedVersion" }
    fixedVersion: { expression: "item.?fixedVersion" }
    score: { expression: "item.?score" }
    url: { expression: "item.?primaryLink" }
    # A finding outlives rollouts, so it has no tag of an image. The target is a file, or for a system package a text
    # with the tag, such as "shop:1.2 (debian 12.5)".
    target: { expression: "item.?target.orValue('').matches('^$|[)]$') ? optional.none() : item.?target" }
    image: { expression: "body.?report.?artifact.?repository" }
    container:
      expression: >-
        body.metadata.?labels.optFlatMap(labels,
          labels[?'trivy-operator.resource.kind'].orValue('') in ['Pod', 'Job'] ? optional.none() : labels[?'trivy-operator.container.name'])
dedup:
  fields: [resource, details.container, details.id, details.package, details.target]
  # A report has examined one container of one workload. That of a Pod or Job proves nothing about the image's other users.
  scope: >-
    [body.metadata].map(meta, {
      'kind': meta.?labels[?'trivy-operator.resource.kind'].orValue('Workload'),
      'name': meta.?labels[?'trivy-operator.resource.name'].or(meta.?annotations[?'trivy-operator.resource.name']).orValue(meta.name),
      'container': meta.?labels[?'trivy-operator.container.name'].orValue('')
    }).map(it, it.kind in ['Pod', 'Job'] ? optional.none() : optional.of(
      body.metadata.namespace + '/'
      + (it.kind == 'ReplicaSet' && it.name.matches('-[4-9bcdf]{5,10}$')
        ? 'Deployment/' + it.name.substring(0, it.name.lastIndexOf('-'))
        : it.kind + '/' + it.name)
      + '/' + it.container))[0]
  updateOn: [severity, details.installedVersion, details.fixedVersion, details.image]
