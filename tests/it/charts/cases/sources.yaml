# Teams follow objects, those of their own namespace or of the whole cluster, and logs.
sources:
  - { namespace: team-a, resources: [configmaps, events] }
  - { namespace: team-a, resources: [pods, pods/log] }
  - { namespace: security, group: aquasecurity.github.io, resources: [vulnerabilityreports], allNamespaces: true, workloads: true }
