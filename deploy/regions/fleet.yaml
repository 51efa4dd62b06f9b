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
  tls: { secretName: hooks-tls }
  # A cloud's load balancer ignores core.markLostGateways. Set that only for a region with an Ingress.
  service: { type: LoadBalancer }
  # docs/store.md has the values for each cloud.
  store:
    endpoint: https://s3.example.com
    keySecret: zen-store-key
    credentialsSecret: zen-store-login
  autoscaling: { enabled: true }
  historyBytes: 2Gi
  deliverToOwnServices: true
core:
  autoscaling: { enabled: true }
priorityClass: { create: true }
teams:
  enabled: true
  # All who may look up their own events.
  subjects: [{ kind: Group, name: developers }]
tests:
  forward: true
networkPolicy:
  # Helm refuses to put network policies on a region that runs without them, until its own file sets this to true.
  receiversListed: false
regions:
  # BEGIN of what `make handover` writes: where each region is reached, and by which certificate it is known.
  all: {}
  # END of what `make handover` writes.
