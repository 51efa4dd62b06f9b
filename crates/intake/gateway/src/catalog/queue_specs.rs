//! Keeps the specs of an Ingestor's forward queues, and finds those that the journal must still store.

use std::{collections::BTreeMap, sync::Arc};

use super::invalid_entry::{InvalidEntry, form_in_force, refusal_of};
use api::{
    Ingestor,
    condition::Reason,
    decision::Identity,
    destination::Subscribers,
    ingestor::{FORWARD_MESSAGE, Forward, history_reasons},
};
use base::{HISTORY_QUEUE, IngestorUid};
use decide::{
    forward::{CompiledQueue, StoredPolicy},
    text::clip,
};
use endpoint::routes::Endpoint;
use journal::SpecText;
use reports::facts::{ForwardProblem, ForwardState, HistoryState, Refusal, ReplyMode};

#[derive(Debug, Default)]
pub(super) struct QueueSpecs {
    /// Specs that the journal has, by the Destination's name. An entry that doesn't compile has its usable form.
    stored: BTreeMap<String, CompiledQueue>,
    being_written: Option<CompiledQueue>,
    /// False if the gateway has no history. `output.keepFor` then makes no queue.
    keeps_history: bool,
    /// Why entries aren't in force as they are written.
    pub(super) refusal: Option<Refusal>,
    pub(super) invalid_entries: Vec<InvalidEntry>,
    /// For a subscriber, the regions that all its publishers allow. `None`: it has no publisher.
    pub(super) publishers_regions: Option<Vec<String>>,
}

pub(super) enum QueueStep {
    /// The journal must store this text for this queue first.
    Write(IngestorUid, Arc<str>),
    /// The journal has the specs of all entries.
    Stored(Arc<[CompiledQueue]>),
}

impl QueueSpecs {
    pub(super) fn new(in_force: &[SpecText], keeps_history: bool) -> Self {
        let compile = |stored: &SpecText| {
            let queue = CompiledQueue::from_stored(&stored.text)?;
            // A text that another release has worded differently is stored anew.
            (queue.text == *stored.text).then(|| (queue.destination().to_owned(), queue))
        };
        Self {
            stored: in_force.iter().filter_map(compile).collect(),
            keeps_history,
            ..Self::default()
        }
    }

    pub(super) const fn is_writing(&self) -> bool {
        self.being_written.is_some()
    }

    /// Returns an entry for each queue of an Ingestor. That of the history is the last, as its notes require.
    pub(super) fn entries(&self, ingestor: &Ingestor) -> Vec<Forward> {
        let output = &ingestor.spec.output;
        let history = (self.keeps_history && output.keep_for.is_some()).then(|| Forward {
            name: HISTORY_QUEUE.to_owned(),
            ..Forward::default()
        });
        output.destinations.iter().cloned().chain(history).collect()
    }

    /// Returns the state of an Ingestor's history until the history itself reports one.
    pub(super) fn history_state(&self, ingestor: &Ingestor) -> Option<HistoryState> {
        let off = (!self.keeps_history).then(|| ForwardProblem {
            reason: history_reasons::OFF.to_owned(),
            message: history::OFF_MESSAGE.to_owned(),
        });
        ingestor
            .spec
            .output
            .keep_for
            .as_ref()
            .map(|_| HistoryState {
                problem: off,
                ..HistoryState::default()
            })
    }

    /// Returns the next spec to store, one at a time, or else the queues of all entries of `ingestor`.
    pub(super) fn next_step(&mut self, ingestor: &Ingestor, namespace_uid: &str) -> QueueStep {
        let entries = self.entries(ingestor);
        self.stored
            .retain(|name, _| entries.iter().any(|entry| entry.name == *name));
        let mut queues = Vec::new();
        let mut invalid_entries = Vec::new();
        for (index, entry) in entries.iter().enumerate() {
            let identity = Identity::of(ingestor, namespace_uid);
            let stored = self.stored.get(&entry.name);
            let (queue, error) = form_in_force(&identity, entry, stored);
            invalid_entries.extend(error.map(|error| InvalidEntry::new(index, entry, &error)));
            let mut policy = StoredPolicy::of(entry, ingestor.spec.placement.as_ref());
            if ingestor.spec.source.subscription.is_some() {
                // A prune of the publisher must not keep `recover` from moving the teams' events.
                let last = || stored.map(|it| StoredPolicy::in_spec(&it.text).regions);
                policy.regions = self
                    .publishers_regions
                    .clone()
                    .or_else(last)
                    .unwrap_or_default();
            }
            match queue.and_then(|it| it.with_policy(policy).ok()) {
                Some(queue) if Some(&queue) == stored => queues.push(queue),
                Some(queue) => {
                    let step = QueueStep::Write(queue.id.clone(), queue.text.as_str().into());
                    self.being_written = Some(queue);
                    return step;
                }
                None => {}
            }
        }
        self.refusal = refusal_of(&invalid_entries, &queues);
        self.invalid_entries = invalid_entries;
        QueueStep::Stored(queues.into())
    }

    /// Ends the write of a spec. A failed one is the next step again.
    pub(super) fn record_write(&mut self, is_stored: bool) {
        if let Some(queue) = self.being_written.take().filter(|_| is_stored) {
            self.stored.insert(queue.destination().to_owned(), queue);
        }
    }
}

/// Returns a state without counts for each entry of `output.destinations`, with the first mistake in its expressions.
pub(super) fn forward_entries(
    ingestor: &Ingestor,
    endpoint: Option<&Endpoint>,
) -> Vec<ForwardState> {
    let after = endpoint.and_then(|endpoint| endpoint.after.as_ref());
    let reply = endpoint.and_then(|endpoint| endpoint.reply.as_ref());
    let reply = reply.map(|reply| match reply.fallback {
        Some(_) => ReplyMode::WithFallback,
        None => ReplyMode::WithoutFallback,
    });
    let state = |(index, entry): (usize, &Forward)| {
        let findings = mapping_lints::find_in_entry(ingestor, endpoint, index);
        let mistake = findings.first().map(|finding| ForwardProblem {
            reason: Reason::ExpressionErrors.to_string(),
            message: clip(
                &format!("{}: {}", finding.field, finding.why),
                FORWARD_MESSAGE,
            ),
        });
        let is_awaited = after.is_some_and(|(name, _)| *name == entry.name);
        ForwardState {
            name: entry.name.clone(),
            is_ordered: entry.ordered,
            sharing_fault: Subscribers::fault_of_entry(&ingestor.spec, entry),
            drops_oldest: entry.drops_oldest(),
            is_awaited,
            reply: reply.filter(|_| is_awaited),
            recent_problem: mistake,
            ..ForwardState::default()
        }
    };
    let entries = ingestor.spec.output.destinations.iter();
    entries.enumerate().map(state).collect()
}
