# Values of the chart that are the same in every region. What differs is in the region's own file.
fleet: zen-fabric
# Begins titles in chats and the keys of incidents. Regions share it, so that any of them can resolve an incident.
# Give every other fleet, such as that of staging, another name: fleets with one name resolve each other's incidents.
clusterName: production
# The registry that all clusters pull from. In the archive of a release, this is the release's.
image:
  repository: images.example.com/zen-fabric
gateway:
  # The one URL for senders: DNS leads it to any region.
  publicUrl: https://hooks.example.com
  replicas: 2
  tls: { secretName: hooks-tls }
  service: { type: LoadBalancer }
core:
  autoscaling: { enabled: true }
tests:
  forward: true
monitoring:
  podMonitor: { enabled: true }
  rules: { enabled: true }
