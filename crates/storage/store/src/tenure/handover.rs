//! Decides when a holder gives its journal up: it stops, the journal's gateway is back, or it can't commit.

use std::{future::pending, time::Duration};

use base::planted;
use tokio::time::sleep;
use tracing::warn;

use super::Tenure;
use crate::{
    format::{offer_text, wanted_name},
    head::{Phase, SILENCE},
    volume::{Fault, Volume},
};

/// Interval at which a holder looks whether another gateway wants the journal. Senders may wait there meanwhile.
const WANTED_POLL: Duration = Duration::from_millis(500);

impl Tenure {
    /// Returns the phase in which to hand the journal over.
    pub(super) async fn asked_to_hand_over(&self, volume: &Volume) -> Phase {
        tokio::select! {
            biased;
            () = self.release.cancelled() => Phase::Released,
            () = self.wanted_back(volume.epoch) => Phase::Returned,
            () = self.replaceable(volume) => {
                warn!(journal = self.name, "can't commit, and leaves the journal to a gateway that can");
                if !planted!(StuckOwnerTakesBack) {
                    self.context.upload_probe.note_given_up(&self.name, &volume.data);
                }
                // Closing would wait for the commit.
                volume.abort(Fault::Closed);
                Phase::Released
            }
        }
    }

    /// Returns whether a write has been open for longer than a lease, without which the journal can't go on.
    pub(super) fn is_stuck(&self, volume: &Volume) -> bool {
        let is_open = self.running().is_some();
        self.context.client.has_stuck_write(|name| {
            let parsed = volume.data.parse(name);
            parsed.is_some_and(|(_, commit)| commit.is_some() || !is_open)
        })
    }

    async fn wanted_back(&self, epoch: u64) {
        if self.is_own() || planted!(NeverHandBack) {
            return pending().await;
        }
        while !self.poll_wanted(&epoch.to_string()).await {}
    }

    /// Waits until this gateway is still stuck 10 s after another has uploaded. An outage ends sooner for both.
    async fn replaceable(&self, volume: &Volume) {
        let stuck_at = || self.written.borrow().as_ref()?.stuck_at_beat;
        loop {
            self.wait_for_head(|head| head.stuck_at_beat.is_some())
                .await;
            let Some(beat) = stuck_at() else {
                continue;
            };
            if self.poll_wanted(&offer_text(beat)).await && !planted!(StuckHolderKeeps) {
                sleep(SILENCE).await;
                if stuck_at() == Some(beat) && self.is_stuck(volume) {
                    return;
                }
            }
        }
    }

    async fn poll_wanted(&self, text: &str) -> bool {
        sleep(WANTED_POLL).await;
        let wanted = self.context.client.try_get(&wanted_name(&self.name)).await;
        matches!(wanted, Ok(Some(wanted)) if wanted.bytes == text)
    }
}
