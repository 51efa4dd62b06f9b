- dedup: "Fingerprint { window_end: Millis(1795492981605) }"
  labels:
    zen.io/alert: 8xs8z9pavtr7ps8q0yxm
    zen.io/alert-id: 8xs8z9pavtr7ps8q0yxm
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: certificates
  name: certificates-ezj7y11hr78r1j9rfv5y
  spec:
    category: operations
    count: 1
    details:
      attempts: 1
      expires: "2026-12-20T08:00:00Z"
      id: letsencrypt
      message: "The certificate request has failed to complete and will be retried: Failed to wait for order resource \"shop-tls-2-1\" to become ready: order is in \"invalid\" state"
      names: shop.example.com, www.shop.example.com
      summary: "The certificate request has failed to complete and will be retried: Failed to wait for order resource \"shop-tls-2-1\" to become ready: order is in \"invalid\" state"
    detectedAt: "2026-11-23T09:57:00Z"
    ended: false
    eventType: certificate_not_issued
    resource:
      kind: Certificate
      name: shop-tls
      namespace: shop
    severity: medium
    source: certificates
    ttlSecondsAfterCreation: 2592000
