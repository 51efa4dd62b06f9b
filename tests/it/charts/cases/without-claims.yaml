gateway:
  persistence: { enabled: false, onlyCopy: false }
  store: { url: "s3://acme-webhooks/prod-eu", keySecret: zen-store-key, mode: require }
# The way to the store, for a set of cases with network policies.
networkPolicy:
  gatewayEgress: [{ ports: [{ protocol: TCP, port: 443 }] }]
