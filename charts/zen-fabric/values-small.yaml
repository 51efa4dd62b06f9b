# For a first try and for small clusters, such as those at the edge: one gateway and one core. All Pods together request
# 85m of CPU and 144 MiB of memory.
#
#   helm upgrade --install … --values charts/zen-fabric/values-small.yaml
#
# While the gateway restarts, senders get no answer and have to deliver again. While the core restarts, accepted events
# wait. If the gateway's volume is lost, so are the events that wait on it.
gateway:
  persistence:
    onlyCopy: true
    size: 1Gi
  resources:
    requests: { cpu: 40m, memory: 64Mi }
core:
  replicas: 1
  resources:
    requests: { cpu: 40m, memory: 64Mi }
