- about: the text is in `message`, and the summary is empty
  body:
    alerts:
      - &alert
        status: firing
        labels: { alertname: BackupOld, severity: critical, instance: "db-1:9100" }
        annotations: { summary: "", message: 31 hours old, runbook: "https://example.com/r", dashboard_url: "https://example.com/d", owner: dba }
        startsAt: "2026-11-23T09:00:00Z"
        endsAt: "0001-01-01T00:00:00Z"
        fingerprint: "0000000000000001"
  makes:
    - ended: false
      details:
        summary: "BackupOld: 31 hours old"
        runbook: https://example.com/r
        dashboardURL: https://example.com/d
        annotations: { message: 31 hours old, owner: dba }
- about: it ends, and one without annotations begins
  body:
    alerts:
      - { <<: *alert, status: resolved, endsAt: "2026-11-23T10:00:00Z" }
      - { <<: *alert, annotations: {}, fingerprint: "0000000000000002" }
  makes:
    - { ended: true, severity: critical, details: { fingerprint: "0000000000000001" } }
    - { ended: false, details: { summary: BackupOld, annotations: null } }
- about: Prometheus has renamed the metric's own labels, and `namespace` and `pod` are the exporter's
  body:
    alerts:
      - <<: *alert
        labels: { alertname: IngressErrors, severity: critical, namespace: ingress-nginx, pod: controller-0, exported_namespace: shop }
        fingerprint: "00000000000000e1"
      - <<: *alert
        labels: { alertname: Crashes, severity: critical, namespace: monitoring, pod: kube-state-metrics-0, node: node-1, exported_namespace: shop, exported_pod: web-0 }
        fingerprint: "00000000000000e2"
      - <<: *alert
        labels: { alertname: Slow, severity: critical, namespace: shop, pod: web-1, exported_namespace: shop }
        fingerprint: "00000000000000e3"
  makes:
    - resource: { kind: Namespace, namespace: shop, name: shop }
    - resource: { kind: Pod, namespace: shop, name: web-0 }
    - resource: { kind: Pod, namespace: shop, name: web-1 }
