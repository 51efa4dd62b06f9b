//! Reads the answers of an OAuth 2.0 token endpoint, and decides when to ask it again. It does no I/O.

use std::time::{Duration, Instant};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use http::{HeaderValue, StatusCode};
use serde_json::Value;

use crate::{forward::health::problem, stated_time};
use api::destination::DestinationReason;
use base::{Millis, backoff::doubled};
use delivery::error_codes::is_error_code;
use reports::facts::ForwardProblem;

/// Shortest time between two requests for a token.
const ASK_EVERY: Duration = Duration::from_secs(10);

/// Time before a token's end from which it is renewed. A busy queue has three lookups in it.
const RENEW_BEFORE: Duration = Duration::from_secs(30);

/// Age at which a token without a lifetime is renewed.
const RENEW_UNLIMITED_AFTER: Duration = Duration::from_mins(5);

/// Longest pause between two requests for a token. It makes 744 in a month, and providers' quotas begin at 1,000.
const LONGEST_PAUSE: Duration = Duration::from_hours(1);

/// Number of 403s without a success between them after which a token is renewed. One may be about its event.
const FORBIDDEN_UNTIL_RENEWAL: u32 = 3;

/// Fields with a token's lifetime, and with the time of its end.
const LIFETIME_FIELDS: [&str; 2] = ["expires_in", "expiresIn"];
const END_FIELDS: [&str; 6] = [
    "expires_at",
    "expiresAt",
    "expires_on",
    "expires",
    "expiration",
    "expiry",
];

/// Maximum length of a token, in bytes. Few servers take a longer header.
const MAX_TOKEN_BYTES: usize = 16 * 1_024;

pub(super) struct Token {
    /// Value of the header `authorization`.
    header: HeaderValue,
    lifetime: Option<Duration>,
    /// True if a lifetime or an end is 0 or -1, which some endpoints write for a token that doesn't expire.
    may_be_unlimited: bool,
}

impl Token {
    /// Reads the answer of a token endpoint (RFC 6749, 5.1 and 5.2). The error has only the status and an error code.
    pub(super) fn from_answer(
        status: StatusCode,
        body: &[u8],
        server_time: Millis,
    ) -> Result<Self, String> {
        let answer: Value = serde_json::from_slice(body).unwrap_or_default();
        let text = |field| answer.get(field).and_then(Value::as_str);
        let token = text("access_token").filter(|token| status.is_success() && !token.is_empty());
        let Some(token) = token else {
            return Err(match text("error").filter(|error| is_error_code(error)) {
                Some(error) => format!("{status}, {error}"),
                None if status.is_success() => {
                    format!("{status}, but no JSON with an access_token")
                }
                None => status.to_string(),
            });
        };
        // Apigee writes `BearerToken`.
        let is_bearer =
            |kind: &str| kind.is_empty() || kind.to_ascii_lowercase().contains("bearer");
        if !text("token_type").is_none_or(is_bearer) {
            return Err(format!("{status}, but a token_type other than Bearer"));
        }
        let header = HeaderValue::try_from(format!("Bearer {token}")).ok();
        let header = header.filter(|_| token.len() <= MAX_TOKEN_BYTES);
        let mut header =
            header.ok_or_else(|| format!("{status}, but a token that no header can have"))?;
        header.set_sensitive(true);
        // The earlier end counts. Zero may stand for "no end" or a wrong clock, so it counts only if there is no other.
        let lifetimes = [
            stated_lifetime(&answer, server_time),
            jwt_lifetime(token, server_time),
        ];
        let lifetimes = lifetimes.into_iter().flatten();
        let lifetime = lifetimes.min_by_key(|it| (it.is_zero(), *it));
        let mut fields = LIFETIME_FIELDS.iter().chain(&END_FIELDS);
        let may_be_unlimited = fields.any(|field| {
            matches!(
                field_text(&answer, field).as_deref(),
                Some("0" | "0.0" | "-1")
            )
        });
        Ok(Self {
            header,
            lifetime,
            may_be_unlimited,
        })
    }
}

/// Some servers write numbers as strings, so both become texts.
fn field_text(answer: &Value, field: &str) -> Option<String> {
    let value = answer.get(field)?;
    Some(
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned),
    )
}

fn stated_lifetime(answer: &Value, now: Millis) -> Option<Duration> {
    let span = |field| {
        // Some endpoints write the Unix time of the end here. One that has passed is a span of decades.
        let text = field_text(answer, field)?;
        let until_end = stated_time::time_until(&text, now).filter(|it| !it.is_zero());
        until_end.or_else(|| stated_time::span(&text))
    };
    let until_end = |field| stated_time::time_until(&field_text(answer, field)?, now);
    let lifetime = LIFETIME_FIELDS.into_iter().find_map(span);
    lifetime.or_else(|| END_FIELDS.into_iter().find_map(until_end))
}

/// Reads the claim `exp`. The signature needs no check, because the token comes from its issuer.
fn jwt_lifetime(token: &str, now: Millis) -> Option<Duration> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    stated_time::time_until(&claims.get("exp")?.to_string(), now)
}

struct HeldToken {
    header: HeaderValue,
    renew_at: Instant,
    expires_at: Option<Instant>,
    /// True if the endpoint has issued it again after its end, so each further lifetime is believed.
    was_prolonged: bool,
    /// True if the receiver has answered 401. That may be about one event, so the token serves until it is replaced.
    was_unauthorized: bool,
    forbidden_in_a_row: u32,
}

impl HeldToken {
    const fn was_refused(&self) -> bool {
        self.was_unauthorized || self.forbidden_in_a_row >= FORBIDDEN_UNTIL_RENEWAL
    }
}

/// What an endpoint means by a lifetime of zero.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ZeroLifetime {
    #[default]
    NotSeen,
    /// Its first token had it, so the next one decides.
    Unclear,
    /// It has stated other lifetimes, so such a token is in its last second.
    Expired,
    /// It states no other, so its tokens don't expire.
    Unlimited,
}

/// The token of one Destination, and the result of the last request for one.
#[derive(Default)]
pub(super) struct TokenState {
    token: Option<HeldToken>,
    asked_at: Option<Instant>,
    /// End of the wait that the endpoint has asked for.
    paused_until: Option<Instant>,
    /// Number of refused tokens that were replaced since the receiver last accepted one.
    replaced_in_vain: u32,
    zero_lifetime: ZeroLifetime,
    failure: Option<ForwardProblem>,
}

impl TokenState {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let pause = match self.token.as_ref().filter(|token| now < token.renew_at) {
            Some(token) if token.was_refused() => {
                doubled(ASK_EVERY, self.replaced_in_vain, LONGEST_PAUSE)
            }
            Some(_) => return false,
            None => ASK_EVERY,
        };
        let earliest = self.asked_at.map(|at| at + pause).max(self.paused_until);
        earliest.is_none_or(|at| now >= at)
    }

    /// Takes the result of a request. A token's lifetime, and the pause before the next request, count from `asked_at`.
    pub(super) fn record_answer(
        &mut self,
        answer: Result<Token, ForwardProblem>,
        asked_at: Instant,
    ) {
        self.asked_at = Some(asked_at);
        self.failure = answer.as_ref().err().cloned();
        let Ok(Token {
            header,
            lifetime,
            may_be_unlimited,
        }) = answer
        else {
            self.token.take_if(|token| token.was_unauthorized);
            return;
        };
        let earlier = self.token.take();
        if earlier.as_ref().is_some_and(HeldToken::was_refused) {
            self.replaced_in_vain = self.replaced_in_vain.saturating_add(1);
        }
        let stated_end = self
            .interpret(lifetime, may_be_unlimited)
            .map(|it| asked_at + it);
        // A cache may repeat a token with its first lifetime. Only a token that is issued after its end was prolonged.
        let same = earlier.filter(|it| it.header == header);
        let known_end = same.as_ref().and_then(|it| it.expires_at);
        let has_ended = known_end.is_some_and(|end| end <= asked_at);
        let was_prolonged = lifetime.is_some_and(|it| !it.is_zero())
            && (has_ended || same.is_some_and(|it| it.was_prolonged));
        let known_end =
            known_end.filter(|_| !was_prolonged && self.zero_lifetime != ZeroLifetime::Unlimited);
        let expires_at = stated_end.into_iter().chain(known_end).min();
        let fresh_for = expires_at.map_or(RENEW_UNLIMITED_AFTER, |end| {
            end.saturating_duration_since(asked_at + RENEW_BEFORE)
        });
        self.token = Some(HeldToken {
            header,
            renew_at: asked_at + fresh_for,
            expires_at,
            was_prolonged,
            was_unauthorized: false,
            forbidden_in_a_row: 0,
        });
    }

    /// Learns what the endpoint means by zero, and returns the lifetime that counts. `None`: there is no end.
    fn interpret(
        &mut self,
        lifetime: Option<Duration>,
        may_be_unlimited: bool,
    ) -> Option<Duration> {
        self.zero_lifetime = match (lifetime?.is_zero() && may_be_unlimited, self.zero_lifetime) {
            (false, _) | (true, ZeroLifetime::Expired) => ZeroLifetime::Expired,
            (true, ZeroLifetime::NotSeen) => ZeroLifetime::Unclear,
            (true, ZeroLifetime::Unclear | ZeroLifetime::Unlimited) => ZeroLifetime::Unlimited,
        };
        lifetime.filter(|_| self.zero_lifetime != ZeroLifetime::Unlimited)
    }

    /// Returns whether the last request has brought a token that ends by `time`.
    pub(super) fn got_token_ending_by(&self, time: Instant) -> bool {
        let end = self.token.as_ref().and_then(|token| token.expires_at);
        self.failure.is_none() && end.is_some_and(|end| end <= time)
    }

    /// Records the wait that the endpoint has asked for.
    pub(super) fn pause(&mut self, wait: Duration, now: Instant) {
        self.paused_until = Some(now + wait.min(LONGEST_PAUSE));
    }

    /// Records the receiver's response to a request with this header.
    pub(super) fn record_use(&mut self, header: &HeaderValue, status: StatusCode) {
        let Some(token) = self.token.as_mut().filter(|token| token.header == *header) else {
            return;
        };
        if status.is_success() {
            // Earlier refusals were about their events.
            (token.was_unauthorized, token.forbidden_in_a_row) = (false, 0);
            self.replaced_in_vain = 0;
        } else if status == StatusCode::UNAUTHORIZED {
            token.was_unauthorized = true;
        } else if status == StatusCode::FORBIDDEN {
            token.forbidden_in_a_row = token.forbidden_in_a_row.saturating_add(1);
        }
    }

    /// Returns the value for the header `authorization`, or why there is no valid token.
    pub(super) fn current(&self, now: Instant) -> Result<HeaderValue, ForwardProblem> {
        let is_valid = |token: &&HeldToken| token.expires_at.is_none_or(|at| now < at);
        let header = self
            .token
            .as_ref()
            .filter(is_valid)
            .map(|token| token.header.clone());
        header.ok_or_else(|| {
            let expired = "the token has expired, and gateways ask for one at most every 10 s: let tokens last a minute or more";
            let failure = self.failure.clone();
            failure.unwrap_or_else(|| problem(DestinationReason::TokenRefused, expired))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use base::{testing::clock::ManualClock, time::Clock as _};

    fn answer(status: u16, body: Value) -> Result<Token, String> {
        Token::from_answer(
            status.try_into().unwrap(),
            body.to_string().as_bytes(),
            Millis(1_793_952_000_000),
        )
    }

    /// Returns a state that has got this answer at the second 0, and a clock.
    fn holding(body: Value) -> (TokenState, impl Fn(u64) -> Instant) {
        let start = ManualClock::at(Millis(0)).instant();
        let mut state = TokenState::default();
        assert!(state.is_due(start));
        state.record_answer(Ok(answer(200, body).unwrap()), start);
        (state, move |second| start + Duration::from_secs(second))
    }

    fn refused() -> Result<Token, ForwardProblem> {
        Err(problem(DestinationReason::TokenRefused, "401"))
    }

    #[test]
    fn a_token_is_renewed_before_it_expires_and_serves_until_then() {
        for expires_in in [json!(100), json!("100")] {
            let (mut state, at) = holding(json!({ "access_token": "t", "expires_in": expires_in }));
            assert_eq!([69, 70].map(|it| state.is_due(at(it))), [false, true]);
            state.record_answer(refused(), at(70));
            assert_eq!([79, 80].map(|it| state.is_due(at(it))), [false, true]);
            assert_eq!(state.current(at(99)).unwrap(), "Bearer t");
            assert_eq!(state.current(at(100)).unwrap_err().message, "401");
        }
        let (state, at) = holding(json!({ "access_token": "t" }));
        assert_eq!([299, 300].map(|it| state.is_due(at(it))), [false, true]);
    }

    #[test]
    fn a_refused_token_is_replaced_but_not_at_once() {
        let (mut state, at) = holding(json!({ "access_token": "t", "expires_in": u64::MAX }));
        state.record_use(
            &HeaderValue::from_static("Bearer an earlier one"),
            StatusCode::UNAUTHORIZED,
        );
        assert!(!state.is_due(at(10)));
        state.record_use(
            &HeaderValue::from_static("Bearer t"),
            StatusCode::UNAUTHORIZED,
        );
        assert_eq!([9, 10].map(|it| state.is_due(at(it))), [false, true]);
        assert!(state.current(at(9)).is_ok());
        state.record_answer(refused(), at(10));
        assert!(state.current(at(10)).is_err());
    }

    fn token(expires_in: Value) -> Result<Token, ForwardProblem> {
        Ok(answer(
            200,
            json!({ "access_token": "t", "expires_in": expires_in }),
        )
        .unwrap())
    }

    #[test]
    fn a_lifetime_counts_in_every_spelling() {
        let jwt = format!("a.{}.c", URL_SAFE_NO_PAD.encode(r#"{"exp":1793952100}"#));
        for (field, value) in [
            ("expires_in", json!(100.0)),
            ("expires_in", json!(" 100.0")),
            ("expires_in", json!(1_793_952_100)),
            ("expiresIn", json!("1m40s")),
            ("expires_on", json!("1793952100")),
            ("expires_at", json!("2026-11-06T08:01:40Z")),
            ("access_token", json!(jwt)),
        ] {
            let mut body = json!({ "access_token": "t", "token_type": "BearerToken" });
            body[field] = value;
            let lifetime = answer(200, body).unwrap().lifetime;
            assert_eq!(lifetime, Some(Duration::from_secs(100)), "{field}");
        }
        for (expires_in, seconds) in [(0, 100), (3_600, 100), (60, 60)] {
            let both = json!({ "access_token": jwt, "expires_in": expires_in });
            let lifetime = answer(200, both).unwrap().lifetime;
            assert_eq!(lifetime, Some(Duration::from_secs(seconds)));
        }
    }

    #[test]
    fn renewing_does_not_extend_the_same_token() {
        for again in [json!(0), json!(-1), json!(100), json!(null)] {
            let (mut state, at) = holding(json!({ "access_token": "t", "expires_in": 100 }));
            state.record_answer(token(again.clone()), at(80));
            state.record_answer(token(again), at(99));
            assert!(state.current(at(100)).is_err());
            state.record_answer(token(json!(100)), at(110));
            assert!(state.current(at(209)).is_ok());
            state.record_answer(token(json!(100)), at(180));
            assert!(state.current(at(279)).is_ok());
        }
    }

    #[test]
    fn zero_means_no_end_only_if_the_endpoint_repeats_it() {
        let (mut state, at) = holding(json!({ "access_token": "t", "expires_in": 0 }));
        assert!(state.current(at(0)).is_err() && state.got_token_ending_by(at(2)));
        state.record_answer(token(json!(0)), at(2));
        assert!(state.current(at(1_000)).is_ok());
        let (mut overdue, at) = holding(json!({ "access_token": "t", "expires_in": -5 }));
        overdue.record_answer(token(json!(-7)), at(2));
        assert!(overdue.current(at(2)).is_err());
    }

    #[test]
    fn tokens_that_are_all_refused_are_bought_less_and_less_often() {
        let header = HeaderValue::from_static("Bearer t");
        for status in [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN] {
            let (mut state, at) = holding(json!({ "access_token": "t", "expires_in": 86_400 }));
            let mut asked = Vec::new();
            for second in 0..=200 {
                state.record_use(
                    &header,
                    if second == 180 {
                        StatusCode::OK
                    } else {
                        status
                    },
                );
                if second % 10 == 0 && second != 180 && state.is_due(at(second)) {
                    state.record_answer(token(json!(86_400)), at(second));
                    asked.push(second);
                }
            }
            assert_eq!(asked, [10, 30, 70, 150, 190]);
        }
    }

    #[test]
    fn neither_single_403s_nor_a_pausing_endpoint_cause_a_request() {
        let (mut state, at) = holding(json!({ "access_token": "t" }));
        for status in [403, 403, 200, 403, 403] {
            state.record_use(
                &HeaderValue::from_static("Bearer t"),
                StatusCode::from_u16(status).unwrap(),
            );
        }
        assert!(!state.is_due(at(299)));
        state.pause(Duration::from_secs(60), at(300));
        assert_eq!([359, 360].map(|it| state.is_due(at(it))), [false, true]);
    }

    #[test]
    fn only_the_status_and_the_code_of_an_error_are_shown() {
        for (status, body, shown) in [
            (
                401,
                json!({ "error": "invalid_client", "error_description": "s3cret" }),
                "401 Unauthorized, invalid_client",
            ),
            (
                400,
                json!({ "error": "no user ann@example.com" }),
                "400 Bad Request",
            ),
            (
                500,
                json!({ "access_token": "t" }),
                "500 Internal Server Error",
            ),
            (
                200,
                json!("<html>"),
                "200 OK, but no JSON with an access_token",
            ),
            (
                200,
                json!({ "access_token": "t", "token_type": "DPoP" }),
                "200 OK, but a token_type other than Bearer",
            ),
            (
                200,
                json!({ "access_token": "a\nb" }),
                "200 OK, but a token that no header can have",
            ),
        ] {
            assert_eq!(answer(status, body).err().unwrap(), shown);
        }
    }
}
