//! Sends a request to an HTTP receiver, and reads its answer.

use std::time::Duration;

use bytes::Bytes;
use fetch::{Bounds, KeepAlive, SsrfGuard};
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::Full;

use super::{Target, errors::request_error};
use api::destination::ANSWER;
use journal::outgoing::{Answer, NotSent};
use ops::{escaped::is_terminal_control, kube::date};

/// Limits for a receiver's response. Slack answers within a second.
pub(crate) const RESPONSE_LIMITS: Bounds = Bounds {
    bytes: 8 * 1_024,
    time: Duration::from_secs(15),
};

impl Target {
    /// Sends a request to the receiver, on the way that its Namespace allows.
    pub(crate) async fn send(
        &self,
        guard: &SsrfGuard,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
        connection: &mut KeepAlive,
    ) -> Result<Response<Bytes>, NotSent> {
        let response = self.exchange(guard, request, bounds, connection).await;
        response.map_err(|error| self.explain(&error))
    }

    /// Sends a request as [`Target::send`] does, for a caller that needs the kind of its error.
    pub(crate) async fn exchange(
        &self,
        guard: &SsrfGuard,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
        connection: &mut KeepAlive,
    ) -> Result<Response<Bytes>, fetch::Error> {
        #[cfg(test)]
        if let Some(services) = crate::forward::simulation::Services::of_this_thread() {
            return services.respond(request, bounds.time).await;
        }
        let direct = match self.drill_sink {
            Some(listener) => Some(guard.to_own_listener(listener)),
            None => self.is_listed.then(|| guard.direct()),
        };
        let guard = direct.as_ref().unwrap_or(guard);
        let sending = guard.send(request, bounds, &self.allowed_networks, connection);
        sending.await
    }

    pub(crate) fn explain(&self, error: &fetch::Error) -> NotSent {
        request_error(error, &self.spec)
    }
}

/// Parses `Retry-After`, which is seconds or a date. A date is measured against the response's own `Date` header.
pub(crate) fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let value = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let wait = date::parse(value.as_bytes())?.0 - date::of(headers)?.0;
    u64::try_from(wait).ok().map(Duration::from_millis)
}

/// Converts a receiver's response: redacts secrets in its body, and cuts that to `ANSWER` characters.
pub(crate) fn redacted_answer(
    target: &Target,
    response: &Response<Bytes>,
    credentials: &[HeaderValue],
) -> Answer {
    let text = String::from_utf8_lossy(response.body());
    // The first cut leaves a margin, so that a secret that straddles the final cut is still recognised.
    let text: String = text.trim().chars().take(2 * ANSWER).collect();
    Answer {
        status: response.status().as_u16(),
        retry_after: retry_after(response.headers()),
        text: target
            .redacted(&text, credentials)
            .replace(is_terminal_control, " ")
            .chars()
            .take(ANSWER)
            .collect(),
        host: target.host(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_may_name_seconds_or_a_date() {
        let wait = |value: &str| {
            let mut headers = HeaderMap::new();
            let date = "Sun, 06 Nov 1994 08:49:37 GMT";
            headers.insert(header::DATE, date.parse().unwrap());
            headers.insert(header::RETRY_AFTER, value.parse().unwrap());
            retry_after(&headers)
        };
        assert_eq!(wait("120"), Some(Duration::from_mins(2)));
        let date = "Sun, 06 Nov 1994 08:51:37 GMT";
        assert_eq!(wait(date), Some(Duration::from_mins(2)));
        assert_eq!(wait("Sun, 06 Nov 1994 08:00:00 GMT"), None);
        assert_eq!(wait("soon"), None);
    }
}
