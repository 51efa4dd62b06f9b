apiVersion: v2
name: zen-fabric
description: Verifies and stores webhooks, and hands them to a service, Kafka, NATS or Observations.
type: application
version: 0.8.0
appVersion: 0.8.0
# The CRDs select Observations by fields, which older API servers ignore.
kubeVersion: ">=1.31.0-0"
dependencies:
  - name: zen-fabric-crds
    version: 0.8.0
    condition: crds.enabled
