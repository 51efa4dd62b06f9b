# Many requests share a message, and so its sync. Each gets its 200 once NATS has acknowledged that message.
input:
  batched:
    child:
      http_server:
        address: 127.0.0.1:$PORT
        path: $PATH
        timeout: 30s
        sync_response: { status: "401" }
      processors:
        - switch:
            - check: '@"X-Hub-Signature-256" != "sha256=" + content().hash("hmac_sha256", "$SECRET").encode("hex")'
              processors:
                - mapping: root = ""
                - sync_response: {}
                - mapping: root = deleted()
        # An archive keeps no metadata, so the id goes in front of the body.
        - mapping: root = @"X-Github-Delivery" + " " + content().string()
    policy:
      count: 128
      # A batch must fit into a message of NATS, which has at most 1 MiB.
      byte_size: 700000
      # This is the interval between a gateway's commits in the production guide.
      period: 100ms
      processors:
        - archive: { format: binary }
        # Each replica then receives and syncs about a fifth of the bytes.
        - compress: { algorithm: snappy }
output:
  nats_jetstream: { urls: ["$BUS"], subject: hooks }
