//! Sends a signed request over a connection, and says what its failure means for the event.

use bytes::Bytes;
use fetch::{Bounds, KeepAlive};
use http::{HeaderValue, Request, Response, StatusCode, header::LOCATION};
use http_body_util::Full;

use super::{HttpReceiver, settings::Rejection};
use crate::{
    forward::{
        health::{problem, problem_of},
        receiver::Transport,
        send_result::SendResult,
    },
    redact::redacted_quote,
    stated_time::retry_after,
};
use api::destination::DestinationReason;
use base::quote::Quote;
use delivery::{
    pace::Outcome,
    schedule::{Failure, FailureCause},
};

impl HttpReceiver {
    /// Sends a request over one of the idle connections, or over a new one.
    pub(super) async fn exchange(
        &self,
        request: Request<Full<Bytes>>,
        max_body: usize,
        transport: &mut Transport,
    ) -> Result<Response<Bytes>, SendResult> {
        if self.target.is_service_deleted() {
            let message = format!("the Service {} was deleted: create it again", self.host());
            let deleted = problem(DestinationReason::AddressRefused, &message);
            return Err(SendResult::Held(deleted));
        }
        let settings = &self.settings;
        let bounds = Bounds {
            time: settings.timeout,
            bytes: max_body,
        };
        let idle = (!transport.needs_new_connection).then(|| self.idle.take());
        let (connection, idle_slot) = idle.flatten().unzip();
        let mut connection = connection.unwrap_or_else(KeepAlive::without_repeats);
        let response = self
            .target
            .exchange(&settings.guard, request, bounds, &mut connection)
            .await;
        let is_unrepeatable = settings.sends_once && connection.was_used();
        // If an idle connection broke, nobody could tell whether the service has the request.
        if !settings.sends_once && response.is_ok() {
            let slots = &self.client.idle_connections;
            let slot = idle_slot.or_else(|| slots.try_take_in(self.namespace_name(), 1));
            if let Some(slot) = slot {
                self.idle.put(connection, slot);
            }
        }
        transport.status = response.as_ref().ok().map(Response::status);
        let outcome = *transport.outcome.insert(outcome_of(&response));
        response.map_err(|error| {
            let problem = problem_of(&self.target.explain(&error));
            if is_unrepeatable {
                return unrepeatable(&problem.message);
            }
            if problem.reason != DestinationReason::Unreachable {
                return SendResult::Held(problem);
            }
            let mut failure = Failure::default();
            if outcome == Outcome::NoConnection {
                failure.cause = FailureCause::NoConnection;
            }
            SendResult::Failed(failure, problem)
        })
    }

    /// Returns what a response that is no success says: the target of a redirect, or else its body.
    pub(super) fn quote_of(
        &self,
        response: &Response<Bytes>,
        credentials: &[HeaderValue],
    ) -> Option<Quote> {
        match redirect_target(response) {
            Some(url) => redacted_quote(&format!("Location: {url}"), |text| {
                self.target.redacted(text, credentials)
            }),
            None => self.target.quote_body(response, credentials),
        }
    }

    pub(super) fn failure_of(&self, response: &Response<Bytes>) -> SendResult {
        let status = response.status();
        let mut message = match status.canonical_reason() {
            Some(_) => status.to_string(),
            None => status.as_str().to_owned(),
        };
        if status.is_redirection() {
            let url = redirect_target(response).unwrap_or_default();
            message.push_str(
                ", and redirects aren't followed, so put the final URL into spec.http.url",
            );
            message.push_str(self.target.redirect_advice(url));
        }
        if self.settings.sends_once {
            return unrepeatable(&message);
        }
        let note = match self.settings.record_rejection(status) {
            Rejection::Final => {
                return SendResult::Rejected(problem(
                    DestinationReason::ReceiverRejected,
                    &message,
                ));
            }
            Rejection::OneTooMany => {
                "; it has rejected five events, so giveUpOn applies again after its next success"
            }
            Rejection::None => "",
        };
        let failure = Failure {
            is_rate_limit: status == StatusCode::TOO_MANY_REQUESTS,
            retry_after: retry_after(response, self.client.clock.now()),
            cause: FailureCause::Other,
        };
        SendResult::Failed(
            failure,
            problem(
                DestinationReason::ReceiverFails,
                &format!("{message}{note}"),
            ),
        )
    }
}

/// Returns a redirect's URL without its query, in which a login page may have a credential.
fn redirect_target(response: &Response<Bytes>) -> Option<&str> {
    let location = response.headers().get(LOCATION);
    let location = location.filter(|_| response.status().is_redirection())?;
    location.to_str().ok()?.split('?').next()
}

fn unrepeatable(failure: &str) -> SendResult {
    let message =
        format!("the service may have acted on the request, so retryOn allows no retry: {failure}");
    SendResult::Unrepeatable(problem(DestinationReason::ReceiverFailed, &message))
}

fn outcome_of(response: &Result<Response<Bytes>, fetch::Error>) -> Outcome {
    match response {
        Ok(response) => Outcome::of_status(response.status().as_u16()),
        Err(fetch::Error::Connect { .. } | fetch::Error::Resolve { .. }) => Outcome::NoConnection,
        Err(fetch::Error::Timeout { .. }) => Outcome::TimedOut,
        Err(error) if error.is_broken_connection() => Outcome::Broken,
        Err(_) => Outcome::Unavailable,
    }
}
