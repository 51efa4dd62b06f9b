# Flux: apply this in the cluster of one region, with its own file under `valuesFiles`. Fill in the address of your
# repository.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: zen-fabric
  namespace: flux-system
spec:
  interval: 1m
  url: https://git.example.com/platform/zen-fabric.git
  ref: { branch: main }
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: zen-fabric
  namespace: flux-system
spec:
  interval: 10m
  # Gateways restart one by one, and each waits for gateway.preStopSeconds.
  timeout: 30m
  releaseName: zen-fabric
  targetNamespace: zen-system
  install: { createNamespace: true }
  chart:
    spec:
      chart: ./charts/zen-fabric
      # A commit that changes values alone leaves the chart's version as it is.
      reconcileStrategy: Revision
      sourceRef: { kind: GitRepository, name: zen-fabric }
      valuesFiles:
        - ./charts/zen-fabric/values.yaml
        - ./deploy/regions/fleet.yaml
        - ./deploy/regions/eu.yaml
