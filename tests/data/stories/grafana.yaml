- about: two alerts of one machine
  body:
    alerts:
      - &disk
        status: firing
        labels: { alertname: DiskFull, severity: critical, instance: "db-1:9100" }
        annotations: { summary: less than 3 % left }
        startsAt: "2026-11-23T09:00:00Z"
        endsAt: "0001-01-01T00:00:00Z"
        fingerprint: "000000000000000a"
        dashboardURL: https://grafana.example.com/d/disks
      - { <<: *disk, labels: { alertname: Behind, severity: critical, instance: "db-1:9100" }, annotations: { message: by an hour }, fingerprint: "000000000000000b", dashboardURL: "" }
  makes:
    - { ended: false, details: { fingerprint: "000000000000000a", dashboardURL: "https://grafana.example.com/d/disks" } }
    - { ended: false, details: { fingerprint: "000000000000000b", summary: "Behind: by an hour", dashboardURL: null } }
- about: one ends because its series is gone
  body:
    alerts: [{ <<: *disk, status: resolved, endsAt: "2026-11-23T10:00:00Z", annotations: { summary: less than 3 % left, grafana_state_reason: MissingSeries } }]
  makes: [{ ended: true, details: { fingerprint: "000000000000000a", summary: "DiskFull (MissingSeries): less than 3 % left" } }]
- about: a query fails
  body:
    alerts:
      - <<: *disk
        labels: { alertname: DatasourceError, rulename: DiskFull, severity: critical }
        annotations: { summary: "less than [no value] % left", Error: connection refused }
        fingerprint: "000000000000000c"
  makes: [{ resource: { kind: AlertRule, name: DiskFull }, details: { summary: "DatasourceError: connection refused" } }]
- about: Prometheus has renamed the metric's own labels, and `namespace` and `pod` are the exporter's
  body:
    alerts:
      - <<: *disk
        labels: { alertname: IngressErrors, severity: critical, namespace: ingress-nginx, pod: controller-0, exported_namespace: shop }
        fingerprint: "00000000000000e1"
      - <<: *disk
        labels: { alertname: Crashes, severity: critical, namespace: monitoring, pod: kube-state-metrics-0, node: node-1, exported_namespace: shop, exported_pod: web-0 }
        fingerprint: "00000000000000e2"
      - <<: *disk
        labels: { alertname: Slow, severity: critical, namespace: shop, pod: web-1, exported_namespace: shop }
        fingerprint: "00000000000000e3"
  makes:
    - resource: { kind: Namespace, namespace: shop, name: shop }
    - resource: { kind: Pod, namespace: shop, name: web-0 }
    - resource: { kind: Pod, namespace: shop, name: web-1 }
