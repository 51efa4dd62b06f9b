//! Writes forwarded events to Kafka and to NATS `JetStream`.
