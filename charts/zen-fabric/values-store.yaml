# Adds to values-ha.yaml: journals in object storage, so that any gateway can be lost with its volume, and gateways that
# follow the load. docs/store.md says how to make the bucket and the Secret with the key.
#
#   helm upgrade --install … -f charts/zen-fabric/values-ha.yaml -f charts/zen-fabric/values-store.yaml -f my.yaml
#
# my.yaml needs gateway.store.url, credentials for the bucket, and a rule in networkPolicy.gatewayEgress that leads there.
gateway:
  replicas: 3
  store:
    keySecret: zen-store-key
  autoscaling:
    enabled: true
    minReplicas: 3
    maxReplicas: 6
  resources:
    # A gateway is added when the others use 70 % of this CPU.
    requests: { cpu: 500m }
    # With room for the journals of maxReplicas gateways: the last one that is left serves them all.
    limits: { memory: 4Gi }
core:
  resources:
    # With room to read the local and the stored journal of maxReplicas gateways.
    limits: { memory: 2Gi }
