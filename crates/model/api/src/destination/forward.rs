//! Receivers that get the events that Ingestors forward.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{BrokerTls, MAX_URL, SecretName, URL_PATTERN, ValueRef};
use crate::{
    duration,
    ingestor::{Auth, Method},
    limits::EXPRESSION,
    schema::{TOKEN, rule},
};

/// Maximum length of a header's value that a Destination sets, in bytes. Proxies allow 8 KiB for a line.
pub const MAX_HEADER_VALUE: usize = 4_096;

/// Maximum length of a token's scope or audience, in characters.
const MAX_TOKEN_PARAMETER: usize = 1_024;

/// An HTTP endpoint that gets each event as a request: by default a POST with the sender's body and headers.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule(
        "!has(self.oauth2) || !has(self.sign) || !has(self.sign.basic)",
        "oauth2 and sign.basic both set the header authorization: remove one",
    ),
    rule(
        "!has(self.oauth2) || !has(self.headers) || !self.headers.exists(header, header.name.lowerAscii() == 'authorization')",
        "oauth2 sets the header authorization: remove it from headers",
    ),
    rule(
        "!has(self.tls) || self.url.startsWith('https://')",
        "tls needs a url that begins with https://",
    ),
]))]
pub struct Http {
    /// URL of the endpoint. The namespace's annotation `zen.io/deliver-to` must list a host with a private address, and only such a host may have `http://`. With `gateway.deliverToOwnServices`, the namespace's own Services need no entry.
    #[schemars(
        length(min = 1, max = MAX_URL),
        regex(pattern = "^https?://[^/?# ]+([/?][^# ]*)?$"),
        extend("x-kubernetes-validations" = [rule(
            "!self.matches('^https?://[^/?]*@')",
            "can't have a user or a password: put them into a Secret, and name it in sign: { basic: { secretRef: { name: … } } }",
        )])
    )]
    pub url: String,
    /// Method of the requests. Default: POST.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<Method>,
    /// CEL expression over `body`, `headers` and `query` that gives a list of strings or integers. Each is appended to the URL's path as one segment. A last `''` gives a trailing slash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub path: Option<String>,
    /// CEL expression that gives a map of parameters, which are appended to the URL's query. `queryValues` passes the sender's parameters on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub query: Option<String>,
    /// Headers to set. Each replaces the sender's header of that name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = header_list)]
    pub headers: Vec<RequestHeader>,
    /// CEL expression that gives what to send instead of the sender's body: JSON, or the form or text that a `content-type` in `headers` declares. The sender's headers are then left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub body: Option<String>,
    /// Login by OAuth 2.0 client credentials. Each request gets the token in the header `authorization`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth2: Option<OAuth2>,
    /// Certificates for the connection to `url`. With this field, the gateway's `--fetch-ca` doesn't apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<BrokerTls>,
    /// Signature of the requests, with the same settings as an entry of an Ingestor's `auth`, but only those that put a shared key or its signature into a header, `jwt` and `httpSignature`. Each attempt gets a new signature. The sender's own signature is never forwarded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign: Option<Auth>,
    /// Ceiling for the requests at once, from each gateway and for each Ingestor. A service that can't take as many gets fewer: see `pace`.
    #[serde(default = "default_concurrency")]
    #[schemars(range(min = 1, max = 256))]
    pub concurrency: u32,
    /// Whether gateways slow down for a service that times out or refuses requests. Default: `Adaptive`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pace: Option<Pace>,
    /// Timeout for each request, 1s to 60s.
    #[serde(default = "default_timeout")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule_with_advice(
            "1s",
            "60s",
            "a service that needs longer must store the event, answer, and work on it afterwards",
        )])
    )]
    pub timeout: String,
    /// Time for which an event is retried while the receiver accepts others, 1s to 168h. It then becomes a dead letter. While the receiver accepts nothing, no event is given up.
    #[serde(default = "default_give_up_after")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1s", "168h")])
    )]
    pub give_up_after: String,
    /// Status codes with which the receiver rejects an event for good. It becomes a dead letter at once, unless five others were rejected since the last success.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "rejecting_statuses")]
    pub give_up_on: Vec<u16>,
    /// Which failures are retried. With `ConnectFailure`, an event whose request was sent becomes a dead letter after any error or timeout: set it for commands that must not run twice. Default: `AnyFailure`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_on: Option<RetryOn>,
    /// Age after which no attempt begins, 5s to 168h, also during an outage. The event then becomes a dead letter. Replays and resends don't expire. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("5s", "168h")])
    )]
    pub expire_after: Option<String>,
    /// Limit for the requests of all gateways and Ingestors of the cluster together, retries included. Other events wait on disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_limit: Option<RateLimit>,
}

/// Whether gateways slow down for a service that times out or refuses requests. Default: `Adaptive`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// After failures, each gateway finds out how much the service can take, and holds events that break connections.
    Adaptive,
    /// One success restores all of `concurrency`. For slow services that work in parallel, or scale on open requests.
    Fixed,
}

/// The failures after which an event is sent again.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryOn {
    /// Every failure, except the status codes of `giveUpOn`.
    AnyFailure,
    /// Only those before the request was sent: the host can't be resolved, or connected to.
    ConnectFailure,
}

/// A limit for the requests to a service, with `rate`, `concurrency` or both.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule("has(self.rate) || has(self.concurrency)", "set rate, concurrency, or both"),
    rule("!has(self.period) || has(self.rate)", "period is the time for rate: set that, or remove period"),
]))]
pub struct RateLimit {
    /// Maximum number of requests in `period`. They are spread evenly over it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000))]
    pub rate: Option<u32>,
    /// Time for `rate`, 1s to 1h. Default: 1s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1s", "1h")])
    )]
    pub period: Option<String>,
    /// Maximum number of requests at once. Each gateway may always have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 256))]
    pub concurrency: Option<u32>,
}

/// A header of the requests, with exactly one of `value`, `secretRef` and `expression`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "[has(self.value), has(self.secretRef), has(self.expression)].filter(x, x).size() == 1",
    "exactly one must be set: value, secretRef or expression",
)]))]
pub struct RequestHeader {
    /// Name of the header. It can't be one that forwarding removes, such as `host` or `x-forwarded-for`.
    #[schemars(length(min = 1, max = 128), regex(pattern = TOKEN))]
    pub name: String,
    /// A fixed value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_HEADER_VALUE))]
    pub value: Option<String>,
    /// Secret with the whole value, such as `Bearer` and a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<ValueRef>,
    /// CEL expression over `body`, `headers` and `query` that gives the value. With null, the request has no such header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub expression: Option<String>,
}

/// The client credentials grant of OAuth 2.0.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "!has(self.tls) || self.url.startsWith('https://')",
    "oauth2.tls needs a token url that begins with https://",
)]))]
pub struct OAuth2 {
    /// URL of the token endpoint. A host with a private address needs the same permission as that of `http.url`.
    #[schemars(length(min = 1, max = MAX_URL), regex(pattern = URL_PATTERN))]
    pub url: String,
    /// Secret with the keys `client-id` and `client-secret`, which are sent by Basic authentication, or in the body if the endpoint refuses that.
    pub secret_ref: SecretName,
    /// Scopes to ask for, separated by spaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = MAX_TOKEN_PARAMETER))]
    pub scope: Option<String>,
    /// Audience to ask for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = MAX_TOKEN_PARAMETER))]
    pub audience: Option<String>,
    /// Certificates for the connection to the token endpoint. With this field, the gateway's `--fetch-ca` doesn't apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<BrokerTls>,
}

impl Http {
    /// Returns whether an event whose request was sent is never sent again.
    #[must_use]
    pub fn forbids_repeats(&self) -> bool {
        self.retry_on == Some(RetryOn::ConnectFailure)
    }
}

impl Default for Http {
    fn default() -> Self {
        Self {
            url: String::new(),
            method: None,
            path: None,
            query: None,
            headers: Vec::new(),
            body: None,
            oauth2: None,
            tls: None,
            sign: None,
            concurrency: default_concurrency(),
            pace: None,
            timeout: default_timeout(),
            give_up_after: default_give_up_after(),
            give_up_on: Vec::new(),
            retry_on: None,
            expire_after: None,
            rate_limit: None,
        }
    }
}

const fn default_concurrency() -> u32 {
    32
}

fn default_timeout() -> String {
    "15s".to_owned()
}

fn default_give_up_after() -> String {
    "1h".to_owned()
}

/// Adds the limits of a field `headers` to its schema.
pub(super) fn header_list(schema: &mut Schema) {
    let few_secrets = rule(
        "self.filter(header, has(header.secretRef)).size() <= 4",
        "at most 4 headers may have a secretRef",
    );
    for (keyword, value) in [
        ("maxItems", json!(16)),
        ("x-kubernetes-list-type", json!("map")),
        ("x-kubernetes-list-map-keys", json!(["name"])),
        ("x-kubernetes-validations", json!([few_secrets])),
    ] {
        schema.insert(keyword.to_owned(), value);
    }
}

fn rejecting_statuses(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 8,
        "x-kubernetes-list-type": "set",
        "items": { "type": "integer", "format": "int32", "minimum": 400, "maximum": 499 },
        "x-kubernetes-validations": [rule(
            "self.all(code, !(code in [401, 403, 407, 408, 429]))",
            "401, 403, 407, 408 and 429 are about the login or the load, and not about one event: remove them",
        )],
    })
}
