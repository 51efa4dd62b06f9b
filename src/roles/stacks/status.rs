//! Says how a gateway stands with the store: for `/gateway`, `/journals`, `/readyz` and the metrics.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use prometheus::{PullingGauge, Registry};

use super::StoredStacks;
use crate::roles::{ingress::own_journal_name, spawn_until_stopped};
use base::condition::Condition;
use journal::Journal as _;
use ops::{
    admin::journals::{JournalState, JournalStatus, StoreStatus},
    metrics::to_f64,
};

const TROUBLE_POLL: Duration = Duration::from_millis(250);

/// Number of polls in a row, 3 s, from which a problem is an outage. Requests that were open while the process was
/// frozen fail once, although the store works.
const OUTAGE_POLLS: u32 = 12;

impl StoredStacks {
    pub(in crate::roles) fn status(&self) -> StoreStatus {
        let (problem, journals) = match self.keeper.get().map(store::Keeper::status) {
            Some(status) => (status.problem, status.journals),
            None => (self.start_problem.lock().clone(), Vec::new()),
        };
        let mut status = StoreStatus::new(journals.into_iter().map(journal_status).collect());
        status.available = self.choice.is_store_available();
        status.problem = problem;
        status.local_waiting = self.neighbours.local.journal.stats().backlog;
        status
    }

    /// Returns why senders get 503 for lack of the store: at the start, or in an outage with `--store-mode require`.
    pub(super) fn why_no_journal_accepts(&self) -> Option<String> {
        if self.choice.accepts_into_store() || self.choice.accepts_locally() {
            return None;
        }
        let (status, name) = (self.status(), own_journal_name(&self.config));
        let own = status.journals.into_iter().find(|it| it.name == name);
        let problem = status.problem.or_else(|| own?.problem);
        let why = problem.as_deref().unwrap_or("it isn't open yet");
        Some(format!("its journal in the store is unavailable: {why}"))
    }

    /// Returns a condition that holds unless the store, or the gateway's own journal, has a lasting problem.
    pub(super) fn watch_for_trouble(&self, keeper: store::Keeper) -> Condition {
        let troubled_polls = Arc::new(AtomicU32::new(0));
        let (polls, name) = (Arc::clone(&troubled_polls), own_journal_name(&self.config));
        spawn_until_stopped(&self.tasks, "store: trouble", async move {
            loop {
                let status = keeper.status();
                let own = status.journals.iter().find(|it| it.name == name);
                if status.problem.is_some() || own.is_some_and(|it| it.problem.is_some()) {
                    polls.store(polls.load(Relaxed).saturating_add(1), Relaxed);
                } else {
                    polls.store(0, Relaxed);
                }
                tokio::time::sleep(TROUBLE_POLL).await;
            }
        });
        Condition::new(move || troubled_polls.load(Relaxed) < OUTAGE_POLLS)
    }

    pub(super) fn register_gauges(&self, registry: &Registry) -> prometheus::Result<()> {
        let choice = Arc::clone(&self.choice);
        registry.register(Box::new(PullingGauge::new(
            "store_available",
            "Whether the gateway's own journal in the store can take events: 1 or 0",
            Box::new(move || f64::from(choice.is_store_available())),
        )?))?;
        let local = Arc::clone(&self.neighbours.local.journal);
        registry.register(Box::new(PullingGauge::new(
            "store_local_waiting",
            "Events that wait in the local journal, and would be lost with the gateway's disk",
            Box::new(move || to_f64(local.stats().backlog)),
        )?))
    }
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
    (status.waiting, status.problem) = (journal.waiting, journal.problem);
    status
}
