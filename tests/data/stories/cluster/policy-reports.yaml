- about: a warning counts, and a pass doesn't
  body:
    metadata: { name: r, namespace: shop }
    scope: { kind: Pod, name: web }
    results: [{ policy: limits, result: warn }, { policy: labels, result: pass }]
  makes: [{ severity: low, details: { policy: limits, result: warn } }]
- about: a Deployment's Pod fails
  body: &pod
    metadata: { name: r, namespace: shop }
    scope: { kind: Pod, name: api-7d4b9c6f5-x2k9p }
    results: [{ policy: limits, rule: memory, result: fail, message: rule memory failed at path /spec/containers/0/ }]
  makes: [{ resource: { kind: Workload, name: api }, details: { id: limits/memory } }]
- about: so does the Pod of the next rollout
  body: { <<: *pod, scope: { kind: Pod, name: api-6c7f8d9b54-q7wzt } }
  makes: []
- about: a higher severity only updates the finding
  body: { <<: *pod, results: [{ policy: limits, rule: memory, result: fail, severity: high, message: rule memory failed at path /spec/containers/0/ }] }
  makes: []
- about: the Deployment fails the generated rule
  body: &owner
    <<: *pod
    scope: { kind: Deployment, name: api }
    results: [{ policy: limits, rule: autogen-memory, result: fail, message: rule autogen-memory failed at path /spec/template/spec/containers/0/ }]
  makes: []
- about: a Service of the same name is another object
  body: { <<: *pod, scope: { kind: Service, name: api } }
  makes: [{ resource: { kind: Service, name: api } }]
- about: the old ReplicaSet of a fixed Deployment still fails
  body: { <<: *owner, scope: { kind: ReplicaSet, name: fixed-7d4b9c6f5 } }
  makes: []
- about: another tool reports only on ReplicaSets
  body: { <<: *pod, scope: { kind: ReplicaSet, name: cart-7d4b9c6f5 }, results: [{ source: Trivy, policy: CVE-2026-1, result: fail }] }
  makes: [{ resource: { kind: Workload, name: cart } }]
- about: OpenReports may name that tool once for all results
  body: { <<: *pod, source: Trivy, scope: { kind: ReplicaSet, name: cart-7d4b9c6f5 }, results: [{ policy: CVE-2026-2, result: fail }] }
  makes: [{ details: { engine: Trivy } }]
- about: a CronJob fails
  body:
    <<: *pod
    scope: { kind: CronJob, name: backup-2 }
    results:
      - { policy: limits, rule: autogen-cronjob-memory, result: fail,
          message: rule autogen-cronjob-memory failed at path /spec/jobTemplate/spec/template/spec/containers/0/ }
  makes: [{ resource: { kind: CronJob, name: backup-2 }, details: { id: limits/memory } }]
- about: so does its Job
  body: { <<: *owner, scope: { kind: Job, name: backup-2-29984100 } }
  makes: []
- about: and the Job's Pod
  body: { <<: *pod, scope: { kind: Pod, name: backup-2-29984100-x2k9p } }
  makes: []
- about: and the next run
  body: { <<: *owner, scope: { kind: Job, name: backup-2-29984105 } }
  makes: []
- about: and a Pod with an index
  body: { <<: *pod, scope: { kind: Pod, name: backup-2-29984105-0-q7wzt } }
  makes: []
- about: a StatefulSet fails
  body: { <<: *owner, scope: { kind: StatefulSet, name: db-0-eu } }
  makes: [{ resource: { kind: StatefulSet, name: db-0-eu } }]
- about: so does its Pod
  body: { <<: *pod, scope: { kind: Pod, name: db-0-eu-0 } }
  makes: []
- about: a DaemonSet's Pod fails
  body: { <<: *pod, scope: { kind: Pod, name: agent-x2k9p } }
  makes: [{ resource: { kind: Workload, name: agent } }]
- about: so does the DaemonSet
  body: { <<: *owner, scope: { kind: DaemonSet, name: agent } }
  makes: []
- about: a Job with a generated name fails
  body: { <<: *owner, scope: { kind: Job, name: migrate-x2k9p } }
  makes: [{ resource: { kind: Workload, name: migrate } }]
- about: so does the Pod of the next one
  body: { <<: *pod, scope: { kind: Pod, name: migrate-q7wzt-m4n8r } }
  makes: []
- about: a workflow's Pod fails
  body: { <<: *pod, scope: { kind: Pod, name: build-x2k9p-test-1234567890 } }
  makes: [{ resource: { kind: Workload, name: build } }]
- about: a runner's Pod fails
  body: { <<: *pod, scope: { kind: Pod, name: runner-project-22-concurrent-0-u7yoe3ka } }
  makes: [{ resource: { kind: Workload, name: runner-project-22-concurrent } }]
- about: a long name was cut in the hash
  body: { <<: *pod, scope: { kind: Pod, name: metrics-of-the-shop-and-of-its-many-other-services-7d4b9c6x2k9p } }
  makes: [{ resource: { kind: Workload, name: metrics-of-the-shop-and-of-its-many-other-services } }]
- about: a word in a Deployment's name only looks random
  body: { <<: *pod, scope: { kind: Pod, name: api-https-7d4b9c6f5-x2k9p } }
  makes: [{ resource: { kind: Workload, name: api-https } }]
- about: a Pod breaks a Pod Security Standard
  body: { <<: *pod, scope: { kind: Pod, name: backup-2-29984100-x2k9p }, results: [{ policy: pss, result: fail, message: "spec.hostPID is forbidden" }] }
  makes: [{ details: { id: pss } }]
- about: its CronJob does so at another field
  body:
    <<: *pod
    scope: { kind: CronJob, name: backup-2 }
    results: [{ policy: pss, result: fail, message: "spec.jobTemplate.spec.template.spec.hostPID is forbidden" }]
  makes: []
- about: a message names the Pod
  body: { <<: *pod, scope: { kind: Pod, name: agent-x2k9p }, results: [{ policy: team, result: fail, message: agent-x2k9p has no team }] }
  makes: [{ details: { id: team } }]
- about: and another the next Pod
  body: { <<: *pod, scope: { kind: Pod, name: agent-q7wzt }, results: [{ policy: team, result: fail, message: agent-q7wzt has no team }] }
  makes: []
