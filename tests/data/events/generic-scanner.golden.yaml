- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen-sample: scanner
    zen.io/alert-id: f5cbxmse4b550hh40vjk
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: acme
  name: scanner-f5cbxmse4b550hh40vjk
  spec:
    category: security
    count: 1
    details:
      finding:
        apiVersion: networking.k8s.io/v1
        kind: Ingress
        message: TLS_RSA_WITH_3DES_EDE_CBC_SHA is offered
        name: checkout
        namespace: shop
        rule: "TLS: weak cipher"
        severity: High
      id: "TLS: weak cipher"
      message: TLS_RSA_WITH_3DES_EDE_CBC_SHA is offered
      scan: 2026-11-23-0007
      summary: TLS_RSA_WITH_3DES_EDE_CBC_SHA is offered
    detectedAt: "2026-11-23T09:00:00Z"
    eventType: finding_tls_weak_cipher
    lifecycle:
      id: f5cbxmse4b550hh40vjk
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      name: checkout
      namespace: shop
    severity: high
    source: acme
    ttlSecondsAfterCreation: 172800
- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen-sample: scanner
    zen.io/alert-id: 3n6g7yy12kepeda0y4xd
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: acme
  name: scanner-3n6g7yy12kepeda0y4xd
  spec:
    category: infrastructure
    count: 1
    details:
      finding:
        category: infrastructure
        kind: Node
        message: sshd answers on 0.0.0.0:22
        name: worker-3
        rule: Open port 22
      id: Open port 22
      message: sshd answers on 0.0.0.0:22
      scan: 2026-11-23-0007
      summary: sshd answers on 0.0.0.0:22
    detectedAt: "2026-11-23T09:00:00Z"
    eventType: finding_open_port_22
    lifecycle:
      id: 3n6g7yy12kepeda0y4xd
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Node
      name: worker-3
    severity: medium
    source: acme
    ttlSecondsAfterCreation: 172800
