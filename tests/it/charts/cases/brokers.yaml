# Destinations may write to a Kafka and to a NATS server.
gateway:
  allowedBrokers: [main.kafka.svc:9093, "[fd00::1]:4222"]
