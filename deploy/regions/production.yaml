# What docs/production.md puts into my.yaml, for all regions. The image and the way in for senders are in fleet.yaml.
# That is a cloud's load balancer, which ignores core.markLostGateways. Set that only for a region with an Ingress.
gateway:
  historyBytes: 2Gi
  deliverToOwnServices: true
teams:
  enabled: true
  # All who may look up their own events.
  subjects: [{ kind: Group, name: developers }]
networkPolicy:
  # Helm refuses these files for a region that runs without them, until its file in stores/ sets this to true.
  receiversListed: false
