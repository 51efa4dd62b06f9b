//! Builds the problem documents (RFC 9457) that tell senders why their requests were refused.
//!
//! A 404 has one form, whatever its cause; a 401 never says which step failed.

use std::{borrow::Cow, time::Duration};

use http::StatusCode;
use serde::Serialize;

use verify::{Rejected, Rejection};

/// Version of the rules for senders (`docs/contract.md`). The JSON document of every refusal names it.
pub const CONTRACT_VERSION: &str = "v1alpha1";

/// Media type of the JSON document that tells a sender why its request was refused (RFC 9457).
pub const MEDIA_TYPE: &str = "application/problem+json";

/// Reason why a request is refused. It is also the label of a metric, so the number of reasons is small.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// The request is malformed: for example, `Host` is missing, or the idempotency key is invalid.
    Malformed,
    /// The request's body is not what its media type says.
    InvalidBody,
    /// No entry of `auth` accepts the request.
    Unauthorized,
    /// The client's address is not allowed.
    AddressRefused,
    /// The request is signed for another tenant than the endpoint's.
    TenantRefused,
    /// There is no endpoint at this path: the path is unknown, or the Ingestor that owns it is disabled.
    NotFound,
    MethodNotAllowed,
    /// The request's body came too slowly.
    Timeout,
    /// The request's idempotency key came before with another body.
    KeyConflict,
    TooLarge,
    UriTooLong,
    UnsupportedMediaType,
    UnsupportedEncoding,
    HeadersTooLarge,
    /// Too many requests of the client's address have failed.
    AddressLimited,
    EndpointLimited,
    /// The rate limit of the endpoint's namespace is reached.
    TenantLimited,
    /// The Ingestor's part of the journal's disk space is full.
    BacklogFull,
    /// Too many request bodies are in memory.
    Overloaded,
    /// The gateway is shutting down, and accepts no more events.
    Draining,
    /// The journal can't store events now.
    JournalUnavailable,
    /// The gateway has not read all Ingestors yet.
    NotInSync,
    /// The path is unknown, and the API server doesn't show new Ingestors to the gateway.
    Blind,
    /// The endpoint accepts no events, because its Ingestor has no usable secret or no valid rules for events.
    Closed,
    /// The sender went away before its request was complete.
    Aborted,
    /// The event is stored, but the Destination in `response.after` hasn't accepted it in time, or it is on one volume
    /// while the store is away.
    NotDelivered,
}

/// A refused request, with everything that the response says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub kind: Kind,
    /// HTTP status of the response. It is the usual one for `kind`, unless the sender needs another one.
    pub status: StatusCode,
    /// Explanation for the sender, which never contains anything secret.
    pub detail: Cow<'static, str>,
    /// How long the sender should wait before it tries again.
    pub retry_after: Option<Duration>,
    /// Rate limit that was reached, for the `RateLimit` headers of the response.
    pub limit: Option<Limit>,
    /// Details for the operator of the endpoint, instead of `detail`. The sender never gets them.
    pub inside: Option<Box<Inside>>,
}

/// Details of a refused request for the operator of the endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inside {
    /// Word for the reason of the refusal, in the log and in the Ingestor's status.
    pub reason: &'static str,
    pub detail: Cow<'static, str>,
}

/// Exceeded rate limit, for the headers `RateLimit` and `RateLimit-Policy` (draft-ietf-httpapi-ratelimit-headers-10).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// Scope of the rate limit: `endpoint` or `tenant`.
    pub of: &'static str,
    /// Number of requests that the rate limit allows at once.
    pub burst: u32,
    /// Number of seconds after which `burst` requests are allowed at once again.
    pub window: u32,
}

impl Limit {
    /// Describes a rate limit whose scope is `of` (`endpoint` or `tenant`). Its whole `burst` refills in `window`.
    #[must_use]
    pub fn of(of: &'static str, burst: u32, window: Duration) -> Self {
        let window = u32::try_from(window.as_secs()).unwrap_or(u32::MAX).max(1);
        Self { of, burst, window }
    }
}

#[derive(Serialize)]
struct Document<'a> {
    r#type: &'static str,
    title: &'static str,
    status: u16,
    detail: &'a str,
    request_id: &'a str,
    contract_version: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after: Option<u64>,
}

impl Kind {
    /// All reasons for refusing a request, in the order of the declaration.
    pub const ALL: [Self; 26] = [
        Self::Malformed,
        Self::InvalidBody,
        Self::Unauthorized,
        Self::AddressRefused,
        Self::TenantRefused,
        Self::NotFound,
        Self::MethodNotAllowed,
        Self::Timeout,
        Self::KeyConflict,
        Self::TooLarge,
        Self::UriTooLong,
        Self::UnsupportedMediaType,
        Self::UnsupportedEncoding,
        Self::HeadersTooLarge,
        Self::AddressLimited,
        Self::EndpointLimited,
        Self::TenantLimited,
        Self::BacklogFull,
        Self::Overloaded,
        Self::Draining,
        Self::JournalUnavailable,
        Self::NotInSync,
        Self::Blind,
        Self::Closed,
        Self::Aborted,
        Self::NotDelivered,
    ];

    /// Returns the default HTTP status for this refusal reason, which [`Problem::in_5xx`] may override.
    #[must_use]
    pub const fn status(self) -> StatusCode {
        match self {
            Self::Malformed | Self::InvalidBody | Self::Aborted => StatusCode::BAD_REQUEST,
            Self::Unauthorized => StatusCode::UNAUTHORIZED,
            Self::AddressRefused | Self::TenantRefused => StatusCode::FORBIDDEN,
            Self::NotFound => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::Timeout => StatusCode::REQUEST_TIMEOUT,
            Self::KeyConflict => StatusCode::CONFLICT,
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::UriTooLong => StatusCode::URI_TOO_LONG,
            Self::UnsupportedMediaType | Self::UnsupportedEncoding => {
                StatusCode::UNSUPPORTED_MEDIA_TYPE
            }
            Self::HeadersTooLarge => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::AddressLimited
            | Self::EndpointLimited
            | Self::TenantLimited
            | Self::BacklogFull => StatusCode::TOO_MANY_REQUESTS,
            // `NotInSync`: Ingestors aren't loaded yet. `Blind`: the API server refuses their watch. `Closed`: the
            // endpoint lacks usable keys or rules.
            Self::Overloaded
            | Self::Draining
            | Self::JournalUnavailable
            | Self::NotInSync
            | Self::Blind
            | Self::Closed
            | Self::NotDelivered => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Returns the label of this refusal reason in metrics, the log and the Ingestor's status. `NotInSync`: the gateway
    /// is still loading Ingestors. `Blind`: it may not watch them. `Closed`: the endpoint lacks usable keys or rules.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::InvalidBody => "invalid_body",
            Self::Unauthorized => "unauthorized",
            Self::AddressRefused => "address_refused",
            Self::TenantRefused => "tenant_refused",
            Self::NotFound => "not_found",
            Self::MethodNotAllowed => "method_not_allowed",
            Self::Timeout => "timeout",
            Self::KeyConflict => "key_conflict",
            Self::TooLarge => "too_large",
            Self::UriTooLong => "uri_too_long",
            Self::UnsupportedMediaType => "media_type",
            Self::UnsupportedEncoding => "encoding",
            Self::HeadersTooLarge => "headers_too_large",
            Self::AddressLimited => "address_limited",
            Self::EndpointLimited => "endpoint_limited",
            Self::TenantLimited => "tenant_limited",
            Self::BacklogFull => "backlog_full",
            Self::Overloaded => "overloaded",
            Self::Draining => "draining",
            Self::JournalUnavailable => "journal_unavailable",
            Self::NotInSync => "not_in_sync",
            Self::Blind => "blind",
            Self::Closed => "closed",
            Self::Aborted => "aborted",
            Self::NotDelivered => "not_delivered",
        }
    }

    /// Returns the RFC 9457 problem `type` for this refusal reason. All 503s share one type, including Ingestors that
    /// aren't loaded yet (`NotInSync`) or can't be watched (`Blind`), and an endpoint without keys or rules (`Closed`).
    #[must_use]
    pub const fn urn(self) -> &'static str {
        match self {
            Self::Malformed | Self::Aborted => "urn:zen-fabric:problem:malformed",
            Self::InvalidBody => "urn:zen-fabric:problem:invalid-body",
            Self::Unauthorized => "urn:zen-fabric:problem:unauthorized",
            Self::AddressRefused | Self::TenantRefused => "urn:zen-fabric:problem:forbidden",
            Self::NotFound => "urn:zen-fabric:problem:not-found",
            Self::MethodNotAllowed => "urn:zen-fabric:problem:method-not-allowed",
            Self::Timeout => "urn:zen-fabric:problem:timeout",
            Self::KeyConflict => "urn:zen-fabric:problem:key-conflict",
            Self::TooLarge => "urn:zen-fabric:problem:too-large",
            Self::UriTooLong => "urn:zen-fabric:problem:uri-too-long",
            Self::UnsupportedMediaType => "urn:zen-fabric:problem:media-type",
            Self::UnsupportedEncoding => "urn:zen-fabric:problem:encoding",
            Self::HeadersTooLarge => "urn:zen-fabric:problem:headers-too-large",
            Self::AddressLimited | Self::EndpointLimited | Self::TenantLimited => {
                "urn:zen-fabric:problem:rate-limited"
            }
            Self::BacklogFull => "urn:zen-fabric:problem:backlog-full",
            Self::Overloaded
            | Self::Draining
            | Self::JournalUnavailable
            | Self::NotInSync
            | Self::Blind
            | Self::Closed
            | Self::NotDelivered => "urn:zen-fabric:problem:unavailable",
        }
    }

    /// Returns the `title` in the JSON document that tells the sender why its request was refused.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Malformed => "Bad request",
            Self::InvalidBody => "The body can't be read",
            Self::Unauthorized => "Not verified",
            Self::AddressRefused | Self::TenantRefused => "Not allowed",
            Self::NotFound => "No such endpoint",
            Self::MethodNotAllowed => "Method not allowed",
            Self::Timeout => "The body came too slowly",
            Self::KeyConflict => "Key used with another payload",
            Self::TooLarge => "The body is too large",
            Self::UriTooLong => "The request target is too long",
            Self::UnsupportedMediaType => "Media type not accepted",
            Self::UnsupportedEncoding => "Content encoding not accepted",
            Self::HeadersTooLarge => "The header is too large",
            Self::AddressLimited => "Too many failed requests",
            Self::EndpointLimited | Self::TenantLimited => "Too many requests",
            Self::BacklogFull => "The endpoint's backlog is full",
            Self::Overloaded => "Overloaded",
            Self::Draining => "Shutting down",
            Self::JournalUnavailable => "Not able to store events",
            Self::NotInSync => "Starting",
            Self::Blind => "Not able to look up endpoints",
            Self::Closed => "The endpoint is closed",
            Self::Aborted => "The request is incomplete",
            Self::NotDelivered => "Not delivered yet",
        }
    }

    /// Returns whether this refusal counts against the limit for failed requests of the client's address. Rate
    /// limits and the gateway's own troubles don't count, because a correct sender meets them, too.
    #[must_use]
    pub const fn charges_address(self) -> bool {
        !matches!(self.status().as_u16(), 409 | 429 | 503)
    }

    /// Builds the HTTP problem response for this refusal reason, with `detail` for the sender and the default
    /// `Retry-After`. It has no exceeded rate limit (`limit`) and no operator-only note (`inside`) yet.
    #[must_use]
    pub fn because(self, detail: impl Into<Cow<'static, str>>) -> Problem {
        Problem {
            kind: self,
            status: self.status(),
            detail: detail.into(),
            retry_after: self.default_retry_after(),
            limit: None,
            inside: None,
        }
    }

    /// Returns the default `Retry-After`: 1 s if the cause soon passes, such as a start (`NotInSync`), and 5 s if it
    /// may last, such as a full disk, a forbidden watch (`Blind`) or missing keys (`Closed`). `None`: don't retry.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a new kind is not worth a retry unless it says so"
    )]
    const fn default_retry_after(self) -> Option<Duration> {
        match self {
            Self::Draining | Self::NotInSync | Self::Overloaded | Self::AddressLimited => {
                Some(Duration::from_secs(1))
            }
            Self::JournalUnavailable
            | Self::Blind
            | Self::Closed
            | Self::BacklogFull
            | Self::NotDelivered => Some(Duration::from_secs(5)),
            _ => None,
        }
    }
}

impl Problem {
    #[must_use]
    pub fn too_large(max: usize) -> Self {
        Kind::TooLarge.because(format!("the body has more than {max} bytes"))
    }

    /// Creates the refusal of a request that no entry of `auth` accepts. The sender learns the reason only if its
    /// header `X-Zen-Contract-Version` or `X-Request-Id` is wrong, or if a valid signature is for another tenant.
    #[must_use]
    pub fn unverified(rejection: Rejection) -> Self {
        let mut problem = match rejection.why {
            Rejected::UnsupportedVersion => {
                Kind::Malformed.because("X-Zen-Contract-Version must be v1alpha1")
            }
            Rejected::RequestId => Kind::Malformed.because("X-Request-Id must be a UUID"),
            Rejected::OtherTenant => {
                Kind::TenantRefused.because("the endpoint is another tenant's")
            }
            Rejected::MissingSignature
            | Rejected::Malformed
            | Rejected::BadSignature
            | Rejected::UnknownKey
            | Rejected::Stale => Kind::Unauthorized.because("the request was not verified"),
        };
        // The exact cause goes into `inside`, the note that only the log and the Ingestor's status show.
        problem.inside = Some(Box::new(Inside {
            reason: rejection.why.label(),
            detail: rejection.detail,
        }));
        problem
    }

    /// Returns the problem with a status of 408 or 429 replaced by 503, for a sender that retries only after a 5xx.
    #[must_use]
    pub fn in_5xx(mut self) -> Self {
        let retryable = [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT];
        if retryable.contains(&self.status) {
            self.status = StatusCode::SERVICE_UNAVAILABLE;
        }
        self
    }

    /// Adds an explanation that only the operator sees, in the log and in the Ingestor's status.
    #[must_use]
    pub fn with_operator_note(self, detail: impl Into<Cow<'static, str>>) -> Self {
        let reason = self.kind.label();
        self.with_operator_reason(reason, detail)
    }

    /// Sets the internal note (`inside`), which the log and the Ingestor's status show and the sender never gets.
    /// `reason` overrides the default reason label, for cases in which that label would suggest the wrong fix.
    #[must_use]
    pub fn with_operator_reason(
        mut self,
        reason: &'static str,
        detail: impl Into<Cow<'static, str>>,
    ) -> Self {
        self.inside = Some(Box::new(Inside {
            reason,
            detail: detail.into(),
        }));
        self
    }

    /// Returns the reason label and the detail for the log and the Ingestor's status. They come from the internal note
    /// (`inside`) if there is one, and otherwise from what the sender is told.
    #[must_use]
    pub fn explained(&self) -> (&'static str, &str) {
        match &self.inside {
            Some(note) => (note.reason, &note.detail),
            None => (self.kind.label(), &self.detail),
        }
    }

    /// Returns the number of seconds for the `Retry-After` header, rounded up.
    #[must_use]
    pub fn retry_seconds(&self) -> Option<u64> {
        self.retry_after
            .map(|after| after.as_secs() + u64::from(after.subsec_nanos() > 0))
    }

    /// Returns the document that tells the sender why its request was refused, as JSON.
    #[must_use]
    pub fn to_json(&self, request_id: &str) -> Vec<u8> {
        let document = Document {
            r#type: self.kind.urn(),
            title: self.kind.title(),
            status: self.status.as_u16(),
            detail: &self.detail,
            request_id,
            contract_version: CONTRACT_VERSION,
            retry_after: self.retry_seconds(),
        };
        // A usual document has 300 bytes.
        let mut text = Vec::with_capacity(384);
        // Strings and numbers always serialize.
        serde_json::to_writer(&mut text, &document).unwrap_or_default();
        text
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_kind_has_own_label_and_document() {
        let labels: BTreeSet<_> = Kind::ALL.iter().map(|kind| kind.label()).collect();
        assert_eq!(labels.len(), Kind::ALL.len());
        for kind in Kind::ALL {
            let text = kind.because("why").to_json("the-id");
            let document: serde_json::Value = serde_json::from_slice(&text).unwrap();
            let status = kind.status().as_u16();
            assert_eq!(document["status"], status);
            assert_eq!(document["request_id"], "the-id");
            assert_eq!(document["contract_version"], CONTRACT_VERSION);
            // These compute their own wait.
            let is_rate_limit = matches!(kind, Kind::EndpointLimited | Kind::TenantLimited);
            let has_wait = document.get("retry_after").is_some();
            assert_eq!(
                has_wait,
                matches!(status, 429 | 503) && !is_rate_limit,
                "{kind:?}"
            );
        }
    }

    #[test]
    fn manual_explains_every_reason() {
        let page = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/troubleshooting.md"
        );
        let page = std::fs::read_to_string(page).unwrap();
        let kinds = Kind::ALL.iter().map(|kind| kind.label());
        let refusals = Rejected::ALL.iter().map(|why| why.label());
        for reason in
            kinds
                .chain(refusals)
                .chain(["keys_away", "no_region", crate::split::BATCH_TOO_LARGE])
        {
            let word = format!("`{reason}`");
            assert!(
                page.contains(&word),
                "{word} isn't in docs/troubleshooting.md"
            );
        }
    }

    #[test]
    fn temporary_problems_can_become_5xx() {
        for kind in Kind::ALL {
            let (own, other) = (kind.status().as_u16(), kind.because("").in_5xx());
            let expected = if matches!(own, 408 | 429) { 503 } else { own };
            assert_eq!(other.status.as_u16(), expected, "{kind:?}");
            let text: serde_json::Value = serde_json::from_slice(&other.to_json("")).unwrap();
            assert_eq!(text["status"], expected);
        }
    }

    #[test]
    fn retry_after_is_rounded_up() {
        let mut problem = Kind::EndpointLimited.because("");
        problem.retry_after = Some(Duration::from_millis(1_001));
        assert_eq!(problem.retry_seconds(), Some(2));
    }
}
