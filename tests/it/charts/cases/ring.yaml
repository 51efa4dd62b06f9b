clusterDomain: example.internal
gateway:
  ring: { enabled: true, gatewaysPerEndpoint: 3 }
  extraEnv: [{ name: TZ, value: UTC }]
