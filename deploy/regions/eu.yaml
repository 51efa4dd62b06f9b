# Values of the chart for this region. The chart ignores what is under `global`: the Makefile and Argo CD
# read it.
global:
  # Its wave: a new version comes to wave 1 first.
  wave: 1
  # The cluster, as a context of your kubeconfig and as a cluster of Argo CD.
  context: eu
  # Where gateways of other regions reach this one, and how much of the work is its own where the `placement`
  # of Ingestors names no regions.
  address: eu.regions.example.com:8085
  weight: 100
region: eu
gateway:
  image: { tag: "0.8.0" } # gateway
  store: { url: "s3://acme-webhooks/prod-eu" }
  # The stores from which `zen-fabric recover` can move events here.
  externalStores: { us: "s3://acme-webhooks/prod-us" }
core:
  image: { tag: "0.8.0" } # core
networkPolicy:
  # The Service `kubernetes`, and the control plane's subnets.
  apiServer: [10.96.0.1/32, 10.0.0.0/24]
