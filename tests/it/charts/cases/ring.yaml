clusterDomain: example.internal
gateway:
  ring: { enabled: true }
  extraEnv: [{ name: TZ, value: UTC }]
