- about: the owner is no CronJob
  body:
    metadata: { name: train, namespace: demo, uid: u, ownerReferences: [{ kind: JobSet, name: set }] }
    spec: { template: { spec: { containers: [{ image: train }] } } }
    status: { conditions: [{ type: FailureTarget, status: "True" }, { type: Failed, status: "True" }] }
  makes: [{ eventType: job_failed, details: { cronJob: null } }]
