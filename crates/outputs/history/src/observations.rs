//! Finds out what became of events as Observations. Cores store no attempts, so the journal and the mapping must tell.

use futures::FutureExt as _;

use crate::{
    Detail, History, KeptEvent,
    outcome::Evidence,
    rows::{Progress, mapping_result},
};
use admin::history::{Delivery, OBSERVATIONS};
use api::{DecisionSpec, ingestor::Strategy};
use base::{IngestorUid, Record, RecordId};
use decide::pipeline::{Compiled, Decision, Verdict};
use journal::{OutcomeKind, Tally};

/// Holds the journal's state of an event in its Ingestor's own queue.
struct OwnRecord {
    record: Record,
    progress: Progress,
    has_letter: bool,
    has_unreplayed_letter: bool,
    /// The message of such a dead letter, if the answer shows it.
    failure: Option<String>,
}

impl History {
    /// Returns each event's delivery to the Observations. `None`: the Ingestor makes none.
    pub(crate) async fn observation_deliveries(
        &self,
        uid: &IngestorUid,
        events: &[KeptEvent],
        detail: Detail,
        own_record: fn(&KeptEvent) -> RecordId,
    ) -> Vec<Option<Delivery>> {
        let in_force = self.gateway.journal.spec_in_force(uid).and_then(|stored| {
            let spec: DecisionSpec = serde_json::from_str(&stored.text).ok()?;
            spec.makes_observations().then_some((stored.digest, spec))
        });
        let Some((digest, spec)) = in_force else {
            return vec![None; events.len()];
        };
        let mut records = Vec::new();
        for kept in events {
            tokio::task::yield_now().await;
            records.push(self.own_record(kept, own_record(kept), detail).await);
        }
        let tally = self.gateway.journal.tally(uid);
        let turn = self.options.search_turns.wait().await;
        let deciding = base::blocking::run(move || {
            let _turn = turn;
            let may_count = spec.dedup.strategy != Strategy::Event;
            let mapping = Compiled::new(spec).ok();
            let delivery = |own: OwnRecord| {
                let is_in_doubt = own.progress == Progress::ResultExpired
                    && tally.filtered + tally.dead_lettered > 0;
                let is_needed = is_in_doubt || detail == Detail::Attempts;
                let mapping = mapping
                    .as_ref()
                    .filter(|_| is_needed && own.record.event.spec == digest);
                let decision = mapping.map(|mapping| mapping.decide(&own.record));
                let mut delivery = Delivery::default();
                OBSERVATIONS.clone_into(&mut delivery.destination);
                delivery.outcome = own.evidence(decision.as_ref(), &tally).outcome();
                delivery.result =
                    (detail == Detail::Attempts).then(|| own.result(decision.as_ref(), may_count));
                Some(delivery)
            };
            records.into_iter().map(delivery).collect()
        });
        deciding
            .await
            .unwrap_or_else(|_ending| vec![None; events.len()])
    }

    async fn own_record(&self, kept: &KeptEvent, id: RecordId, detail: Detail) -> OwnRecord {
        let journal = &self.gateway.journal;
        let progress = match journal.ended(id).now_or_never() {
            None => Progress::Pending,
            Some(Some(ended)) => Progress::Ended(ended.end),
            Some(None) => Progress::ResultExpired,
        };
        let has_unreplayed_letter = self.has_unreplayed_letter(id);
        let mut failure = None;
        if has_unreplayed_letter
            && detail == Detail::Attempts
            && let Some(letter) = journal.unsettled(id).pop()
        {
            failure = journal.letter(letter).await.map(|it| it.letter.message);
        }
        OwnRecord {
            record: Record {
                id,
                event: kept.event.clone(),
            },
            progress,
            has_letter: self.gateway.queues.is_replayed(id.position).is_some(),
            has_unreplayed_letter,
            failure,
        }
    }
}

impl OwnRecord {
    /// `decision` is what the event's own mapping makes of it, if that is known. `tally` is the Ingestor's.
    fn evidence(&self, decision: Option<&Decision>, tally: &Tally) -> Evidence {
        let is_filtered = |item: &Verdict| matches!(item, Verdict::Filtered { .. });
        let is_all_filtered = decision.map(|decision| decision.items.iter().all(is_filtered));
        let is_dead = |item: &Verdict| matches!(item, Verdict::Dead(_));
        let fails = decision.is_some_and(|decision| decision.items.iter().any(is_dead));
        let has_ended_as = |kind| self.progress == Progress::Ended(kind);
        let has_no_other_end = if self.has_letter {
            // All its dead letters were replayed, and none of the replays has failed.
            tally.backlog + tally.filtered == 0
        } else {
            tally.dead_lettered == 0 && (tally.filtered == 0 || is_all_filtered == Some(false))
        };
        let was_filtered = has_ended_as(OutcomeKind::Filtered)
            || (is_all_filtered == Some(true) && !self.has_letter);
        Evidence {
            is_for_nobody: false,
            has_succeeded: !self.has_letter
                && (has_ended_as(OutcomeKind::Observed) || has_ended_as(OutcomeKind::Deduplicated)),
            is_queued: self.progress == Progress::Pending,
            was_given_up: self.has_unreplayed_letter
                || ((has_ended_as(OutcomeKind::DeadLettered) || fails) && tally.replays == 0),
            // A resend may have taken it through a changed mapping.
            was_never_queued: was_filtered && tally.replays == 0,
            must_be_sent: has_no_other_end && !was_filtered && tally.damaged == 0,
        }
    }

    /// Returns the text that the page shows. `may_count` says that the mapping can count duplicates.
    fn result(&self, decision: Option<&Decision>, may_count: bool) -> String {
        if let Some(failure) = &self.failure {
            return format!("Not processed: {failure}");
        }
        if self.has_letter {
            return "Not processed: at first, and then replayed".to_owned();
        }
        mapping_result(self.progress, decision, may_count)
    }
}
