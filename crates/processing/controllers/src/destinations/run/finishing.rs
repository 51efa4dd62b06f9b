//! Ends a Destination's loop so that the next one repeats nothing: awaits the message in flight, and records it.

use std::time::Duration;

use tokio::time::timeout;
use tracing::info;

use super::DestinationLoop;
use crate::destinations::tenure::Tenure;
use base::wait::await_and_clear;

/// Longest wait for a receiver. The bucket's Ingestors wait too. With the last write, it stays below the 10 s that the
/// leader gives a release.
const FINISH_SENDING_TIMEOUT: Duration = Duration::from_secs(5);

impl DestinationLoop {
    pub(super) async fn finish(mut self, tenure: &Tenure) {
        // Nothing polls this write any more, and it would keep its place in the line.
        self.pending_write = None;
        self.shared.metrics.set_behind(&self.name, None);
        self.shared.metrics.set_unsent(&self.name, None);
        if tenure.owner().is_some() {
            let stop = self.context.stop.clone();
            let sending = timeout(FINISH_SENDING_TIMEOUT, self.finish_sending(tenure));
            if matches!(stop.run_until_cancelled(sending).await, Some(Err(_))) {
                info!(
                    destination = %self.name.join("/"),
                    "a Destination's loop ends before its receiver has answered; if the gateway stops too, some Observations may be sent again"
                );
            }
        }
        // A status without a gateway tells the next loop that it needn't wait: for one that has left, or for a gap.
        let may_repeat =
            self.gateways.is_pinned() || self.is_ahead_of_position || self.awaits_receiver();
        if !may_repeat && !self.outbox.is_in_gap(self.context.clock.instant()) {
            self.state.journal_id = None;
        }
        Box::pin(self.write_final_status(tenure)).await;
    }

    fn awaits_receiver(&self) -> bool {
        self.message.is_some() && self.pending_send.is_some()
    }

    /// Awaits the message in flight. A position moves only by whole pages of a list, and not past an Observation that
    /// is set aside. So a handover also sends what is due up to the next position. After a change of the spec, the old
    /// rules must send no more.
    async fn finish_sending(&mut self, tenure: &Tenure) {
        loop {
            if self.awaits_receiver() {
                let result = await_and_clear(&mut self.pending_send).await;
                self.on_send_result(result);
            }
            let now = self.context.clock.instant();
            if !(self.is_ahead_of_position && tenure.is_handing_over() && self.has_due_message(now))
            {
                return;
            }
            self.pending_send = None;
            self.send_if_due(now, || tenure.owner());
            if !self.awaits_receiver() {
                return;
            }
        }
    }
}
