# The flags and variables that 0.7.0, commit 18b1d36e, shows in the help of each command that the chart runs.
certify ca: [
  --context, --fleet, --gateway-secret, --kubeconfig, --namespace, --out, --secret, ZEN_FABRIC_CONTEXT,
  ZEN_FABRIC_KUBECONFIG, ZEN_FABRIC_NAMESPACE,
  ]
certify peer: [
  --admin-bind, --admin-port, --ca, --fleet, --out, --pod-name, --role, --watch,
  ]
check: [
  --certificates, --context, --fleet, --forward, --kubeconfig, --metrics-url, --namespace, --only-fleet, --output,
  --timeout, ZEN_FABRIC_CONTEXT, ZEN_FABRIC_FLEET, ZEN_FABRIC_FORWARD, ZEN_FABRIC_KUBECONFIG, ZEN_FABRIC_NAMESPACE,
  ZEN_FABRIC_ONLY_FLEET,
  ]
core: [
  --admin-bind, --admin-port, --context, --core-dumps, --data-dir, --fleet, --gateways, --grace-period, --hide-names,
  --kubeconfig, --log-filter, --log-format, --mark-lost-gateways, --max-observations, --namespace, --otlp-endpoint,
  --otlp-sample-ratio, --peer-address, --peer-bind, --peer-ca, --peer-cert, --peer-key, --peer-port, --pod-name,
  --pod-uid, --ready-file, --region, --status-writes-per-second, --sweep-interval, --weight, --worker-threads, --zone,
  ZEN_FABRIC_ADMIN_BIND, ZEN_FABRIC_ADMIN_PORT, ZEN_FABRIC_CONTEXT, ZEN_FABRIC_CORE_DUMPS, ZEN_FABRIC_DATA_DIR,
  ZEN_FABRIC_FLEET, ZEN_FABRIC_GATEWAYS, ZEN_FABRIC_GRACE_PERIOD, ZEN_FABRIC_HIDE_NAMES, ZEN_FABRIC_KUBECONFIG,
  ZEN_FABRIC_LOG_FILTER, ZEN_FABRIC_LOG_FORMAT, ZEN_FABRIC_MARK_LOST_GATEWAYS, ZEN_FABRIC_MAX_OBSERVATIONS,
  ZEN_FABRIC_NAMESPACE, ZEN_FABRIC_OTLP_ENDPOINT, ZEN_FABRIC_OTLP_SAMPLE_RATIO, ZEN_FABRIC_PEER_ADDRESS,
  ZEN_FABRIC_PEER_BIND, ZEN_FABRIC_PEER_CA, ZEN_FABRIC_PEER_CERT, ZEN_FABRIC_PEER_KEY, ZEN_FABRIC_PEER_PORT,
  ZEN_FABRIC_POD_NAME, ZEN_FABRIC_POD_UID, ZEN_FABRIC_READY_FILE, ZEN_FABRIC_REGION,
  ZEN_FABRIC_STATUS_WRITES_PER_SECOND, ZEN_FABRIC_SWEEP_INTERVAL, ZEN_FABRIC_WEIGHT, ZEN_FABRIC_WORKER_THREADS,
  ZEN_FABRIC_ZONE,
  ]
drill: [
  --accept-outage, --ca, --calm, --context, --dry-run, --events-namespace, --fleet, --kind, --kubeconfig, --max-gap,
  --max-pause, --max-refused, --max-wait, --namespace, --no-forward, --other-context, --other-kubeconfig, --output,
  --rate, --regions, --report, --timeout, --unordered, --url, ZEN_FABRIC_CONTEXT, ZEN_FABRIC_FLEET,
  ZEN_FABRIC_KUBECONFIG, ZEN_FABRIC_NAMESPACE,
  ]
gateway: [
  --address-failures-burst, --address-failures-per-second, --admin-bind, --admin-port, --allow-plain-http,
  --allowed-brokers, --body-timeout, --client-cert-header, --cluster-domain, --cluster-name, --context, --core-dumps,
  --data-dir, --deliver-to-own-services, --drain-timeout, --egress-proxy, --external-store, --fetch-allow, --fetch-ca,
  --fleet, --gateway-bind, --gateway-port, --grace-period, --header-timeout, --hide-names, --history-bytes,
  --hook-hosts, --idle-timeout, --journal-bind, --journal-dir, --journal-keys, --journal-letter-age,
  --journal-letter-bytes, --journal-port, --journal-purge-within, --journal-segment-bytes, --journal-share-bytes,
  --journal-total-bytes, --keep-removed-history, --kubeconfig, --log-filter, --log-format, --max-body-bytes,
  --max-connections, --max-header-bytes, --max-headers, --max-streams, --max-wait, --max-waiters, --namespace,
  --otlp-endpoint, --otlp-sample-ratio, --peer-ca, --peer-cert, --peer-key, --public-url, --ready-file,
  --receiver-networks, --recent-bytes, --region, --region-bind, --region-port, --regions, --ring,
  --ring-gateways-per-endpoint, --ring-port, --secrets-by-name, --shutdown-delay, --store, --store-compression,
  --store-endpoint, --store-format, --store-interval, --store-journal, --store-key-file, --store-mode, --teams-bind,
  --teams-port, --tenant-burst, --tenant-replay-window, --tenant-requests-per-second, --tls-cert, --tls-key,
  --trusted-proxies, ZEN_FABRIC_ADDRESS_FAILURES_BURST, ZEN_FABRIC_ADDRESS_FAILURES_PER_SECOND, ZEN_FABRIC_ADMIN_BIND,
  ZEN_FABRIC_ADMIN_PORT, ZEN_FABRIC_ALLOWED_BROKERS, ZEN_FABRIC_ALLOW_PLAIN_HTTP, ZEN_FABRIC_BODY_TIMEOUT,
  ZEN_FABRIC_CLIENT_CERT_HEADER, ZEN_FABRIC_CLUSTER_NAME, ZEN_FABRIC_CONTEXT, ZEN_FABRIC_CORE_DUMPS,
  ZEN_FABRIC_DATA_DIR, ZEN_FABRIC_DRAIN_TIMEOUT, ZEN_FABRIC_EGRESS_PROXY, ZEN_FABRIC_EXTERNAL_STORE,
  ZEN_FABRIC_FETCH_ALLOW, ZEN_FABRIC_FETCH_CA, ZEN_FABRIC_FLEET, ZEN_FABRIC_GATEWAY_BIND, ZEN_FABRIC_GATEWAY_PORT,
  ZEN_FABRIC_GRACE_PERIOD, ZEN_FABRIC_HEADER_TIMEOUT, ZEN_FABRIC_HIDE_NAMES, ZEN_FABRIC_HISTORY_BYTES,
  ZEN_FABRIC_HOOK_HOSTS, ZEN_FABRIC_IDLE_TIMEOUT, ZEN_FABRIC_JOURNAL_BIND, ZEN_FABRIC_JOURNAL_DIR,
  ZEN_FABRIC_JOURNAL_KEYS, ZEN_FABRIC_JOURNAL_LETTER_AGE, ZEN_FABRIC_JOURNAL_LETTER_BYTES, ZEN_FABRIC_JOURNAL_PORT,
  ZEN_FABRIC_JOURNAL_PURGE_WITHIN, ZEN_FABRIC_JOURNAL_SEGMENT_BYTES, ZEN_FABRIC_JOURNAL_SHARE_BYTES,
  ZEN_FABRIC_JOURNAL_TOTAL_BYTES, ZEN_FABRIC_KEEP_REMOVED_HISTORY, ZEN_FABRIC_KUBECONFIG, ZEN_FABRIC_LOG_FILTER,
  ZEN_FABRIC_LOG_FORMAT, ZEN_FABRIC_MAX_BODY_BYTES, ZEN_FABRIC_MAX_CONNECTIONS, ZEN_FABRIC_MAX_HEADERS,
  ZEN_FABRIC_MAX_HEADER_BYTES, ZEN_FABRIC_MAX_STREAMS, ZEN_FABRIC_MAX_WAIT, ZEN_FABRIC_MAX_WAITERS,
  ZEN_FABRIC_NAMESPACE, ZEN_FABRIC_OTLP_ENDPOINT, ZEN_FABRIC_OTLP_SAMPLE_RATIO, ZEN_FABRIC_PEER_CA,
  ZEN_FABRIC_PEER_CERT, ZEN_FABRIC_PEER_KEY, ZEN_FABRIC_PUBLIC_URL, ZEN_FABRIC_READY_FILE,
  ZEN_FABRIC_RECEIVER_NETWORKS, ZEN_FABRIC_RECENT_BYTES, ZEN_FABRIC_REGION, ZEN_FABRIC_REGIONS,
  ZEN_FABRIC_REGION_BIND, ZEN_FABRIC_REGION_PORT, ZEN_FABRIC_RING, ZEN_FABRIC_RING_GATEWAYS_PER_ENDPOINT,
  ZEN_FABRIC_RING_PORT, ZEN_FABRIC_SECRETS_BY_NAME, ZEN_FABRIC_SHUTDOWN_DELAY, ZEN_FABRIC_STORE,
  ZEN_FABRIC_STORE_COMPRESSION, ZEN_FABRIC_STORE_ENDPOINT, ZEN_FABRIC_STORE_FORMAT, ZEN_FABRIC_STORE_INTERVAL,
  ZEN_FABRIC_STORE_JOURNAL, ZEN_FABRIC_STORE_KEY_FILE, ZEN_FABRIC_STORE_MODE, ZEN_FABRIC_TEAMS_BIND,
  ZEN_FABRIC_TEAMS_PORT, ZEN_FABRIC_TENANT_BURST, ZEN_FABRIC_TENANT_REPLAY_WINDOW,
  ZEN_FABRIC_TENANT_REQUESTS_PER_SECOND, ZEN_FABRIC_TLS_CERT, ZEN_FABRIC_TLS_KEY, ZEN_FABRIC_TRUSTED_PROXIES,
  ]
ui: [
  --also, --context, --data-dir, --fleet-namespace, --kubeconfig, --namespace, --output, --port, ZEN_FABRIC_CONTEXT,
  ZEN_FABRIC_DATA_DIR, ZEN_FABRIC_FLEET, ZEN_FABRIC_KUBECONFIG, ZEN_FABRIC_NAMESPACE,
  ]
