//! Finds a journal for each part of a batch, by the rules that `intake/store.rs` has for a single request.
//!
//! The parts for one journal are written as one list. Those for the local journal are gathered until all others are
//! stored, so that a batch waits at the gate only once.

use std::{collections::BTreeMap, sync::Arc};

use super::Batch;
use crate::{
    intake::{
        Intake,
        deliver::VerifiedRequest,
        store::{NotStored, Reach, Stored, Submission, spec_when_ready},
    },
    journals::OpenJournal,
    metrics::LocalReason,
};
use base::planted;

/// How far some parts of a batch have come.
#[derive(Default)]
pub(super) struct Progress<'a> {
    /// True if a journal has got a part that it didn't have.
    pub(super) has_new: bool,
    /// The parts that are left for the local journal. A repeat of one that it has needs no reason.
    for_local: Vec<(Submission<'a>, Option<LocalReason>)>,
}

impl<'a> Progress<'a> {
    pub(super) fn add(&mut self, other: Self) {
        self.has_new |= other.has_new;
        self.for_local.extend(other.for_local);
    }

    pub(super) fn leave_for_local(
        &mut self,
        parts: Vec<Submission<'a>>,
        reason: Option<LocalReason>,
    ) {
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
        let is_ordered = self.has_ordered_output(&batch.route, &batch.spec);
        let has_new_repeat = is_ordered && self.settle_local_repeats(batch, &mut parts).await?;
        let parts: Vec<_> = parts.iter().map(|it| batch.submission(it)).collect();
        // The clocks of several owners could swap ordered parts.
        let progress = if self.ring.get().is_some() && !is_ordered {
            self.store_in_rounds(batch, &parts).await?
        } else {
            self.store_parts_here(batch, parts).await?
        };
        let may_have_left_beginning = self.choice.uses_store() && progress.for_local.len() > 1;
        let has_new_local = if is_ordered && may_have_left_beginning {
            self.store_as_newer_list(batch, progress.for_local).await?
        } else {
            self.store_parts_locally(batch, progress.for_local).await?
        };
        Ok(has_new_repeat || progress.has_new || has_new_local)
    }

    /// Stores an ordered list locally, under the present time. A write that was given up may have left the list's
    /// beginning in the store. Under one time that could be sent last, and end a key with an older part.
    async fn store_as_newer_list(
        &self,
        batch: &Batch,
        parts: Vec<(Submission<'_>, Option<LocalReason>)>,
    ) -> Result<bool, NotStored> {
        let (now, mut renewed) = (self.clock.now(), Vec::with_capacity(parts.len()));
        for (part, reason) in parts {
            let mut request = part.verified.clone();
            if !planted!(StalledListKeepsItsTime) {
                request.event.accepted_at = now;
            }
            renewed.push((request, reason));
        }
        let parts = (renewed.iter())
            .map(|(request, reason)| (batch.submission(request), *reason))
            .collect();
        self.store_parts_locally(batch, parts).await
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

    /// Stores parts in this gateway's stored journals, or leaves them for the local one.
    pub(super) async fn store_parts_here<'a>(
        &self,
        batch: &Batch,
        parts: Vec<Submission<'a>>,
    ) -> Result<Progress<'a>, NotStored> {
        let mut progress = Progress::default();
        if !self.choice.uses_store() {
            progress.leave_for_local(parts, Some(LocalReason::Drain));
            return Ok(progress);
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
                // They were sent before the new parts, and must not follow those.
                Err(_) => for_own = [known, for_own].concat(),
            }
        }
        match self.store_parts_in_own_journal(batch, &for_own).await {
            Ok(has_new) => progress.has_new |= has_new,
            // All of them go there, so that no ordered part can pass one whose write hangs.
            Err(NotStored::StoreUnavailable(why)) => progress.leave_for_local(for_own, Some(why)),
            Err(not_stored) => return Err(not_stored),
        }
        Ok(progress)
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
            let delivering = self.deliver_parts_locally(&parts, &batch.memory);
            let results = delivering.await.into_iter();
            let concluded = results.map(|it| self.conclude(&self.local, &batch.route, it));
            concluded.collect::<Result<Vec<Stored>, _>>()?
        };
        Ok(stored.iter().any(|it| it.delivered.is_new()))
    }
}
