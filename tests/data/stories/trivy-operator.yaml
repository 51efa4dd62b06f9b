- about: a failed check says what it has found
  body:
    metadata: { name: pod-web }
    report: { checks: [{ checkID: KSV001, severity: HIGH, success: false, title: Can gain privileges, messages: [Container web allows it] }] }
  makes: [{ details: { messages: [Container web allows it] } }]
- about: a scan finds a vulnerability
  body: &scan
    metadata: &meta { name: r, namespace: shop, labels: { trivy-operator.resource.kind: ReplicaSet, trivy-operator.resource.name: api-7d4b9c6f5 } }
    report: { vulnerabilities: [&found { vulnerabilityID: CVE-2026-1, resource: zlib, severity: HIGH, fixedVersion: "", target: "api:1 (debian 12)" }] }
  makes: [{ resource: { kind: Deployment, name: api }, details: { id: CVE-2026-1 } }]
- about: a rollout keeps it
  body:
    metadata: { <<: *meta, labels: { trivy-operator.resource.kind: ReplicaSet, trivy-operator.resource.name: api-6c7f8d9b54 } }
    report: { vulnerabilities: [{ <<: *found, target: "api:2 (debian 12)" }] }
  makes: []
- about: a higher severity and a first fix only update it
  body: { <<: *scan, report: { vulnerabilities: [{ <<: *found, severity: CRITICAL }, { <<: *found, fixedVersion: 1.3.2 }] } }
  makes: []
- about: so do a package update and another repository
  body: { <<: *scan, report: { artifact: { repository: mirror/api }, vulnerabilities: [{ <<: *found, installedVersion: 1.3.1 }] } }
  makes: []
- about: another package and another container are news, and a low severity isn't
  body:
    metadata: { <<: *meta, labels: { trivy-operator.resource.kind: ReplicaSet, trivy-operator.resource.name: api-7d4b9c6f5, trivy-operator.container.name: proxy } }
    report: { vulnerabilities: [*found, { <<: *found, resource: minizip }, { <<: *found, resource: tar, severity: LOW }, { <<: *found, resource: sed, severity: UNKNOWN }] }
  makes: [{ details: { container: proxy, package: zlib } }, { details: { container: proxy, package: minizip } }]
- about: a ReplicaSet without a Deployment keeps its name
  body: { <<: *scan, metadata: { <<: *meta, labels: { trivy-operator.resource.kind: ReplicaSet, trivy-operator.resource.name: api-backend } } }
  makes: [{ resource: { kind: ReplicaSet, name: api-backend } }]
- about: a finding has no tag, which a rollout would make false
  body:
    metadata: { <<: *meta, labels: { trivy-operator.resource.kind: StatefulSet, trivy-operator.resource.name: db, trivy-operator.container.name: main } }
    report: { artifact: { repository: shop/db, tag: "1" }, vulnerabilities: [*found, { <<: *found, target: usr/bin/db }] }
  makes: [{ details: { image: shop/db, container: main, target: null } }, { details: { target: usr/bin/db } }]
- about: a Pod of CI stands for its image
  body: &ci
    metadata: { <<: *meta, labels: { trivy-operator.resource.kind: Pod, trivy-operator.resource.name: runner-u7yoe3ka, trivy-operator.container.name: build } }
    report: { artifact: { repository: ci/build, tag: "1" }, vulnerabilities: [*found] }
  makes: [{ resource: { kind: Image, name: ci/build }, details: { container: null } }]
- about: so does a Job, whatever its container is called
  body:
    metadata: { <<: *meta, labels: { trivy-operator.resource.kind: Job, trivy-operator.resource.name: test-x2k9p, trivy-operator.container.name: step-1 } }
    report: { artifact: { repository: ci/build, tag: "2" }, vulnerabilities: [*found] }
  makes: []
- about: another image is news
  body: { <<: *ci, report: { artifact: { repository: ci/lint }, vulnerabilities: [*found] } }
  makes: [{ resource: { kind: Image, name: ci/lint } }]
- about: a failed check has no image, so the Pod's name is cut
  body: &check
    metadata: { <<: *meta, labels: { trivy-operator.resource.kind: Pod, trivy-operator.resource.name: build-x2k9p-test } }
    report: { checks: [{ checkID: KSV001, severity: HIGH, success: false }] }
  makes: [{ resource: { kind: Workload, name: build } }]
- about: the next Pod fails it too
  body: { <<: *check, metadata: { <<: *meta, labels: { trivy-operator.resource.kind: Pod, trivy-operator.resource.name: build-q7wzt-test } } }
  makes: []
