# An S3-compatible server, and a fixed number of gateways.
gateway:
  persistence: { onlyCopy: false }
  replicas: 2
  store:
    url: s3://webhooks/prod
    endpoint: http://s3.storage.svc:8333
    keySecret: zen-store-key
    credentialsSecret: zen-store-login
    mode: require
    interval: 200ms
    format: 3
    compression: false
