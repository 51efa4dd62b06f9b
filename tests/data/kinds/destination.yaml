base:
  apiVersion: zen.watcher.io/v1
  kind: Destination
  metadata: { name: sample }
  spec:
    kafka: { brokers: ["main.kafka.svc:9093"], topic: hooks }

creates:
  - name: the base
  - name: Kafka with all fields
    set:
      spec:
        kafka:
          brokers: ["10.0.0.1:9093", "[fd00::1]:9093"]
          topic: _Hooks.v1-a
          sasl: { mechanism: scramSha512, secretRef: { name: kafka } }
          tls: { ca: { secretRef: { name: ca } }, clientSecretRef: { name: client } }
          plaintext: false
  - name: NATS with all fields
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks.a$b._INBOX, secretRef: { name: nats }, plaintext: true } } }
  - name: two brokers
    set: { spec: { nats: { servers: ["nats:4222"], subject: hooks } } }
    refused: spec
    says: exactly one receiver
  - name: Kafka with a filter for Observations
    set: { spec: { when: "true" } }
    refused: spec
    says: set when in their output.destinations
  - name: NATS with a severity
    set: { spec: { minSeverity: high, kafka: null, nats: { servers: ["nats:4222"], subject: hooks } } }
    refused: spec
    says: set when in their output.destinations
  - name: no broker
    set: { spec: { kafka: { brokers: [] } } }
    refused: spec.kafka.brokers
    says: at least 1 items
  - name: no port
    set: { spec: { kafka: { brokers: [kafka] } } }
    refused: spec.kafka.brokers[0]
    says: must be one host:port
  - name: two addresses in one
    set: { spec: { kafka: { brokers: ["a:9092,b:9092"] } } }
    refused: spec.kafka.brokers[0]
    says: must be one host:port
  - name: a URL
    set: { spec: { kafka: null, nats: { servers: ["nats://nats:4222"], subject: hooks } } }
    refused: spec.nats.servers[0]
    says: must be one host:port
  - name: a topic of Kafka itself
    set: { spec: { kafka: { topic: __consumer_offsets } } }
    refused: spec.kafka.topic
    says: Kafka's own
  - name: a topic with a slash
    set: { spec: { kafka: { topic: a/b } } }
    refused: spec.kafka.topic
    says: the name of one topic
  - name: an unknown mechanism
    set: { spec: { kafka: { sasl: { mechanism: SCRAM-SHA-512, secretRef: { name: kafka } } } } }
    refused: spec.kafka.sasl.mechanism
    says: scramSha512
  - name: Kafka with and without TLS
    set: { spec: { kafka: { plaintext: true, tls: {} } } }
    refused: spec.kafka
    says: plaintext turns TLS off
  - name: NATS with and without TLS
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks, plaintext: true, tls: {} } } }
    refused: spec.nats
    says: plaintext turns TLS off
  - name: a command of JetStream
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: $JS.API.STREAM.DELETE.hooks } } }
    refused: spec.nats.subject
    says: commands and replies
  - name: a reply
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: _INBOX.a } } }
    refused: spec.nats.subject
    says: commands and replies
  - name: a wildcard for one part
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks.*" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: a wildcard for the rest
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks.>" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: a space
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks reply" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: a line break at the end
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks\n" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: an empty part
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks..a } } }
    refused: spec.nats.subject
    says: must be one subject
