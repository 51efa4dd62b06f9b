# The least for production: a bucket, and the API server's addresses.
gateway:
  persistence: { onlyCopy: false }
  store: { url: "s3://acme-webhooks/prod-eu", keySecret: zen-store-key }
networkPolicy: { apiServer: [10.0.0.10/32] }
