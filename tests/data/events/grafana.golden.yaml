- dedup: "Fingerprint { window_end: Millis(1795498060573) }"
  labels:
    zen.io/alert-id: q1yn9x0472a82amt9h75
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: grafana
  name: grafana-f8g4b932s5rkp42xp1bf
  spec:
    category: operations
    count: 1
    details:
      alertname: Checkout is slow
      fingerprint: 79b3a29d96153aa9
      folder: Shop
      generatorURL: https://grafana.example.com/alerting/grafana/cf1h3r0p9zke8a/view
      id: Checkout is slow
      labels:
        alertname: Checkout is slow
        grafana_folder: Shop
        namespace: shop
        pod: checkout-6d4f9c7b5-l8x2p
        severity: critical
      runbook: https://wiki.example.com/checkout
      silenceURL: >-
        https://grafana.example.com/alerting/silence/new?alertmanager=grafana&matcher=__alert_rule_uid__%3Dcf1h3r0p9zke8a&matcher=namespace%3Dshop&matcher=pod%3Dcheckout-6d4f9c7b5-l8x2p&matcher=severity%3Dcritical
      startsAt: "2026-11-23T09:00:00Z"
      summary: "Checkout is slow: Half of all checkouts take longer than 2 s"
      values:
        A: 2.31
        C: 1
    detectedAt: "2026-11-23T09:00:00Z"
    ended: false
    eventType: grafana_alert_firing
    resource:
      kind: Pod
      name: checkout-6d4f9c7b5-l8x2p
      namespace: shop
    severity: critical
    source: grafana
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795464252071) }"
  labels:
    zen.io/alert-id: ejqf8n5nvgm8tzcy9rm9
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: grafana
  name: grafana-a2a5212kk7jdtcxj76xy
  spec:
    category: operations
    count: 1
    details:
      alertname: Disk is nearly full
      dashboardURL: >-
        https://grafana.example.com/d/node-exporter?from=1795420800000&orgId=1&to=1795426200000
      fingerprint: d7e3616f35127127
      folder: Shop
      generatorURL: https://grafana.example.com/alerting/grafana/df1h3r0p9zke8b/view?orgId=1
      id: Disk is nearly full
      labels:
        alertname: Disk is nearly full
        grafana_folder: Shop
        instance: db-1:9100
        severity: warning
      panelURL: >-
        https://grafana.example.com/d/node-exporter?from=1795420800000&orgId=1&to=1795426200000&viewPanel=7
      silenceURL: >-
        https://grafana.example.com/alerting/silence/new?alertmanager=grafana&matcher=__alert_rule_uid__%3Ddf1h3r0p9zke8b&matcher=instance%3Ddb-1%3A9100&matcher=severity%3Dwarning&orgId=1
      startsAt: "2026-11-23T09:00:00Z"
      summary: "Disk is nearly full: db-1 has less than 10 % left"
      values:
        A: 0.12
        C: 0
    detectedAt: "2026-11-23T09:30:00Z"
    ended: true
    eventType: grafana_alert_resolved
    resource:
      kind: Target
      name: db-1:9100
    severity: medium
    source: grafana
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795483793815) }"
  labels:
    zen.io/alert-id: ch8xemz8b8tyt0dkpgp2
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: grafana
  name: grafana-af7achgbvq8q64g32sc9
  spec:
    category: operations
    count: 1
    details:
      alertname: DatasourceNoData
      annotations:
        grafana_state_reason: NoData
      fingerprint: fcced9b575f82e2f
      folder: Shop
      generatorURL: https://grafana.example.com/alerting/grafana/ef1h3r0p9zke8c/view
      id: DatasourceNoData
      labels:
        alertname: DatasourceNoData
        datasource_uid: P8E80F9AEF21F6940
        grafana_folder: Shop
        ref_id: A
        rulename: Orders per minute
      silenceURL: >-
        https://grafana.example.com/alerting/silence/new?alertmanager=grafana&matcher=__alert_rule_uid__%3Def1h3r0p9zke8c&matcher=datasource_uid%3DP8E80F9AEF21F6940&matcher=ref_id%3DA&matcher=rulename%3DOrders+per+minute
      startsAt: "2026-11-23T09:00:00Z"
      summary: DatasourceNoData
    detectedAt: "2026-11-23T09:00:00Z"
    ended: false
    eventType: grafana_alert_firing
    resource:
      kind: AlertRule
      name: Orders per minute
    severity: medium
    source: grafana
    ttlSecondsAfterCreation: 604800
