- about: only the plugin k8smeta names the Pod
  body: &alert
    rule: A rule
    priority: Warning
    time: "2026-11-23T10:00:00Z"
    hostname: node-1
    source: syscall
    output: "10:00:00.1: Warning Something happened | user=root"
    output_fields: { k8s.pod.name: null, k8s.ns.name: <NA>, k8smeta.pod.name: web-0, k8smeta.ns.name: shop, proc.pid: 7 }
  makes: [{ resource: { kind: Pod, namespace: shop, name: web-0 }, details: { summary: Something happened } }]
- about: the audit log names an object
  body: &audit
    <<: *alert
    source: k8s_audit
    output_fields: { ka.user.name: ci, ka.target.resource: secrets, ka.target.namespace: shop, ka.target.name: db }
  makes: [{ resource: { kind: Secret, namespace: shop, name: db }, details: { user: ci } }]
- about: the same a second later is counted
  body: { <<: *audit, output: "10:00:01.1: Warning Something happened | user=root" }
  makes: []
- about: a new Pod has its name only in the response
  body: { <<: *audit, output_fields: { ka.target.resource: pods, ka.target.namespace: shop, ka.target.name: <NA>, ka.resp.name: web-1 } }
  makes: [{ resource: { kind: Pod, namespace: shop, name: web-1 } }]
- about: a request without an object
  body: { <<: *audit, output_fields: { ka.user.name: "system:anonymous", ka.verb: list } }
  makes: [{ resource: { kind: User, name: "system:anonymous" } }]
- about: CloudTrail
  body: { <<: *alert, source: aws_cloudtrail, output_fields: { ct.user: deployer, ct.region: eu-west-1 } }
  makes: [{ resource: { kind: User, name: deployer } }]
- about: an unknown plugin
  body: { <<: *alert, source: journal, output_fields: {} }
  makes: [{ resource: { kind: EventSource, name: journal } }]
- about: Falco's own alert, without fields
  body: { <<: *alert, source: internal, output_fields: null }
  makes: [{ resource: { kind: Node, name: node-1 } }]
- about: Falco's next report, with another number, is counted
  body: { <<: *alert, source: internal, output: "10:00:30.1: Warning 5037 system calls dropped", output_fields: { n_drops: "5037" } }
  makes: []
- about: a plugin's alert with another text is news
  body: { <<: *audit, output: "10:00:02.1: Warning Something happened | user=ci" }
  makes: [{ resource: { kind: Secret, name: db } }]
- about: a container whose Pod is unknown isn't its Node
  body: { <<: *alert, output_fields: { container.id: 7e57c0a1b2c3, k8s.pod.name: null } }
  makes: [{ resource: { kind: Container, name: 7e57c0a1b2c3 }, details: { host: node-1 } }]
- about: a process of the host is
  body: { <<: *alert, hostname: node-2, output_fields: { container.id: host } }
  makes: [{ resource: { kind: Node, name: node-2 } }]
- about: the rule and the priority are enough
  body: { rule: Another rule, priority: Critical }
  makes: [{ severity: critical, details: { summary: Another rule } }]
