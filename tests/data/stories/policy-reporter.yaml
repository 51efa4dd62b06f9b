- about: a CronJob fails
  body: &cron
    source: kyverno
    status: fail
    policy: limits
    rule: autogen-cronjob-memory
    message: rule autogen-cronjob-memory failed at path /spec/jobTemplate/spec/template/spec/containers/0/
    resource: { apiVersion: batch/v1, kind: CronJob, namespace: shop, name: backup }
  makes: [{ resource: { apiVersion: batch/v1, kind: CronJob, name: backup }, details: { id: limits/memory } }]
- about: so does its Job
  body: &job
    <<: *cron
    rule: autogen-memory
    message: rule autogen-memory failed at path /spec/template/spec/containers/0/
    resource: { apiVersion: batch/v1, kind: Job, namespace: shop, name: backup-29984100 }
  makes: []
- about: and the Job's Pod
  body: &pod
    <<: *cron
    rule: memory
    message: rule memory failed at path /spec/containers/0/
    resource: { apiVersion: v1, kind: Pod, namespace: shop, name: backup-29984100-x2k9p }
  makes: []
- about: a higher severity only updates the finding
  body: { <<: *pod, severity: high }
  makes: []
- about: a Service of the same name is another object
  body: { <<: *pod, resource: { apiVersion: v1, kind: Service, namespace: shop, name: backup } }
  makes: [{ resource: { kind: Service, name: backup } }]
- about: so is a Pod in another namespace
  body: { <<: *pod, resource: { apiVersion: v1, kind: Pod, namespace: billing, name: backup-29984100-x2k9p } }
  makes: [{ resource: { apiVersion: null, kind: Workload, namespace: billing, name: backup } }]
- about: the old ReplicaSet of a fixed Deployment still fails
  body: &old { <<: *job, resource: { apiVersion: apps/v1, kind: ReplicaSet, namespace: shop, name: api-7d4b9c6f5 } }
  makes: []
- about: another tool reports only on ReplicaSets
  body: { <<: *old, source: Trivy }
  makes: [{ resource: { kind: Workload, name: api } }]
