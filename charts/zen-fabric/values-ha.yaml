# For production: a ring of two gateways, cores that follow the load, monitoring, network policies.
#
#   helm upgrade --install … -f charts/zen-fabric/values-ha.yaml \
#     --set 'networkPolicy.apiServer={10.96.0.1/32,10.0.0.0/24}'
#
# networkPolicy.apiServer is required; without it, Helm's error says how to find the addresses.
gateway:
  defaultReplicas: 2
  ring: { enabled: true }
  secretsByName: true
  resources:
    # A Pod that uses more than it requests is evicted first when its node runs out of memory.
    requests: { memory: 512Mi }
    # With room for regions, a history and the port for teams: docs/sizing.md#memory-budgets has what each adds.
    limits: { memory: 3Gi }
core:
  podAnnotations:
    # A core keeps nothing in its emptyDir, which would keep cluster-autoscaler from removing its node.
    cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
  autoscaling:
    enabled: true
  resources:
    # A core is added when the others use 70 % of it.
    requests: { cpu: 250m }
priorityClass:
  create: true
  value: 1000000
networkPolicy:
  enabled: true
  # Gateways reach only DNS and the API server, so NO DESTINATION CAN SEND until you name its receiver here. This opens
  # public addresses, such as Slack's, and one service in the cluster:
  # gatewayEgress:
  #   - to: [{ ipBlock: { cidr: 0.0.0.0/0, except: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16] } }]
  #     ports: [{ protocol: TCP, port: 443 }]
  #   - to: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: billing } } }]
  #     ports: [{ protocol: TCP, port: 8080 }]
tests:
  forward: true
monitoring:
  # Where the cluster has the Prometheus operator. Give `podMonitor` and `rules` the labels that your Prometheus selects by.
  podMonitor: { enabled: auto }
  rules: { enabled: auto }
  dashboard: { enabled: auto }
