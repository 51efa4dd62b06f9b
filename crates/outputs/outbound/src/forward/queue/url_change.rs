//! Cuts off the requests to a Destination's old URL, which would hold its places, tickets and lanes until their timeout.

use std::time::Duration;

use http::Uri;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::QueueTask;
use crate::forward::{health::problem, receiver::Receiver, send_result::SendResult};
use api::destination::DestinationReason;
use delivery::{
    attempts::AttemptLine,
    schedule::{Attempt, AttemptEnd, Failure},
};

/// Time that requests to the old URL get, so that a service which works and only moves sees few events twice.
const OLD_URL_GRACE: Duration = Duration::from_secs(2);

const URL_CHANGED: &str = "spec.http.url was changed, and the old URL hadn't responded 2 s later. The event is sent to the new one";

/// The URL to which a queue has last sent, or would have.
#[derive(Default)]
pub(super) struct CurrentUrl {
    url: Option<Uri>,
    /// Cancelled, and then made anew, when the URL changes.
    replaced: CancellationToken,
}

impl CurrentUrl {
    /// Takes the receiver of a new reading.
    pub(super) fn update(&mut self, receiver: &Receiver) {
        let Receiver::Http(http) = receiver else {
            return;
        };
        let earlier = self.url.replace(http.url().clone());
        #[cfg(test)]
        let earlier = earlier.filter(|_| crate::forward::simulation::cuts_off_old_requests());
        if earlier.is_some_and(|it| it != *http.url()) && !receiver.sends_once() {
            std::mem::take(&mut self.replaced).cancel();
        }
    }

    /// Returns the signal for a request that begins now. `None`: nothing cuts it off, since it couldn't be repeated.
    pub(super) fn signal_for(&self, receiver: &Receiver) -> Option<CancellationToken> {
        (matches!(receiver, Receiver::Http(_)) && !receiver.sends_once())
            .then(|| self.replaced.clone())
    }
}

/// Stops waiting for `sending` if its URL is replaced and it doesn't end soon. Dropping it resets its connection.
pub(super) async fn until_replaced(
    replaced: Option<&CancellationToken>,
    sending: impl Future<Output = SendResult> + Unpin,
) -> SendResult {
    let Some(replaced) = replaced else {
        return sending.await;
    };
    let is_late = async {
        replaced.cancelled().await;
        sleep(OLD_URL_GRACE).await;
    };
    tokio::select! {
        biased;
        result = sending => result,
        () = is_late => {
            let cut_off = problem(DestinationReason::Unreachable, URL_CHANGED);
            SendResult::Failed(Failure::default(), cut_off)
        }
    }
}

impl QueueTask {
    /// Lets the event of a failed request be sent again at once. The failure says nothing about the new URL, so it
    /// neither delays the event, nor pauses the queue, nor makes a dead letter.
    pub(super) fn on_sent_to_old_url(
        &mut self,
        attempt: Attempt,
        result: SendResult,
        line: Option<Box<AttemptLine>>,
        now: Duration,
    ) {
        match result {
            SendResult::Failed(_, failure) | SendResult::Rejected(failure) => {
                let position = attempt.journal_position;
                *self.interruptions.entry(position).or_default() += 1;
                self.last_failure = Some(failure);
                self.queue.record(line.as_deref());
            }
            SendResult::Held(_) => {}
            SendResult::Accepted | SendResult::Interrupted(_) | SendResult::Unrepeatable(_) => {
                return self.on_sent(attempt, result, line, now);
            }
        }
        self.end_attempt(attempt, AttemptEnd::Postponed(Duration::ZERO), now);
    }
}
