//! Says how a gateway stands with the store: for `/gateway`, `/journals`, `/readyz` and the metrics.

use std::{sync::Arc, time::Duration};

use prometheus::{PullingGauge, Registry};

use super::StoredJournals;
use crate::own_journal_name;
use admin::journals::{
    JournalState, JournalStatus, KeyStatus, SetAsideCache, StoreStatus, TakeoverStatus,
};
use journal::{port::Log as _, wal::Wal};
use ops::metrics::to_f64;

impl StoredJournals {
    pub fn status(&self) -> StoreStatus {
        let kept = self.keeper.get().map_or_else(
            || store::Status {
                problem: self.start_problem.lock().clone(),
                ..store::Status::default()
            },
            store::Keeper::status,
        );
        let mut status = StoreStatus::new(kept.journals.into_iter().map(journal_status).collect());
        for journal in &mut status.journals {
            let open = self.open.read().get(&journal.name).cloned();
            journal.problem = (journal.problem.take()).or_else(|| open?.handle.problem());
        }
        status.available = self.choice.is_store_available();
        (status.problem, status.warnings) = (kept.problem, kept.warnings);
        let set_aside = kept.set_aside.into_iter();
        status.set_aside = set_aside
            .map(|it| SetAsideCache::new(it.name, it.bytes, it.reason))
            .collect();
        status.keys = kept.keys.into_iter().map(key_status).collect();
        status.local_waiting = local_waiting(&self.neighbours.local.wal);
        status.external = self.recovery.external_statuses();
        status
    }

    /// Returns why senders get 503 for lack of the store: at the start, while another gateway serves this one's
    /// journal, or in an outage with `--store-mode require`.
    pub(super) fn why_no_journal_accepts(&self) -> Option<String> {
        if self.choice.accepts_into_store() || self.choice.accepts_locally() {
            return None;
        }
        let (status, name) = (self.status(), own_journal_name(&self.environment().config));
        let own = status.journals.into_iter().find(|it| it.name == name);
        let elsewhere = own
            .as_ref()
            .filter(|it| it.state == JournalState::Elsewhere && it.holder != name);
        let elsewhere = elsewhere.map(|it| {
            if self.awaits_cores() {
                format!("{} keeps it until cores have found this gateway", it.holder)
            } else {
                format!("{} hasn't handed it back yet", it.holder)
            }
        });
        let problem = status.problem.or_else(|| own?.problem).or(elsewhere);
        let why = problem.as_deref().unwrap_or("it isn't open yet");
        Some(format!("its journal in the store is unavailable: {why}"))
    }

    pub(super) fn register_gauges(&self, registry: &Registry) -> prometheus::Result<()> {
        let choice = Arc::clone(&self.choice);
        registry.register(Box::new(PullingGauge::new(
            "store_available",
            "Whether the gateway's own journal in the store can take events: 1 or 0",
            Box::new(move || f64::from(choice.is_store_available())),
        )?))?;
        let local = Arc::clone(&self.neighbours.local.wal);
        registry.register(Box::new(PullingGauge::new(
            "store_local_waiting",
            "Waiting events in the local journal, and its dead letters that nobody has retried or cancelled",
            Box::new(move || to_f64(local_waiting(&local))),
        )?))
    }
}

/// Counts what would be lost with the local journal. A retry cancels the twin of a second copy, which is no loss.
fn local_waiting(local: &Wal) -> u64 {
    let stats = local.stats();
    let queues = (stats.letters > 0).then(|| local.forward_queues());
    let letters = queues.iter().flat_map(|it| it.letter_counts());
    stats.backlog
        + letters
            .map(|(_, it)| it.unhandled + it.expired)
            .sum::<u64>()
}

fn journal_status(journal: store::JournalStatus) -> JournalStatus {
    let state = match journal.state {
        store::JournalState::Own => JournalState::Own,
        store::JournalState::Adopted => JournalState::Adopted,
        store::JournalState::Restoring => JournalState::Restoring,
        store::JournalState::Elsewhere => JournalState::Elsewhere,
        store::JournalState::Unserved => JournalState::Unserved,
    };
    let mut status = JournalStatus::new(journal.name, journal.holder, journal.epoch, state);
    status.format = journal.format;
    status.takeover = journal.takeover.map(takeover_status);
    (status.waiting, status.problem) = (journal.waiting, journal.problem);
    status
}

fn key_status(key: store::KeyStatus) -> KeyStatus {
    let mut status = KeyStatus::default();
    (status.id, status.needed_by) = (key.id, key.needed_by);
    status
}

fn takeover_status(report: store::TakeoverReport) -> TakeoverStatus {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    TakeoverStatus {
        cause: report.cause.name().into(),
        silence_millis: millis(report.silence),
        restore_millis: millis(report.restore),
    }
}
