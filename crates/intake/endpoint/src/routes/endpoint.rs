//! Reads the settings of an endpoint from its Ingestor, so that requests needn't parse them.

use std::{sync::Arc, time::Duration};

use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use ipnet::IpNet;

use super::Policy;
use crate::{
    address,
    challenge::DescribedChallenge,
    event_type::TypeSource,
    handshake::{self, ProviderQuirks},
    replay, split,
};
use api::{
    Ingestor, duration,
    ingestor::{
        Auth, FALLBACK_BYTES, Handshake, HookProvider, Method as AllowedMethod, Placement,
        RateLimit, Register, Reply, ResponseSpec, SecretRef, Webhook,
    },
};
use decide::{forward, media, names::FIELD_ID_SOURCE};
use verify::{Accepted, Descriptor, Misconfigured, SCHEMES, Verifier, pointer::Pointer};

/// Slack gives a receiver 3 s, the least of the providers.
const DEFAULT_RESPONSE_TIMEOUT: &str = "2s";

/// Largest `toleranceSeconds` for which `idempotency.window` is raised without being asked.
const FREE_TOLERANCE: Duration = Duration::from_hours(1);

#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent settings"
)]
pub struct Endpoint {
    pub namespace: String,
    /// Namespace and name of the Ingestor, for the log.
    pub title: Arc<str>,
    pub name: String,
    /// Regions that store the endpoint's events. `None`: the region that receives them.
    pub placement: Option<Placement>,
    pub methods: Vec<Method>,
    /// HTTP methods that the endpoint allows, as the value of the `Allow` header.
    pub allow: HeaderValue,
    /// Media types that the endpoint accepts, in lower case.
    pub content_types: Vec<String>,
    /// True if the Ingestor has `silentAfter`: a request without a body is an event then, whatever its media type.
    pub takes_heartbeats: bool,
    /// Maximum size of a request's body, in bytes.
    pub max_body: usize,
    /// Networks from which the endpoint accepts events. Empty: any.
    pub networks: Vec<IpNet>,
    pub auth: Vec<Auth>,
    /// Rate limit for verified requests of this endpoint.
    pub rate: RateLimit,
    pub replay: Policy,
    /// Field of the body with the event's id.
    id_field: Option<Pointer>,
    /// True if an id in the idempotency header is a duplicate with any body.
    pub(crate) body_may_change: bool,
    /// Set if each entry of a batch becomes an event.
    pub split: Option<split::Settings>,
    pub(crate) type_sources: Vec<TypeSource>,
    /// True if the sender gets 503 instead of 429 and 408.
    pub throttles_with_503: bool,
    /// True if answers have no body.
    pub has_empty_answers: bool,
    /// HTTP status of the response to an accepted event.
    pub accepted: StatusCode,
    /// Destination that must accept an event before its sender gets `accepted`, and the longest wait for that.
    pub after: Option<(String, Duration)>,
    /// Set if the sender gets the response of the Destination in `after`.
    pub reply: Option<Reply>,
    /// False if the Ingestor only forwards or keeps its events, and no `when` or `key` reads their bodies.
    pub reads_body: bool,
    /// Webhook provider whose validation request the endpoint answers before events come.
    pub handshake: Option<Handshake>,
    pub challenge: Option<DescribedChallenge>,
    /// Provider at which the gateways register the endpoint's hook.
    pub registered_at: Option<HookProvider>,
    /// True if an entry of `auth` needs a client certificate.
    pub mutual: bool,
    /// Headers that are never stored in the journal, because they carry credentials.
    pub hidden: Vec<HeaderName>,
}

/// Mistake in the webhook settings of an Ingestor, because of which the Ingestor is not accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct InvalidEndpoint {
    /// Path of the wrong field below `spec.source.webhook`, such as `auth[0].hmac`.
    pub field: String,
    pub why: String,
}

impl Endpoint {
    /// Reads the endpoint's settings from the webhook source of an Ingestor, or names the field that is invalid.
    pub fn of(ingestor: &Ingestor) -> Result<Self, InvalidEndpoint> {
        let webhook = ingestor.spec.source.webhook.as_ref();
        let webhook = webhook.ok_or_else(|| invalid_field("source", &"no webhook"))?;
        if webhook.auth.is_empty() {
            let why = "at least one entry; `none: {}` must be written out";
            return Err(invalid_field("auth", &why));
        }
        check_x_handshake(webhook)?;
        let challenge = webhook.challenge.as_ref().map(DescribedChallenge::new);
        let id_field = webhook.idempotency.field.as_deref().map(Pointer::parse);
        let networks = webhook.allowed_cidrs.iter().map(|text| {
            let parsed: Result<IpNet, _> = text.parse();
            let parsed = parsed.map(address::unmapped);
            parsed.map_err(|error| invalid_field("allowedCIDRs", &format!("{text:?}: {error}")))
        });
        let methods: Vec<_> = webhook.methods.iter().copied().map(http_method).collect();
        let method_names: Vec<_> = methods.iter().map(Method::as_str).collect();
        let hidden = hidden_headers(&webhook.auth);
        let quirks = webhook.handshake.map(handshake::provider_quirks);
        let quirks = quirks.unwrap_or_default();
        let namespace = ingestor.metadata.namespace.clone().unwrap_or_default();
        let name = ingestor.metadata.name.as_deref().unwrap_or_default();
        let type_sources = webhook.event_type_from.iter();
        let content_types = webhook.content_types.iter();
        let lowered_limit = ingestor.spec.lowered_body_limit();
        let max_body = lowered_limit.unwrap_or(webhook.max_body_bytes);
        Ok(Self {
            title: format!("{namespace}/{name}").into(),
            namespace,
            name: name.to_owned(),
            placement: ingestor.spec.placement.clone(),
            allow: HeaderValue::from_str(&method_names.join(", "))
                .map_err(|error| invalid_field("methods", &error))?,
            methods,
            content_types: content_types
                .map(|name| name.to_ascii_lowercase())
                .collect(),
            takes_heartbeats: ingestor.spec.silent_after.is_some(),
            max_body: usize::try_from(max_body).unwrap_or(usize::MAX),
            networks: networks.collect::<Result<_, _>>()?,
            replay: idempotency_policy(webhook, &hidden, quirks)?,
            id_field: id_field
                .transpose()
                .map_err(|why| invalid_field("idempotency.field", &why))?,
            body_may_change: webhook.idempotency.body_may_change,
            split: split::Settings::of(&ingestor.spec, webhook)
                .map_err(|why| invalid_field("split", &why))?,
            type_sources: type_sources.map(|text| TypeSource::parse(text)).collect(),
            throttles_with_503: webhook.response.throttle_with_503,
            has_empty_answers: webhook.response.empty_body,
            challenge: challenge
                .transpose()
                .map_err(|why| invalid_field("challenge", &why))?,
            hidden,
            auth: webhook.auth.clone(),
            rate: webhook.rate_limit,
            accepted: accepted_status(webhook.response.status, quirks)?,
            after: awaited_destination(&webhook.response)?,
            reply: webhook.reply.as_ref().map(checked_reply).transpose()?,
            reads_body: ingestor.spec.makes_observations()
                || ingestor
                    .spec
                    .output
                    .destinations
                    .iter()
                    .any(forward::entry_reads_body),
            handshake: webhook.handshake,
            registered_at: webhook.register.as_ref().map(Register::provider),
            mutual: webhook.auth.iter().any(|auth| auth.mtls.is_some()),
        })
    }

    /// Returns whether the endpoint accepts a media type, whatever its parameters. JSON includes its older type names.
    #[must_use]
    pub fn accepts(&self, content_type: &str) -> bool {
        let Some(essence) = media::essence(content_type) else {
            return false;
        };
        let mut cloud_events = CLOUD_EVENTS.iter();
        let is_json = media::is_plain_json(essence)
            || cloud_events.any(|known| known.eq_ignore_ascii_case(essence));
        let mut accepted = self.content_types.iter();
        accepted.any(|accepted| {
            accepted.eq_ignore_ascii_case(essence) || (accepted == "application/json" && is_json)
        })
    }

    /// Gives a verified request the id in `idempotency.field`, unless its scheme signs one. Senders may change the rest
    /// of the body when they retry.
    #[must_use]
    pub fn with_id_from_body<'a>(&self, accepted: Accepted<'a>, body: &[u8]) -> Accepted<'a> {
        let field = self
            .id_field
            .as_ref()
            .filter(|_| accepted.signed_id.is_none());
        let id = field.and_then(|field| field.text_in(body));
        match id.filter(|id| replay::is_valid_id(id.as_bytes())) {
            Some(id) => Accepted {
                scheme: FIELD_ID_SOURCE,
                signed_id: Some(id.into()),
                is_rewritten: true,
                ..accepted
            },
            None => accepted,
        }
    }

    /// Returns whether a parameter of the query carries a key, by `apiKey.query`.
    #[must_use]
    pub fn is_key_parameter(&self, name: &str) -> bool {
        let mut entries = self.auth.iter().filter_map(|auth| auth.api_key.as_ref());
        entries.any(|entry| entry.query.as_deref() == Some(name))
    }

    /// Returns whether a header's value has a URL with such a parameter, as proxies add it.
    #[must_use]
    pub fn has_key_parameter(&self, value: &[u8]) -> bool {
        let mut names = self
            .auth
            .iter()
            .filter_map(|auth| auth.api_key.as_ref()?.query.as_ref());
        names.any(|name| {
            let mut parameters = value.split(|byte| b"?&".contains(byte)).skip(1);
            parameters.any(|it| {
                it.strip_prefix(name.as_bytes())
                    .is_some_and(|rest| rest.starts_with(b"="))
            })
        })
    }

    /// Returns the mistakes in the settings of `auth` entries, whatever the Secrets contain.
    pub fn misconfigured(&self) -> impl Iterator<Item = InvalidEndpoint> {
        let entries = self.auth.iter().enumerate();
        entries.filter_map(|(index, auth)| {
            let Misconfigured { field, why } = Verifier::check(auth).err()?;
            let field = match field {
                "" => format!("auth[{index}]"),
                field => format!("auth[{index}].{field}"),
            };
            Some(InvalidEndpoint { field, why })
        })
    }

    /// Returns the Secrets that `auth` references, in the order of the entries.
    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.auth.iter().filter_map(secret_ref)
    }
}

fn invalid_field(field: &str, why: &dyn std::fmt::Display) -> InvalidEndpoint {
    InvalidEndpoint {
        field: field.to_owned(),
        why: why.to_string(),
    }
}

/// Checks that the answers to X's handshake, which anybody can get, can't sign an event.
fn check_x_handshake(webhook: &Webhook) -> Result<(), InvalidEndpoint> {
    let signs_body_alone = |auth: &Auth| auth.hmac.as_ref().is_some_and(|it| it.template.is_none());
    let is_safe = matches!(webhook.auth.as_slice(), [only] if signs_body_alone(only));
    if webhook.handshake == Some(Handshake::X) && !is_safe {
        let why = "x needs a single entry in auth, an hmac without template";
        return Err(invalid_field("handshake", &why));
    }
    Ok(())
}

/// Media types of `CloudEvents`, such as a Destination sends. Endpoints that accept JSON accept them, too.
const CLOUD_EVENTS: [&str; 2] = [
    "application/cloudevents+json",
    "application/cloudevents-batch+json",
];

/// Builds the endpoint's idempotency settings, by which repeated deliveries are recognized.
fn idempotency_policy(
    webhook: &Webhook,
    credential_headers: &[HeaderName],
    quirks: ProviderQuirks,
) -> Result<Policy, InvalidEndpoint> {
    let idempotency = &webhook.idempotency;
    let window = duration::parse_within(&idempotency.window, &duration::IDEMPOTENCY_WINDOW)
        .map_err(|error| invalid_field("idempotency.window", &error))?;
    let tolerances = webhook.auth.iter().filter_map(|auth| {
        let of_hmac = auth.hmac.as_ref().and_then(|it| it.tolerance_seconds);
        of_hmac.or_else(|| auth.public_key.as_ref()?.tolerance_seconds)
    });
    let tolerance = Duration::from_secs(tolerances.max().unwrap_or_default().into());
    if tolerance > window.max(FREE_TOLERANCE) {
        let why = format!(
            "must be at least toleranceSeconds, {}s, so that a captured request can't pass as a new one",
            tolerance.as_secs()
        );
        return Err(invalid_field("idempotency.window", &why));
    }
    // The window covers the seconds for which a signature is valid (`lasts`), or a replay could pass as a new event.
    let lifetimes = schemes(&webhook.auth).map(|(scheme, auth)| scheme.lasts(auth));
    let window = window.max(Duration::from_secs(
        lifetimes.max().unwrap_or_default().into(),
    ));
    let header = HeaderName::from_bytes(idempotency.header.as_bytes())
        .map_err(|error| invalid_field("idempotency.header", &error))?;
    if credential_headers.contains(&header) {
        let why = format!("{header} carries a credential, and an event's id is stored and shown");
        return Err(invalid_field("idempotency.header", &why));
    }
    Ok(Policy {
        header,
        window,
        by_content: idempotency.by_content || quirks.body_identifies_delivery,
    })
}

/// Returns the HTTP status for an accepted event: the Ingestor's `response.status`, adapted to the provider.
fn accepted_status(configured: u16, quirks: ProviderQuirks) -> Result<StatusCode, InvalidEndpoint> {
    match configured {
        200 => Ok(StatusCode::OK),
        // 202 is the default, so it may not be a deliberate choice. This provider would treat it as a failure.
        202 if quirks.wants_200 => Ok(StatusCode::OK),
        202 => Ok(StatusCode::ACCEPTED),
        204 => Ok(StatusCode::NO_CONTENT),
        other => Err(invalid_field(
            "response.status",
            &format!("{other} is none of 200, 202, 204"),
        )),
    }
}

fn awaited_destination(
    response: &ResponseSpec,
) -> Result<Option<(String, Duration)>, InvalidEndpoint> {
    let text = response
        .timeout
        .as_deref()
        .unwrap_or(DEFAULT_RESPONSE_TIMEOUT);
    let timeout = duration::parse(text).or_else(|error| parse_millis(text).ok_or(error));
    let timeout = timeout.map_err(|error| invalid_field("response.timeout", &error))?;
    Ok(response.after.clone().map(|name| (name, timeout)))
}

/// Reads a wait that isn't in whole seconds: `2500ms` or `2.5s`.
fn parse_millis(text: &str) -> Option<Duration> {
    if let Some(millis) = text.strip_suffix("ms") {
        return millis.parse().ok().map(Duration::from_millis);
    }
    let (seconds, fraction) = text.strip_suffix('s')?.split_once('.')?;
    format!("{seconds}{fraction:0<3.3}")
        .parse()
        .ok()
        .map(Duration::from_millis)
}

/// Checks what a CRD can't: it counts characters, and reads no JSON.
fn checked_reply(reply: &Reply) -> Result<Reply, InvalidEndpoint> {
    let invalid = |why: String| invalid_field("reply.fallback.body", &why);
    if let Some(fallback) = reply.fallback.as_ref().filter(|it| !it.body.is_empty()) {
        if fallback.body.len() > FALLBACK_BYTES {
            return Err(invalid(format!("must have at most {FALLBACK_BYTES} bytes")));
        }
        if fallback.content_type == "application/json" {
            let parsed = serde_json::from_str::<serde_json::Value>(&fallback.body);
            parsed.map_err(|error| {
                invalid(format!(
                    "is no JSON ({error}): correct it, or set contentType"
                ))
            })?;
        }
    }
    Ok(reply.clone())
}

/// Returns the Secret of an `auth` entry. The entry `none` has no Secret.
#[must_use]
pub fn secret_ref(auth: &Auth) -> Option<&SecretRef> {
    Descriptor::find(auth)?.secret(auth)
}

const fn http_method(method: AllowedMethod) -> Method {
    match method {
        AllowedMethod::Post => Method::POST,
        AllowedMethod::Put => Method::PUT,
        AllowedMethod::Patch => Method::PATCH,
    }
}

/// Returns the request headers that are never stored in the journal: credentials of any scheme, and the headers
/// that `auth` names. A provider may send a signature for a scheme that the endpoint doesn't use.
fn hidden_headers(auth: &[Auth]) -> Vec<HeaderName> {
    let of_all_schemes = SCHEMES.iter().flat_map(|scheme| scheme.about.headers);
    let configured = schemes(auth).flat_map(|(scheme, auth)| scheme.headers(auth));
    let scheme_headers = of_all_schemes.cloned().chain(configured);
    let credentials = scheme_headers.filter(|header| !header.stored);
    let providers = SCHEMES.iter().filter_map(|scheme| scheme.about.provider);
    let signature_aliases = providers.flat_map(|provider| provider.copies);
    let mut names = vec![header::COOKIE, header::PROXY_AUTHORIZATION];
    names.extend(credentials.filter_map(|header| header.to_name()));
    names.extend(signature_aliases.map(|name| HeaderName::from_static(name)));
    names
}

/// Returns the entries of `auth`, each with the scheme by which it verifies requests.
fn schemes(auth: &[Auth]) -> impl Iterator<Item = (&'static Descriptor, &Auth)> {
    let entries = auth.iter();
    entries.filter_map(|auth| Some((Descriptor::find(auth)?, auth)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ingestor(webhook: serde_json::Value) -> Ingestor {
        let ingestor = serde_json::from_value(json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
            "metadata": { "name": "a", "namespace": "team" },
            "spec": {
                "source": { "webhook": webhook },
                "normalize": {
                    "category": { "value": "security" }, "severity": { "value": "info" },
                    "eventType": { "value": "x" },
                },
            },
        }));
        ingestor.unwrap()
    }

    #[test]
    fn window_covers_signature_lifetime() {
        let window = |auth: serde_json::Value| {
            let webhook = json!({ "auth": [auth], "idempotency": { "window": "10s" } });
            Endpoint::of(&ingestor(webhook)).unwrap().replay.window
        };
        let secret = json!({ "secretRef": { "name": "s" } });
        assert_eq!(window(json!({ "github": secret })).as_secs(), 10);
        assert_eq!(window(json!({ "stripe": secret })).as_secs(), 600);
    }

    #[test]
    fn a_long_tolerance_needs_a_window_as_long() {
        let of = |window: &str| {
            let hmac = json!({
                "secretRef": { "name": "s" }, "header": "X-Sig", "template": "{timestamp}{body}",
                "timestampHeader": "X-Time", "toleranceSeconds": 7_200,
            });
            Endpoint::of(&ingestor(
                json!({ "auth": [{ "hmac": hmac }], "idempotency": { "window": window } }),
            ))
        };
        assert_eq!(of("1h").unwrap_err().field, "idempotency.window");
        assert!(of("2h").is_ok());
    }

    #[test]
    fn providers_get_their_status_and_replay_policy() {
        let of = |handshake: Option<&str>, status: u16| {
            let webhook = json!({
                "auth": [{ "hmac": { "header": "X-Sig", "secretRef": { "name": "s" } } }],
                "handshake": handshake, "response": { "status": status },
            });
            let endpoint = Endpoint::of(&ingestor(webhook)).unwrap();
            (endpoint.accepted.as_u16(), endpoint.replay.by_content)
        };
        for (handshake, accepted, by_content) in [
            (None, 202, false),
            (Some("github"), 202, false),
            (Some("microsoftGraph"), 202, false),
            (Some("trello"), 202, true),
            (Some("meta"), 200, true),
            (Some("okta"), 200, true),
            (Some("zoom"), 200, true),
        ] {
            assert_eq!(of(handshake, 202), (accepted, by_content), "{handshake:?}");
        }
        assert_eq!(of(Some("zoom"), 204).0, 204);
    }

    #[test]
    fn credential_never_becomes_event_id() {
        let of = |header: &str| {
            Endpoint::of(&ingestor(json!({
                "auth": [{ "apiKey": { "header": "X-Key", "secretRef": { "name": "s" } } }],
                "idempotency": { "header": header },
            })))
        };
        // Gitea sends the signature of GitHub's header under its own name, too.
        for credential in [
            "x-key",
            "Authorization",
            "cookie",
            "Webhook-Signature",
            "X-Gitea-Signature",
        ] {
            let refused = of(credential).unwrap_err();
            assert_eq!(refused.field, "idempotency.header", "{refused}");
        }
        assert!(of("X-Delivery").is_ok());
    }
}
