//! Writes the head of a held journal. One task does that, so that each write knows the version before it.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use base::planted;
use tracing::info;

use super::Tenure;
use crate::{
    checkpoint::Uploaded,
    client::Written,
    format::{CheckpointId, head_name},
    head::{Head, Phase, RENEW_EVERY},
    objects::Object,
    permits,
    volume::{Fault, Volume},
};

/// What the next write of the head should say. A change is written at once.
#[derive(Clone, Default)]
pub(super) struct Wishes {
    /// This epoch's newest checkpoint, and the keys that it needs.
    checkpoint: Option<(CheckpointId, BTreeSet<String>)>,
    /// Set once the journal is closed.
    pub(super) phase: Option<Phase>,
}

impl Tenure {
    /// Renews the head until it says that the journal is closed, or until another gateway has written it.
    pub(super) async fn renew(
        self: Arc<Self>,
        volume: Arc<Volume>,
        mut head: Head,
        mut object: Object,
    ) {
        let context = &self.context;
        let mut wishes = self.wishes.subscribe();
        // The tenure may have had wishes before this task first ran.
        if wishes.borrow().phase.is_some() || wishes.borrow().checkpoint.is_some() {
            wishes.mark_changed();
        }
        let mut due_at = self.lease.renewed_at().unwrap_or_else(|| context.now()) + RENEW_EVERY;
        while !head.phase.is_closed() {
            tokio::select! {
                biased;
                _ = wishes.changed() => {}
                () = context.leaving.cancelled(), if head.phase == Phase::Held => {}
                () = context.sleep_until(due_at) => {}
                () = self.until_revocation_is_due() => {}
            }
            due_at = context.now() + RENEW_EVERY;
            let wished = wishes.borrow_and_update().clone();
            let gives_permits = self.gives_permits(&head);
            head.beat = self.next_beat(head.beat, gives_permits);
            self.update(&mut head, wished, &volume);
            match self.write_head(&head, Some(&object), gives_permits).await {
                Ok(written) => object = written,
                Err(fault) => {
                    volume.abort(fault);
                    return;
                }
            }
        }
    }

    async fn until_revocation_is_due(&self) {
        loop {
            let now = self.context.now();
            // A watcher that is added meanwhile is due no sooner.
            let due_at = self
                .lease
                .revocation_due_at()
                .unwrap_or(now + permits::REVOKE_AFTER);
            if due_at <= now {
                return;
            }
            self.context.sleep_until(due_at).await;
        }
    }

    pub(super) fn gives_permits(&self, head: &Head) -> bool {
        let usage = self.running().map(|it| it.usage());
        let backlog_bytes = usage.map_or(head.bytes, |it| {
            it.bytes.saturating_sub(it.bytes_in_id_files)
        });
        let fenced_at = *self.context.fenced_at.lock();
        let reason = permits::reason_to_withhold(backlog_bytes, fenced_at, self.context.now());
        let did_withhold = self.withholds_permits.swap(reason.is_some(), Relaxed);
        if let Some(reason) = reason.filter(|_| !did_withhold) {
            info!(
                journal = self.name,
                reason,
                "a loss of this gateway would pause the journal for 10 s, even with the ring"
            );
        }
        reason.is_none()
    }

    fn next_beat(&self, stored_beat: u64, gives_permits: bool) -> u64 {
        if let Some(beat) = self.lease.revoking_beat(stored_beat, gives_permits) {
            self.context.metrics.revocations.inc();
            return beat;
        }
        stored_beat.wrapping_add(u64::from(!planted!(RenewalWithoutBeat)))
    }

    fn update(&self, head: &mut Head, wishes: Wishes, volume: &Volume) {
        if self.context.leaving.is_cancelled() {
            head.phase = Phase::Leaving;
        }
        head.phase = wishes.phase.unwrap_or(head.phase);
        if let Some((checkpoint, key_ids)) = wishes.checkpoint {
            (head.checkpoint, head.key_ids) = (Some(checkpoint), key_ids);
            head.commit = volume.state.lock().backlog.last_commit;
        }
        let stuck_at_beat = head.stuck_at_beat.unwrap_or(head.beat);
        head.stuck_at_beat = self.is_stuck(volume).then_some(stuck_at_beat);
        if let Some(running) = self.running() {
            let usage = running.usage();
            (head.waiting, head.bytes) = (usage.waiting, usage.bytes);
        }
    }

    /// Replaces the head if it still is `previous`, and renews the lease.
    pub(super) async fn write_head(
        &self,
        head: &Head,
        previous: Option<&Object>,
        gives_permits: bool,
    ) -> Result<Object, Fault> {
        let json = serde_json::to_vec(head).map_err(|error| Fault::Failed(error.to_string()))?;
        // The others may count silence from the moment at which any attempt has arrived.
        let mut first_attempt = self.context.now();
        self.lease.begin_renewal(first_attempt);
        let (client, name) = (&self.context.client, head_name(&self.name));
        let Written::Yes(object) = client.write_if(&name, json.into(), previous).await else {
            return Err(Fault::Fenced);
        };
        if planted!(LeaseFromAnswer) {
            first_attempt = self.context.now();
        }
        self.lease.renew(first_attempt);
        self.lease.note_stored(head, gives_permits);
        self.written.send_replace(Some(head.clone()));
        Ok(object)
    }

    /// Makes the head name a checkpoint, and waits until it does.
    pub(super) async fn publish(&self, uploaded: &Uploaded) {
        let wish = (uploaded.id.clone(), uploaded.key_ids.clone());
        self.wishes.send_modify(|it| it.checkpoint = Some(wish));
        self.wait_for_head(|head| head.checkpoint.as_ref() == Some(&uploaded.id))
            .await;
    }

    pub(super) async fn wait_for_head(&self, is_wanted: impl Fn(&Head) -> bool) {
        let mut written = self.written.subscribe();
        let found = written.wait_for(|head| head.as_ref().is_some_and(&is_wanted));
        // It can't fail while `self` has the sender.
        found.await.ok();
    }
}
