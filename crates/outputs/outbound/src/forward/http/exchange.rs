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
    target::send::redacted_answer,
};
use api::destination::{ANSWER, DestinationReason};
use decide::text::clip;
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

    pub(super) fn failure_of(
        &self,
        response: &Response<Bytes>,
        credentials: &[HeaderValue],
    ) -> SendResult {
        let status = response.status();
        let answer = redacted_answer(&self.target, response, credentials, self.client.clock.now());
        let message = if status.is_redirection() {
            let location = response
                .headers()
                .get(LOCATION)
                .and_then(|it| it.to_str().ok());
            // The query of a login page may have a credential.
            let location = location
                .and_then(|url| url.split('?').next())
                .unwrap_or("no URL");
            let location = self.target.redacted(&clip(location, ANSWER), credentials);
            let advice = self.target.redirect_advice(&location);
            format!(
                "{status} to {location}: redirects aren't followed, so put the final URL into spec.http.url{advice}"
            )
        } else if answer.text.is_empty() {
            status.to_string()
        } else {
            format!("{status}: {}", answer.text)
        };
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
                "; it has rejected five events in a row, so giveUpOn applies again after its next success"
            }
            Rejection::None => "",
        };
        let failure = Failure {
            is_rate_limit: status == StatusCode::TOO_MANY_REQUESTS,
            retry_after: answer.retry_after,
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
