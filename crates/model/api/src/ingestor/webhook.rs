//! Settings of an Ingestor's HTTP endpoint, except for those that verify requests.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    IngestorSpec,
    auth::Auth,
    challenge::Challenge,
    recipes::{POINTER, POINTER_LENGTH},
    register::Register,
    reply::Reply,
    split::{self, Split},
};
use crate::{
    duration,
    limits::{BODY_BYTES, LABEL, SUBDOMAIN},
    schema::{DNS_LABEL, DNS_SUBDOMAIN, TOKEN, response_status, rule, rule_at},
};

/// Limit for all copies of a body together. An event is stored once for each output, in one write of the journal.
pub const BODY_BYTES_OF_ALL_OUTPUTS: u32 = 64 * 1_024 * 1_024;

/// [`duration::PATTERN`], or less than ten seconds with a fraction or in milliseconds.
const WAIT_PATTERN: &str = r"^(([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?|[0-9]\.[0-9]{1,3}s|[0-9]{1,4}ms|10000ms)$";
/// Maximum number of client networks that an endpoint accepts: GitHub publishes some 40 for its webhooks, cloud providers more.
const NETWORKS: usize = 256;
/// Maximum length of a network's text, in characters: eight groups of an IPv6 address and `/128`.
const NETWORK: usize = 43;
/// Maximum number of entries in an endpoint's `auth`. A change from one scheme to another needs two at once.
const AUTH_ENTRIES: usize = 16;
/// Maximum number of media types that an endpoint accepts.
const CONTENT_TYPES: usize = 16;
/// Longest media type: two names of 127 characters (RFC 6838) and `/`.
const CONTENT_TYPE: usize = 255;
/// Pattern of a media type without parameters, in lower case, so that comparing texts compares types.
const MEDIA_TYPE: &str = "^[a-z0-9][-a-z0-9!#$&^_.+]*/[a-z0-9][-a-z0-9!#$&^_.+]*$";
/// Maximum number of entries in `eventTypeFrom`, each of which may cost a pass over the start of the body.
pub(super) const TYPE_SOURCES: usize = 4;
/// Pattern of a header's name, or of a JSON pointer.
pub(super) const TYPE_SOURCE: &str = "^([-_A-Za-z0-9]+|(/([^/~{}]|~[01])+)+)$";

/// An HTTP endpoint that receives events from a sender.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "!has(self.handshake) || self.handshake != 'zoom' || self.auth.exists(entry, has(entry.hmac))",
    "handshake zoom needs an hmac entry in auth: the answer is made with the key that signed the question",
), rule(
    "!has(self.handshake) || self.handshake != 'x' || (self.auth.size() == 1 && self.auth.all(entry, has(entry.hmac) && !has(entry.hmac.template)))",
    "handshake x needs a single entry in auth, an hmac without template: anybody gets tokens signed with its key",
), rule(
    "!has(self.handshake) || !has(self.challenge)",
    "challenge describes a handshake: remove one of the two",
), rule(
    "!has(self.register) || self.auth.exists(entry, has(self.register.gitlab) ? has(entry.gitlabToken) : has(entry.github))",
    "register needs an entry github in auth, or gitlabToken for gitlab: its Secret has hook-token and hook-secret",
), rule(
    "!has(self.reply) || (has(self.response) && has(self.response.after))",
    "reply passes on the response of the Destination in response.after: set that",
), rule(
    "!has(self.reply) || !has(self.response) || !has(self.response.emptyBody) || !self.response.emptyBody",
    "reply sends a body, which response.emptyBody forbids: remove one of the two",
), rule_at(
    ".split",
    "!has(self.split) || (has(self.idempotency) && has(self.idempotency.byContent) && self.idempotency.byContent)",
    split::NEEDS_BY_CONTENT,
), rule_at(
    ".split",
    "!has(self.split) || !has(self.idempotency) || !has(self.idempotency.field)",
    split::BESIDE_FIELD,
), rule_at(
    ".split",
    "!has(self.split) || !has(self.response) || !has(self.response.after)",
    split::BESIDE_AFTER,
), rule_at(
    ".split",
    "!has(self.split) || !self.auth.exists(entry, has(entry.sns) || has(entry.paypal) || (has(entry.hmac) && has(entry.hmac.allowUnsignedBody) && entry.hmac.allowUnsignedBody) || (has(entry.publicKey) && has(entry.publicKey.allowUnsignedBody) && entry.publicKey.allowUnsignedBody))",
    split::BESIDE_PARTIAL_SIGNATURE,
)]))]
pub struct Webhook {
    /// The last part of the URL, a DNS label; default: the Ingestor's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL))]
    pub path: Option<String>,
    /// HTTP methods that the endpoint accepts; others get 405.
    #[serde(default = "default_methods")]
    #[schemars(length(min = 1, max = 3), extend("x-kubernetes-list-type" = "set"))]
    pub methods: Vec<Method>,
    /// Media types that are accepted, in lower case and without parameters; others get 415.
    #[serde(default = "default_content_types")]
    #[schemars(
        length(min = 1, max = CONTENT_TYPES),
        inner(length(min = 3, max = CONTENT_TYPE), regex(pattern = MEDIA_TYPE)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub content_types: Vec<String>,
    /// The largest body in bytes; larger ones get 413. Gateways lower it to 64 MiB divided by the number of outputs, and the condition `Accepted` then says so.
    #[serde(default = "default_max_body_bytes")]
    #[schemars(range(min = 1, max = BODY_BYTES))]
    pub max_body_bytes: u32,
    /// Client networks that may send, such as `192.0.2.0/24` or `2001:db8::/32`; empty: any.
    #[serde(
        default,
        rename = "allowedCIDRs",
        skip_serializing_if = "Vec::is_empty"
    )]
    #[schemars(
        length(max = NETWORKS),
        inner(length(min = 1, max = NETWORK)),
        extend(
            "x-kubernetes-list-type" = "set",
            "x-kubernetes-validations" = [rule(
                "self.all(network, isCIDR(network))",
                "every entry must be a network such as 192.0.2.0/24 or 2001:db8::/32",
            )]
        )
    )]
    pub allowed_cidrs: Vec<String>,
    /// Ways to verify a request, which passes if one of them accepts it. To accept every request, write `- none: {}`.
    #[schemars(length(min = 1, max = AUTH_ENTRIES), extend("x-kubernetes-list-type" = "atomic"))]
    pub auth: Vec<Auth>,
    /// Maximum rate of verified requests; more get 429.
    #[serde(default)]
    pub rate_limit: RateLimit,
    /// How the gateway detects duplicate deliveries.
    #[serde(default)]
    pub idempotency: Idempotency,
    /// Makes an event of each entry of a batch: the request's body with the other entries cut out. `{}` if the body is the list. It needs `idempotency.byContent`. A batch may have 10,000 entries, each of which counts against `rateLimit`. Absent: a request is one event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<Split>,
    /// Where the sender names an event's type, which the history and the web UI show: headers, such as `X-Topic`, or JSON pointers into the body or form, such as `/event/type`. The first with a value counts. Default: well-known headers, then `/type`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = TYPE_SOURCES),
        inner(length(min = 1, max = POINTER_LENGTH), regex(pattern = TYPE_SOURCE)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub event_type_from: Vec<String>,
    /// Answer of the endpoint for an accepted event.
    #[serde(default)]
    pub response: ResponseSpec,
    /// Gives the sender the status and body of the 2xx response of the Destination in `response.after`. The namespace's annotation `zen.io/reply-from` must list that host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<Reply>,
    /// Provider whose handshake the endpoint answers: a request by which the provider tests the endpoint, and which is no event. Absent: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handshake: Option<Handshake>,
    /// Handshake of a sender that `handshake` has no name for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub challenge: Option<Challenge>,
    /// The hook that the gateways create and repair at GitHub, GitLab or Gitea, with `hook-token` and `hook-secret` from the Secret of `auth`. Absent: you create it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub register: Option<Register>,
}

impl IngestorSpec {
    /// Returns for how many outputs a journal stores the body of an event.
    #[must_use]
    pub fn output_count(&self) -> usize {
        self.output.destinations.len()
            + usize::from(self.makes_observations())
            + usize::from(self.output.keep_for.is_some())
    }

    /// Returns the limit that applies in place of `maxBodyBytes`, if the outputs leave less room than that.
    #[must_use]
    pub fn lowered_body_limit(&self) -> Option<u32> {
        let outputs = u32::try_from(self.output_count()).ok()?;
        let limit = BODY_BYTES_OF_ALL_OUTPUTS.checked_div(outputs)?;
        (limit < self.source.webhook.as_ref()?.max_body_bytes).then_some(limit)
    }
}

impl Default for Webhook {
    fn default() -> Self {
        Self {
            path: None,
            methods: default_methods(),
            content_types: default_content_types(),
            max_body_bytes: default_max_body_bytes(),
            allowed_cidrs: Vec::new(),
            auth: Vec::new(),
            rate_limit: RateLimit::default(),
            idempotency: Idempotency::default(),
            split: None,
            event_type_from: Vec::new(),
            response: ResponseSpec::default(),
            reply: None,
            handshake: None,
            challenge: None,
            register: None,
        }
    }
}

/// Request by which a provider tests an endpoint before it sends events.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum Handshake {
    /// Slack's test: the event `url_verification`, signed like any other event, whose `challenge` the answer must
    /// repeat. The unsigned form `ssl_check=1` gets 200.
    Slack,
    /// Meta (Facebook, Instagram, `WhatsApp`): a GET with `hub.challenge`.
    Meta,
    /// Microsoft Graph's test: a request with `validationToken` in the query, which the answer must repeat.
    MicrosoftGraph,
    /// Zoom's test: the event `endpoint.url_validation`, signed like any other event.
    Zoom,
    /// Okta's test: a GET with the header `X-Okta-Verification-Challenge`, whose value the answer must repeat.
    Okta,
    /// Trello: the HEAD request by which Trello checks that the URL exists.
    Trello,
    /// The request that Bitbucket Data Center sends when a user clicks on "Test connection" in a webhook's
    /// settings.
    Bitbucket,
    /// GitHub's test: the event `ping`, signed like any other event. If this handshake isn't set, a ping is
    /// processed as an event.
    Github,
    /// The OPTIONS request by which a sender of `CloudEvents` asks whether it may send.
    CloudEvents,
    /// Azure Event Grid's test: a `SubscriptionValidationEvent`, or an OPTIONS request that asks whether the sender
    /// may send, as with `cloudEvents`.
    EventGrid,
    /// X's test: a GET with `crc_token`, whose HMAC the answer must have.
    X,
    /// Asana's test: a POST without a signature, whose `X-Hook-Secret` the answer must repeat.
    Asana,
    /// The ping of `WooCommerce`: a form without a signature.
    Woocommerce,
}

fn default_methods() -> Vec<Method> {
    vec![Method::Post]
}

fn default_content_types() -> Vec<String> {
    vec!["application/json".to_owned()]
}

const fn default_max_body_bytes() -> u32 {
    1_048_576
}

/// An HTTP method of a request with an event.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    /// `POST`, the default.
    Post,
    /// `PUT`.
    Put,
    /// `PATCH`.
    Patch,
}

/// A rate limit (token bucket).
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct RateLimit {
    /// Sustained requests per second.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub requests_per_second: u32,
    /// Number of requests allowed in a burst.
    #[schemars(range(min = 1, max = 10_000_000))]
    pub burst: u32,
}

impl Default for RateLimit {
    fn default() -> Self {
        Self {
            requests_per_second: 1_000,
            burst: 2_000,
        }
    }
}

/// Headers that can't identify a delivery. Every delivery has the same value in them, so that all but the first would be refused or taken for repeated ones.
const CONSTANT_HEADERS: [&str; 10] = [
    "accept",
    "content-encoding",
    "content-length",
    "content-type",
    "host",
    "user-agent",
    "x-event-key",
    "x-github-event",
    "x-gitlab-event",
    "x-gitlab-instance",
];

/// How a gateway recognises that a sender repeats a delivery.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Idempotency {
    /// Header with the delivery's id. It is used only if the authentication scheme has no signed id of its own.
    #[schemars(
        length(min = 1, max = 128),
        regex(pattern = TOKEN),
        extend("x-kubernetes-validations" = [rule(
            &format!("!(self.lowerAscii() in {CONSTANT_HEADERS:?})"),
            "many deliveries have the same value of this header: it names none of them",
        )])
    )]
    pub header: String,
    /// How long the gateway that received a delivery remembers its id, 10s to 168h, such as `24h`.
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("10s", "168h")])
    )]
    pub window: String,
    /// Whether two requests without an id count as the same delivery if their bodies are equal.
    pub by_content: bool,
    /// JSON pointer to the event's id in the body, such as `/event_id`. It comes before `header`. The same id with another body is a duplicate.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = POINTER_LENGTH), regex(pattern = POINTER))]
    pub field: Option<String>,
    /// Whether the same id in `header` with another body is a duplicate, as for a sender that updates a time in the body when it retries. Default: it gets 409.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub body_may_change: bool,
}

impl Default for Idempotency {
    fn default() -> Self {
        Self {
            header: "Idempotency-Key".to_owned(),
            window: "24h".to_owned(),
            by_content: false,
            field: None,
            body_may_change: false,
        }
    }
}

/// Answer of an endpoint for an accepted event.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "!has(self.timeout) || has(self.after)",
    "timeout limits the wait for the Destination in after: set that, or remove timeout",
)]))]
pub struct ResponseSpec {
    /// Status code for an accepted event: 200, 202 or 204.
    #[schemars(schema_with = "response_status")]
    pub status: u16,
    /// Name of an entry of `output.destinations`. The sender gets a 2xx only once that Destination has accepted the event, and otherwise 503. Default: once the gateway has stored it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub after: Option<String>,
    /// Longest wait for the Destination in `after`, 1s to 10s, such as 2.5s or 2500ms. Default: 2s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = WAIT_PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1s", "10s")])
    )]
    pub timeout: Option<String>,
    /// Whether answers have no body, not even refusals. Xero demands this.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub empty_body: bool,
    /// Whether the sender gets 503 instead of 429 and 408. Set it for a sender that retries only after a 5xx.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub throttle_with_503: bool,
}

impl Default for ResponseSpec {
    fn default() -> Self {
        Self {
            status: 202,
            after: None,
            timeout: None,
            empty_body: false,
            throttle_with_503: false,
        }
    }
}
