# For production without a store, on replicated volumes: a ring of two gateways, cores that follow the load, and network
# policies. With a store you need no such file (docs/production.md).
#
#   helm upgrade --install … -f charts/zen-fabric/values-ha.yaml --set gateway.persistence.onlyCopy=true \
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
core:
  autoscaling:
    enabled: true
  resources:
    # A core is added when the others use 70 % of it.
    requests: { cpu: 250m }
priorityClass:
  create: true
networkPolicy:
  # Gateways reach only DNS and the API server, so NO DESTINATION CAN SEND until you name its receiver in
  # gatewayEgress. `enabled: auto` in your own values opens public addresses on port 443, such as Slack's.
  enabled: true
tests:
  forward: true
