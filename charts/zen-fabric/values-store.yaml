# Lets gateways with a store follow the load, and names the Secret with the store's key. Your own values need
# gateway.store.url. You can also write these values there, as docs/production.md does.
gateway:
  replicas: 3
  store:
    keySecret: zen-store-key
  autoscaling:
    enabled: true
