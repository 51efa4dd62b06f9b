# Argo CD: one Application for each region. Fill in the address of your repository, twice.
# Argo CD lacks the chart's checks: if your regions already run without network policies, first read
# "Limits" in README.md.
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: zen-fabric
  namespace: argocd
spec:
  goTemplate: true
  goTemplateOptions: [missingkey=error]
  # A region whose line is lost keeps running. Without this its gateways and cores would be deleted.
  syncPolicy: { preserveResourcesOnDeletion: true }
  generators:
    - git:
        repoURL: https://git.example.com/platform/zen-fabric.git
        revision: main
        files:
          - path: deploy/regions/eu.yaml
          - path: deploy/regions/us.yaml
  template:
    metadata:
      name: zen-fabric-{{ .region }}
      labels: { wave: "{{ .global.wave }}" }
    spec:
      project: default
      source:
        repoURL: https://git.example.com/platform/zen-fabric.git
        targetRevision: main
        path: charts/zen-fabric
        helm:
          releaseName: zen-fabric
          valueFiles:
            - ../../deploy/regions/fleet.yaml
            - ../../deploy/regions/{{ .region }}.yaml
          # Argo CD can't look how many cores there are.
          parameters: [{ name: core.autoscaling.initialReplicas, value: "3" }]
      destination: { name: "{{ .global.context }}", namespace: zen-system }
      # The autoscalers change the numbers of cores and gateways.
      ignoreDifferences:
        - { group: apps, kind: Deployment, name: zen-fabric-core, jsonPointers: [/spec/replicas] }
        - { group: apps, kind: StatefulSet, name: zen-fabric-gateway, jsonPointers: [/spec/replicas] }
      syncPolicy:
        automated: { prune: true }
        syncOptions: [CreateNamespace=true, ServerSideApply=true, RespectIgnoreDifferences=true]
