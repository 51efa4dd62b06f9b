//! Finds a journal for each part of a batch, by the rules that `intake/store.rs` has for a single request.
//!
//! The parts for one journal are written as one list. Those for the local journal are gathered until all others are
//! stored, so that a batch waits at the gate only once.

use std::{collections::BTreeMap, sync::Arc};

use futures::future::{join_all, try_join};

use super::{Batch, body_bytes, is_much_work};
use crate::{
    intake::{
        Intake,
        deliver::VerifiedRequest,
        ring::{Handover, OtherOwner},
        store::{NotStored, Reach, Stored, Submission, spec_when_ready},
    },
    journals::OpenJournal,
    metrics::LocalReason,
};
use base::blocking::run_blocking_if;

/// Number of parts, and bytes of their bodies, that go to their owners at once. The ring counts them as some 12 MiB.
const PARTS_PER_ROUND: usize = 512;
const BYTES_PER_ROUND: usize = 4 << 20;

/// Bytes of all batches that may be on their way to owners. Further rounds wait. The ring takes a third more, and would
/// leave the excess where it has arrived, so that a retry at another gateway would store it again.
pub(crate) const HANDED_OVER_BYTES: u32 = 48 << 20;

/// How far some parts of a batch have come.
#[derive(Default)]
struct Progress<'a> {
    /// True if a journal has got a part that it didn't have.
    has_new: bool,
    /// The parts that are left for the local journal. A repeat of one that it has needs no reason.
    for_local: Vec<(Submission<'a>, Option<LocalReason>)>,
}

/// What the owners have made of one round.
#[derive(Default)]
struct HandedOver<'a> {
    has_new: bool,
    /// The parts that they haven't stored, by where those may go now.
    for_gateway: Vec<Submission<'a>>,
    for_local: Vec<Submission<'a>>,
}

impl<'a> Progress<'a> {
    fn leave_for_local(&mut self, parts: Vec<Submission<'a>>, reason: Option<LocalReason>) {
        (self.for_local).extend(parts.into_iter().map(|it| (it, reason)));
    }
}

impl Intake {
    /// Returns whether any part was new.
    pub(super) async fn store_batch(
        &self,
        batch: &Batch,
        mut parts: Vec<VerifiedRequest<'_>>,
    ) -> Result<bool, NotStored> {
        let has_ring = self.ring.get().is_some();
        // The clocks of several owners could swap ordered parts.
        let uses_ring = has_ring && !self.has_ordered_output(&batch.route, &batch.spec);
        let mut has_new = false;
        if has_ring && !uses_ring {
            has_new = self.settle_local_repeats(batch, &mut parts).await?;
        }
        let parts: Vec<_> = parts.iter().map(|it| batch.submission(it)).collect();
        let mut progress = Progress::default();
        if uses_ring {
            let mut rest = parts.as_slice();
            while !rest.is_empty() {
                let round;
                (round, rest) = rest.split_at(round_len(rest));
                self.store_round(batch, round, &mut progress).await?;
            }
        } else {
            self.store_parts_here(batch, parts, &mut progress).await?;
        }
        has_new |= self.store_parts_locally(batch, progress.for_local).await?;
        Ok(has_new || progress.has_new)
    }

    /// Takes the parts that the local journal has out of an ordered batch whose others go to the store, and passes the
    /// gate with them first. The others get a later time, so that they stay behind a second copy of those.
    async fn settle_local_repeats(
        &self,
        batch: &Batch,
        parts: &mut Vec<VerifiedRequest<'_>>,
    ) -> Result<bool, NotStored> {
        if self.gate().is_none() || self.choice.accepting().is_none() {
            return Ok(false);
        }
        let is_local = |part: &mut VerifiedRequest<'_>| {
            let journal = self.other_remembering_journal(batch.submission(part));
            journal.is_some_and(|it| it.id == self.local.id)
        };
        let repeats: Vec<_> = parts.extract_if(.., is_local).collect();
        if repeats.is_empty() {
            return Ok(false);
        }
        let repeats = repeats
            .iter()
            .map(|it| (batch.submission(it), None))
            .collect();
        let has_new = self.store_parts_locally(batch, repeats).await?;
        let now = self.clock.now();
        for part in parts {
            part.event.accepted_at = now;
        }
        Ok(has_new)
    }

    /// Gives each part to its owner in the ring, and stores the others here.
    async fn store_round<'a>(
        &self,
        batch: &Batch,
        parts: &[Submission<'a>],
        progress: &mut Progress<'a>,
    ) -> Result<(), NotStored> {
        let (mut own, mut of_others) = (Vec::new(), Vec::new());
        run_blocking_if(is_much_work(parts.len(), body_bytes(parts)), || {
            for &part in parts {
                match self.other_owner(part) {
                    Some(owner) => of_others.push((part, owner)),
                    None => own.push(part),
                }
            }
        });
        let (handed_over, ()) = try_join(
            self.hand_over_parts(batch, &of_others),
            self.store_parts_here(batch, own, progress),
        )
        .await?;
        progress.has_new |= handed_over.has_new;
        progress.leave_for_local(handed_over.for_local, Some(LocalReason::OwnerStalled));
        self.store_parts_here(batch, handed_over.for_gateway, progress)
            .await
    }

    async fn hand_over_parts<'a>(
        &self,
        batch: &Batch,
        parts: &[(Submission<'a>, OtherOwner)],
    ) -> Result<HandedOver<'a>, NotStored> {
        let mut result = HandedOver::default();
        if parts.is_empty() {
            return Ok(result);
        }
        let bytes: u32 = parts.iter().map(|(_, owner)| owner.event_bytes()).sum();
        let team = (self.limits.handed_over_parts).member_in(&batch.route.endpoint.namespace);
        let _permit = team.take(bytes.min(HANDED_OVER_BYTES)).await;
        let mut asking = Vec::with_capacity(parts.len());
        for (part, owner) in parts {
            asking.push(self.try_owner(*part, owner));
        }
        let handovers = join_all(asking).await;
        for (&(part, _), handover) in parts.iter().zip(handovers) {
            match handover {
                Handover::Stored(answer, _) => result.has_new |= !answer.again,
                Handover::Conflict => return Err(NotStored::Conflict),
                Handover::Failed(Reach::Local) => result.for_local.push(part),
                Handover::Failed(_) => result.for_gateway.push(part),
            }
        }
        Ok(result)
    }

    /// Stores parts in this gateway's stored journals, or leaves them for the local one.
    async fn store_parts_here<'a>(
        &self,
        batch: &Batch,
        parts: Vec<Submission<'a>>,
        progress: &mut Progress<'a>,
    ) -> Result<(), NotStored> {
        if !self.choice.uses_store() {
            progress.leave_for_local(parts, Some(LocalReason::Drain));
            return Ok(());
        }
        let (mut for_own, mut repeats) = (Vec::new(), BTreeMap::new());
        for part in parts {
            match self.other_remembering_journal(part) {
                Some(it) => repeats
                    .entry(it.id)
                    .or_insert_with(|| (it, Vec::new()))
                    .1
                    .push(part),
                None => for_own.push(part),
            }
        }
        for (journal, known) in repeats.into_values() {
            if journal.id == self.local.id {
                progress.leave_for_local(known, None);
                continue;
            }
            match self.append_parts(batch, &journal, &known).await {
                Ok(has_new) => progress.has_new |= has_new,
                Err(NotStored::StoreUnavailable(why)) => progress.leave_for_local(known, Some(why)),
                Err(_) => for_own.extend(known),
            }
        }
        match self.store_parts_in_own_journal(batch, &for_own).await {
            Ok(has_new) => progress.has_new |= has_new,
            // All of them go there, so that no ordered part can pass one whose write hangs.
            Err(NotStored::StoreUnavailable(why)) => progress.leave_for_local(for_own, Some(why)),
            Err(not_stored) => return Err(not_stored),
        }
        Ok(())
    }

    async fn store_parts_in_own_journal(
        &self,
        batch: &Batch,
        parts: &[Submission<'_>],
    ) -> Result<bool, NotStored> {
        let Some(&first) = parts.first() else {
            return Ok(false);
        };
        loop {
            if let Some(own) = self.choice.accepting() {
                match self.append_parts(batch, &own, parts).await {
                    Err(NotStored::Moved) => {}
                    result => return result,
                }
            }
            self.wait_for_own_journal(first, Reach::Gateway).await?;
        }
    }

    /// Appends to a stored journal, and gives up if the store stalls.
    async fn append_parts(
        &self,
        batch: &Batch,
        journal: &Arc<OpenJournal>,
        parts: &[Submission<'_>],
    ) -> Result<bool, NotStored> {
        let Some(&first) = parts.first() else {
            return Ok(false);
        };
        let appending = async {
            let spec = spec_when_ready(journal, first).await?;
            let mut has_new = false;
            for result in journal.deliver_parts(parts, &spec, &batch.memory).await {
                let stored = self.conclude_in_store(journal, &batch.route, result)?;
                has_new |= stored.delivered.is_new();
            }
            Ok(has_new)
        };
        tokio::select! {
            biased;
            result = appending => result,
            stall = self.stall(journal, batch.began_at) => Err(stall),
        }
    }

    async fn store_parts_locally(
        &self,
        batch: &Batch,
        parts: Vec<(Submission<'_>, Option<LocalReason>)>,
    ) -> Result<bool, NotStored> {
        for &(_, reason) in &parts {
            if let Some(reason) = reason {
                self.admit_to_local_journal(reason)?;
            }
        }
        let parts: Vec<_> = parts.into_iter().map(|(part, _)| part).collect();
        let stored = if let Some(ring) = self.gate() {
            self.pass_gate_with_parts(ring, &parts, &batch.memory)
                .await?
        } else {
            let delivering = self.local.deliver_parts(&parts, &batch.spec, &batch.memory);
            let results = delivering.await.into_iter();
            let concluded = results.map(|it| self.conclude(&self.local, &batch.route, it));
            concluded.collect::<Result<Vec<Stored>, _>>()?
        };
        Ok(stored.iter().any(|it| it.delivered.is_new()))
    }
}

/// Returns how many of the first parts make the next round: at least one, if there is any.
fn round_len(parts: &[Submission<'_>]) -> usize {
    let mut bytes = 0;
    let begins_within_limit = |part: &&Submission<'_>| {
        let has_room = bytes < BYTES_PER_ROUND;
        bytes += part.verified.event.body.len() + part.verified.event.headers.packed_len();
        has_room
    };
    let first = parts.iter().take(PARTS_PER_ROUND);
    first.take_while(begins_within_limit).count()
}
