//! Answers the requests by which webhook providers validate an endpoint before they send events, or test the
//! connection. Does no I/O.
//!
//! A challenge is no event: it is answered and leaves nothing behind. Some come unsigned, since the
//! provider doesn't trust the endpoint yet; their answer repeats what the question said, as plain text
//! or JSON. The others are signed like events, and answered only when the signature is right.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use decide::{body, media::is_plain_json};
use http::{HeaderMap, HeaderName, Method, StatusCode, request::Parts};
use serde::Deserialize;
use serde_json::json;

use crate::media::media_type;
use api::ingestor::{Handshake, HookProvider, RateLimit};
use verify::{Rejected, Rejection, Request, Verifier};

/// Maximum length of a challenge that the gateway echoes, in characters. The longest, Microsoft's, have some 200.
const MAX_CHALLENGE: usize = 1_024;

/// Maximum length of a token that X asks to have signed, in characters.
const MAX_X_TOKEN: usize = 256;

const ASANA_SECRET: &str = "x-hook-secret";

/// Name of the made-up token in the test event that GitLab sends for access tokens.
const GITLAB_SAMPLE_TOKEN: &str = "pat_for_webhook_event";

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";

/// Response to a provider's validation request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandshakeReply {
    pub status: StatusCode,
    pub content_type: &'static str,
    pub body: String,
    /// Headers of this response in addition to those that every response has.
    pub headers: Vec<(HeaderName, String)>,
}

impl HandshakeReply {
    pub fn text(body: &str) -> Self {
        Self {
            status: StatusCode::OK,
            content_type: TEXT,
            body: body.to_owned(),
            headers: Vec::new(),
        }
    }

    /// Creates the response that allows a `CloudEvents` sender to send events, and says how many per minute.
    fn cloudevents_permission(origin: &str, rate: RateLimit) -> Self {
        let per_minute = u64::from(rate.requests_per_second) * 60;
        let headers = [
            ("allow", "POST".to_owned()),
            ("webhook-allowed-origin", origin.to_owned()),
            ("webhook-allowed-rate", per_minute.to_string()),
        ];
        let headers = headers.map(|(name, value)| (HeaderName::from_static(name), value));
        Self {
            headers: headers.into(),
            ..Self::text("")
        }
    }

    pub(crate) fn json(body: &serde_json::Value) -> Self {
        Self {
            content_type: JSON,
            ..Self::text(&body.to_string())
        }
    }
}

/// Quirks of a webhook provider that decide how its events are answered, and how repeated ones are recognized.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProviderQuirks {
    /// True if the provider treats a 202 as a failure and sends the event again.
    pub wants_200: bool,
    /// True if each body has an id or a time, and no header does. Equal bodies are then the same delivery.
    pub body_identifies_delivery: bool,
}

/// Returns how the provider with this handshake differs from other senders.
pub const fn provider_quirks(provider: Handshake) -> ProviderQuirks {
    ProviderQuirks {
        wants_200: matches!(
            provider,
            Handshake::Meta | Handshake::Okta | Handshake::Zoom
        ),
        // These providers put an id or a time into each body, so equal bodies mean a repeated delivery. Microsoft Graph
        // doesn't qualify: it may send equal bodies for two different changes of one object.
        body_identifies_delivery: matches!(
            provider,
            Handshake::Meta | Handshake::Okta | Handshake::Trello | Handshake::Zoom
        ),
    }
}

/// Returns whether the sender repeats a request only after a 5xx. After a 429 or a 408, it would drop the event.
pub fn needs_5xx(handshake: Option<Handshake>, headers: &HeaderMap) -> bool {
    // These headers identify Amazon SNS and Bitbucket Cloud. Bitbucket Data Center sends neither, and never retries.
    let sender_headers = ["x-amz-sns-message-type", "x-hook-uuid"];
    matches!(handshake, Some(Handshake::Okta | Handshake::Zoom))
        || sender_headers
            .iter()
            .any(|name| headers.contains_key(*name))
}

/// Answers a provider's unsigned validation request. `rate` is the endpoint's rate limit, which the answer may name.
pub fn answer_unsigned(
    handshake: Handshake,
    head: &Parts,
    rate: RateLimit,
) -> Option<HandshakeReply> {
    let parameter = |name| parameter(head, name).filter(|value| is_safe_challenge(value));
    let is_post_without =
        |signature| head.method == Method::POST && !head.headers.contains_key::<&str>(signature);
    match handshake {
        // `hub.verify_token` isn't checked, because each event's signature authenticates the sender anyway.
        Handshake::Meta if head.method == Method::GET => {
            let is_subscribe = parameter("hub.mode").as_deref() == Some("subscribe");
            let challenge = parameter("hub.challenge")?;
            is_subscribe.then(|| HandshakeReply::text(&challenge))
        }
        Handshake::MicrosoftGraph if head.method == Method::POST => {
            parameter("validationToken").map(|token| HandshakeReply::text(&token))
        }
        Handshake::Okta if head.method == Method::GET => {
            let challenge = header_text(&head.headers, "x-okta-verification-challenge")?;
            is_safe_challenge(challenge)
                .then(|| HandshakeReply::json(&json!({ "verification": challenge })))
        }
        Handshake::Trello if head.method == Method::HEAD => Some(HandshakeReply::text("")),
        Handshake::Bitbucket => {
            let event = header_text(&head.headers, "x-event-key")?;
            let is_ping = head.method == Method::POST && event == "diagnostics:ping";
            is_ping.then(|| HandshakeReply::text(""))
        }
        // <https://github.com/cloudevents/spec/blob/main/cloudevents/http-webhook.md#4-abuse-protection>
        Handshake::CloudEvents | Handshake::EventGrid if head.method == Method::OPTIONS => {
            let origin = header_text(&head.headers, "webhook-request-origin")?;
            is_safe_challenge(origin).then(|| HandshakeReply::cloudevents_permission(origin, rate))
        }
        // The offered secret is never adopted, because anybody can offer one. Asana's API returns it to the user.
        Handshake::Asana if is_post_without("x-hook-signature") => {
            let secret = header_text(&head.headers, ASANA_SECRET)?;
            is_safe_challenge(secret).then(|| HandshakeReply {
                headers: vec![(HeaderName::from_static(ASANA_SECRET), secret.to_owned())],
                ..HandshakeReply::text("")
            })
        }
        Handshake::Woocommerce if is_post_without("x-wc-webhook-signature") => {
            let agent = header_text(&head.headers, "user-agent")?;
            let is_json = is_plain_json(decide::media::essence(media_type(&head.headers)?)?);
            (agent.starts_with("WooCommerce/") && !is_json).then(|| HandshakeReply::text(""))
        }
        Handshake::Meta
        | Handshake::MicrosoftGraph
        | Handshake::Okta
        | Handshake::Trello
        | Handshake::Slack
        | Handshake::Zoom
        | Handshake::Github
        | Handshake::CloudEvents
        | Handshake::EventGrid
        | Handshake::X
        | Handshake::Asana
        | Handshake::Woocommerce => None,
    }
}

/// Answers X's test with the HMAC of its token. X signs events in the same way, so no token may be able to pass
/// [`check_x_event`].
pub fn answer_x(head: &Parts, verifier: &Verifier) -> Option<HandshakeReply> {
    // A `+` that isn't escaped arrives as a space.
    let token = parameter(head, "crc_token")?.replace(' ', "+");
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=_-".contains(&byte);
    let is_token = (1..=MAX_X_TOKEN).contains(&token.len()) && token.bytes().all(is_allowed);
    if head.method != Method::GET || !is_token {
        return None;
    }
    let mac = BASE64_STANDARD.encode(verifier.mac_of_token(&token)?);
    Some(HandshakeReply::json(
        &json!({ "response_token": format!("sha256={mac}") }),
    ))
}

/// Refuses signed bytes that could be a token of [`answer_x`], whose signature anybody can get.
pub fn check_x_event(handshake: Option<Handshake>, signed: &[u8]) -> Result<(), Rejection> {
    if handshake != Some(Handshake::X) || signed.starts_with(b"{") {
        return Ok(());
    }
    Err(Rejection {
        detail: "with the handshake x, the signed body must begin with `{`".into(),
        ..Rejected::Malformed.into()
    })
}

/// Returns the first value of a parameter in the request's query.
pub(crate) fn parameter(head: &Parts, name: &str) -> Option<String> {
    let pairs = body::pairs(head.uri.query().unwrap_or_default())?;
    pairs
        .into_iter()
        .find_map(|(key, value)| (key == name).then_some(value))
}

/// Returns whether a request may be a validation that needs no signature. Azure Event Grid documents the credentials
/// of its events, but none for this request. Slack checks the certificate of a command's URL with a small form.
pub fn is_unsigned_validation(handshake: Option<Handshake>, headers: &HeaderMap) -> bool {
    if handshake == Some(Handshake::Slack) {
        let length = header_text(headers, "content-length").and_then(|it| it.parse::<usize>().ok());
        return length.is_some_and(|it| it <= MAX_CHALLENGE)
            && !headers.contains_key("x-slack-signature");
    }
    handshake == Some(Handshake::EventGrid)
        && header_text(headers, "aeg-event-type") == Some("SubscriptionValidation")
}

fn is_slack_ssl_check(body: &[u8]) -> bool {
    // A form escapes both separators within its values, and has none of the quotes that JSON would have.
    body.len() <= MAX_CHALLENGE
        && body
            .split(|byte| *byte == b'&')
            .any(|field| field == b"ssl_check=1")
        && !body.contains(&b'"')
}

/// A provider's validation request that comes in a body, before the provider sends events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Challenge {
    /// Slack expects its challenge back in the response.
    Slack(String),
    /// Slack checks the endpoint's certificate, and expects 200. The request needs no signature.
    SlackSslCheck,
    /// Zoom expects its token back, and the token's HMAC under the key that Zoom shares with the endpoint.
    Zoom(String),
    /// GitHub sends a ping, or GitLab a test, and expects any successful response.
    Ping,
    /// Azure Event Grid expects its validation code back in the response. The request needs no signature.
    EventGrid(String),
}

/// Parses the challenge by which a provider tests the endpoint before it sends events. `None`: this is an event.
pub fn parse_challenge(provider: Handshake, headers: &HeaderMap, body: &[u8]) -> Option<Challenge> {
    match provider {
        Handshake::Slack if is_slack_ssl_check(body) => Some(Challenge::SlackSslCheck),
        Handshake::Slack => {
            let message: SlackChallenge = serde_json::from_slice(body_if_small(body)?).ok()?;
            let is_challenge =
                message.r#type == "url_verification" && is_safe_challenge(&message.challenge);
            is_challenge.then_some(Challenge::Slack(message.challenge))
        }
        Handshake::Zoom => {
            let message: ZoomChallenge = serde_json::from_slice(body_if_small(body)?).ok()?;
            let token = message.payload.plain_token;
            let is_challenge =
                message.event == "endpoint.url_validation" && is_safe_challenge(&token);
            is_challenge.then_some(Challenge::Zoom(token))
        }
        Handshake::Github => {
            (header_text(headers, "x-github-event") == Some("ping")).then_some(Challenge::Ping)
        }
        Handshake::EventGrid if is_unsigned_validation(Some(provider), headers) => {
            let [message]: [GridChallenge; 1] =
                serde_json::from_slice(body_if_small(body)?).ok()?;
            let code = message.data.validation_code;
            is_safe_challenge(&code).then_some(Challenge::EventGrid(code))
        }
        Handshake::Meta
        | Handshake::MicrosoftGraph
        | Handshake::Okta
        | Handshake::Trello
        | Handshake::Bitbucket
        | Handshake::CloudEvents
        | Handshake::EventGrid
        | Handshake::X
        | Handshake::Asana
        | Handshake::Woocommerce => None,
    }
}

/// Recognises the requests that registering a hook causes: GitHub's ping, and the test that enables a hook at GitLab.
pub fn parse_hook_test(
    provider: HookProvider,
    headers: &HeaderMap,
    body: &[u8],
) -> Option<Challenge> {
    match provider {
        HookProvider::Github => parse_challenge(Handshake::Github, headers, body),
        HookProvider::Gitlab
            if header_text(headers, "x-gitlab-event") == Some("Resource Access Token Hook") =>
        {
            let event: GitlabTokenEvent = serde_json::from_slice(body).ok()?;
            (event.object_attributes.name == GITLAB_SAMPLE_TOKEN).then_some(Challenge::Ping)
        }
        HookProvider::Gitlab | HookProvider::Gitea => None,
    }
}

impl Challenge {
    /// Returns the response to a validation request that needs no signature.
    pub fn unsigned_answer(&self) -> Option<HandshakeReply> {
        match self {
            Self::EventGrid(code) => {
                Some(HandshakeReply::json(&json!({ "validationResponse": code })))
            }
            Self::SlackSslCheck => Some(HandshakeReply::text("")),
            Self::Slack(_) | Self::Zoom(_) | Self::Ping => None,
        }
    }

    /// Answers a signed validation request. `None`: none of the `verifiers` can sign the token that Zoom expects.
    pub fn answer(&self, verifiers: &[Verifier], request: Request<'_>) -> Option<HandshakeReply> {
        match self {
            Self::Ping => Some(HandshakeReply::text("")),
            Self::EventGrid(_) | Self::SlackSslCheck => self.unsigned_answer(),
            Self::Slack(challenge) => {
                Some(HandshakeReply::json(&json!({ "challenge": challenge })))
            }
            Self::Zoom(token) => {
                let mut candidates = verifiers.iter();
                let encrypted = candidates.find_map(|verifier| verifier.respond(request, token))?;
                let body = json!({ "plainToken": token, "encryptedToken": encrypted });
                Some(HandshakeReply::json(&body))
            }
        }
    }
}

#[derive(Deserialize)]
struct GitlabTokenEvent {
    object_attributes: GitlabToken,
}

#[derive(Deserialize)]
struct GitlabToken {
    name: String,
}

#[derive(Deserialize)]
struct SlackChallenge {
    r#type: String,
    challenge: String,
}

#[derive(Deserialize)]
struct ZoomChallenge {
    event: String,
    payload: ZoomPayload,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ZoomPayload {
    plain_token: String,
}

#[derive(Deserialize)]
struct GridChallenge {
    data: GridData,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GridData {
    validation_code: String,
}

/// Returns the body unless it is too large for a challenge (a few hundred bytes), which saves parsing it in vain.
pub(crate) fn body_if_small(body: &[u8]) -> Option<&[u8]> {
    (body.len() <= 4 * MAX_CHALLENGE).then_some(body)
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Returns whether a challenge is safe to echo: it isn't too long, and has only visible ASCII and spaces.
pub(crate) fn is_safe_challenge(challenge: &str) -> bool {
    (1..=MAX_CHALLENGE).contains(&challenge.len())
        && challenge.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

#[cfg(test)]
mod tests;
