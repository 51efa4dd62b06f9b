# A platform with policies for labels, a mesh, a CA of its own, and further files.
commonLabels: { cost-center: "4711", team: all }
podLabels: { team: platform, sidecar.istio.io/inject: "true" }
podAnnotations: { example.com/owner: "a: {{ b }}" }
jobs:
  podLabels: { sidecar.istio.io/inject: "false" }
  podAnnotations: { linkerd.io/inject: disabled }
gateway:
  podLabels: { team: edge }
  trustedCa: { configMapName: company-ca, key: bundle.pem }
  service: { type: LoadBalancer, loadBalancerSourceRanges: [192.0.2.0/24] }
  extraVolumes: [{ name: clients, secret: { secretName: clients } }]
  extraVolumeMounts: [{ name: clients, mountPath: /etc/clients, readOnly: true }]
core:
  extraVolumes: [{ name: roots, configMap: { name: company-ca } }]
  extraVolumeMounts: [{ name: roots, mountPath: /etc/company }]
