# It sends up to 1,024 requests at once. What fails goes back to NATS, and is retried without end.
input:
  nats_jetstream: { urls: ["$BUS"], subject: hooks, durable: service }
pipeline:
  # A thread waits until the whole batch that it has split is delivered, so a slow service needs many.
  threads: 256
  processors:
    - decompress: { algorithm: snappy }
    - unarchive: { format: binary }
    - mapping: |
        let text = content().string()
        let at = $text.index_of(" ")
        meta "X-Github-Delivery" = $text.slice(0, $at)
        root = $text.slice($at + 1)
    - split: {}
output:
  http_client:
    url: $RECEIVER
    metadata: { include_patterns: ["^X-Github-"] }
    max_in_flight: 1024
