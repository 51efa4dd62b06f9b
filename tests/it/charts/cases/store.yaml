# after values-ha.yaml values-store.yaml
gateway:
  persistence: { onlyCopy: false }
  store: { url: "s3://acme-webhooks/prod-eu", keySecret: zen-store-key }
  externalStores: { us: "s3://acme-ohio/prod-us?region=us-east-2" }
  serviceAccount:
    annotations: { eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/zen-fabric-store" }
networkPolicy:
  apiServer: [10.0.0.10/32]
  gatewayEgress:
    - ports: [{ protocol: TCP, port: 443 }]
