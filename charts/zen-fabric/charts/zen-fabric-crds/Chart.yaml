apiVersion: v2
name: zen-fabric-crds
description: The definitions of Zen Fabric's kinds. They stay when the release is uninstalled, and users' objects with them.
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.31.0-0"
