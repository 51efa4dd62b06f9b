//! Brokers that get the events that Ingestors forward: Kafka, and NATS with `JetStream`.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{RequestHeader, forward::header_list};
use crate::{
    limits::{EXPRESSION, SUBDOMAIN},
    schema::{DNS_SUBDOMAIN, rule},
};

/// Maximum number of addresses in one Destination. A client learns the others from any of them.
const MAX_ADDRESSES: usize = 16;

/// Maximum length of `host:port`, in characters.
const MAX_ADDRESS: usize = SUBDOMAIN + 6;

/// Kafka's limit for the name of a topic, in characters.
const MAX_TOPIC: usize = 249;

const MAX_SUBJECT: usize = 255;

/// Default and maximum of `maxRequestBytes`. It exceeds the largest body that an Ingestor can accept.
pub const MAX_KAFKA_REQUEST_BYTES: u32 = 32 * 1_024 * 1_024;

/// A Kafka topic. Each event becomes a record with the sender's body and headers.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [tls_or_plaintext()]))]
pub struct Kafka {
    /// Bootstrap servers, as `host:port`. The chart's `gateway.allowedBrokers` must list each.
    #[schemars(schema_with = "addresses")]
    pub brokers: Vec<String>,
    /// Name of an existing topic.
    #[schemars(
        length(min = 1, max = MAX_TOPIC),
        extend("x-kubernetes-validations" = [
            rule(
                "self.matches('^[-._a-zA-Z0-9]*$') && self != '.' && self != '..'",
                "must be the name of one topic: letters, digits, '.', '_' and '-'",
            ),
            rule("!self.startsWith('__')", "topics that begin with __ are Kafka's own: name another one"),
        ])
    )]
    pub topic: String,
    /// Headers to set. Each replaces the sender's header of that name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = header_list)]
    pub headers: Vec<RequestHeader>,
    /// Compression of the batches. Default: `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<Compression>,
    /// Largest request to the broker, in bytes, before compression. An event that needs a larger one becomes a dead letter. Default: 32 MiB. Azure Event Hubs needs 1000000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 16_384, max = MAX_KAFKA_REQUEST_BYTES))]
    pub max_request_bytes: Option<u32>,
    /// Login with a user name and a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sasl: Option<Sasl>,
    /// Certificates for TLS, which is used unless `plaintext` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<BrokerTls>,
    /// Whether to connect without TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plaintext: bool,
}

/// A compression of Kafka's batches.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum Compression {
    /// Batches are sent as they are.
    None,
    /// gzip, which saves most bytes and takes most CPU.
    Gzip,
    /// Snappy, which takes less CPU than gzip, and saves fewer bytes.
    Snappy,
    /// LZ4, which is fast like Snappy, and the usual choice for Kafka.
    Lz4,
}

/// A NATS subject that a `JetStream` stream stores. Each event becomes a message with the sender's body and headers.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    tls_or_plaintext(),
    rule(
        "!has(self.handshakeFirst) || !self.handshakeFirst || !has(self.plaintext) || !self.plaintext",
        "handshakeFirst is about TLS, which plaintext turns off: remove one of the two",
    ),
]))]
pub struct Nats {
    /// Servers, as `host:port`. The chart's `gateway.allowedBrokers` must list each.
    #[schemars(schema_with = "addresses")]
    pub servers: Vec<String>,
    /// Subject of the messages, such as `hooks.stripe`. A stream must cover it.
    #[schemars(
        length(min = 1, max = MAX_SUBJECT),
        extend("x-kubernetes-validations" = [
            rule(
                "self.matches('^[!-~]*$') && self.matches('^[^.*>]+([.][^.*>]+)*$')",
                "must be one subject, such as hooks.stripe: ASCII without spaces, wildcards and empty parts",
            ),
            rule(
                "!self.startsWith('$') && !self.startsWith('_INBOX')",
                "subjects that begin with $ or _INBOX carry the commands and replies of NATS: name another one",
            ),
            rule(
                "!self.contains('{{')",
                "is no template: put the fixed beginning here, and the rest into tokens, such as [body.type]",
            ),
        ])
    )]
    pub subject: String,
    /// CEL expression over `body`, `headers` and `query` that gives a list of strings or integers. Each is appended to `subject` as one token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub tokens: Option<String>,
    /// Headers to set. Each replaces the sender's header of that name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = header_list)]
    pub headers: Vec<RequestHeader>,
    /// Secret with the login: the key `creds`, or `token`, or `username` and `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretName>,
    /// Certificates for TLS, which is used unless `plaintext` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<BrokerTls>,
    /// Whether to connect without TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plaintext: bool,
    /// Whether to begin with the TLS handshake, as a server with `handshake_first: true` expects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub handshake_first: bool,
}

/// Login at Kafka.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Sasl {
    /// SASL mechanism of the listener.
    pub mechanism: SaslMechanism,
    /// Secret with the keys `username` and `password`.
    pub secret_ref: SecretName,
}

/// A mechanism of SASL.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum SaslMechanism {
    /// PLAIN, which sends the password itself.
    Plain,
    /// SCRAM-SHA-256.
    ScramSha256,
    /// SCRAM-SHA-512.
    #[default]
    ScramSha512,
}

/// Certificates for the connection to a broker or a service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BrokerTls {
    /// The only CAs trusted to verify the receiver's certificate. Default: the public ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<BrokerCa>,
    /// Secret with the keys `tls.crt` and `tls.key`: the certificate that gateways present to the receiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret_ref: Option<SecretName>,
}

/// Authorities that have signed a receiver's certificate.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BrokerCa {
    /// Secret with the key `ca.crt`.
    pub secret_ref: SecretName,
}

/// A Secret of the Destination's namespace whose keys have fixed names.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SecretName {
    /// The Secret's name.
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub name: String,
}

fn tls_or_plaintext() -> Value {
    rule(
        "!has(self.tls) || !has(self.plaintext) || !self.plaintext",
        "plaintext turns TLS off: remove it, or remove tls",
    )
}

fn addresses(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "minItems": 1,
        "maxItems": MAX_ADDRESSES,
        "items": {
            "type": "string",
            "maxLength": MAX_ADDRESS,
            "x-kubernetes-validations": [rule(
                r"self.matches('^([-._a-zA-Z0-9]+|\\[[0-9a-fA-F:]+\\]):[0-9]{1,5}$')",
                "must be one host:port without a scheme, such as main.kafka.svc:9093",
            )],
        },
    })
}
