//! Sums up a gateway's readiness, journals and store for `GET /gateway`.

use std::sync::Arc;

use super::{base::ProcessContext, ingress::Ingress, stored::MountedStore};
use admin::gateway::{Gateway, Status};
use config::Config;
use journal::{port::Log as _, wal::Wal};
use ops::ready::Readiness;

#[derive(Debug)]
pub(super) struct StatusReporter {
    gateway: gateway::Handle,
    journal: Arc<Wal>,
    /// `None`: the gateway has no store.
    stored: Option<Arc<MountedStore>>,
    readiness: Readiness,
    /// True if the status, which needs no token, must not name Destinations: `--hide-names`.
    hides_names: bool,
}

impl StatusReporter {
    pub(super) fn new(
        config: &Config,
        ingress: &Ingress,
        stored: Option<Arc<MountedStore>>,
        base: &ProcessContext,
    ) -> Self {
        Self {
            gateway: ingress.gateway.clone(),
            journal: Arc::clone(&ingress.local.wal),
            stored,
            readiness: base.readiness.clone(),
            hides_names: config.admin.hide_names,
        }
    }
}

impl Gateway for StatusReporter {
    /// Returns the gateway's state for `zen-fabric status`, with its numbers of unprocessed events (`waiting`) and of
    /// dead letters.
    fn status(&self) -> Status {
        let failing_checks = self.readiness.failing_checks().into_iter();
        let unready_reasons = failing_checks.map(|(check, why)| format!("{check}: {why}"));
        let mut status = Status {
            gateway: self.gateway.url().to_owned(),
            waits: unready_reasons.collect(),
            limit_bytes: self.journal.stats().limit_bytes,
            store: self.stored.as_ref().map(|stored| stored.status_source()()),
            ..Status::default()
        };
        add_journal(&mut status, &self.journal, self.gateway.local_journal());
        for journal in self
            .stored
            .iter()
            .flat_map(|stored| stored.journals.open_journals())
        {
            add_journal(&mut status, &journal.wal, &journal.handle);
        }
        if self.hides_names {
            status.failing_destinations.clear();
        }
        status
    }
}

/// Adds the numbers of one journal to its gateway's status.
fn add_journal(status: &mut Status, journal: &Wal, handle: &gateway::journals::JournalHandle) {
    let stats = journal.stats();
    status.waiting += stats.backlog;
    status.letters += stats.letters;
    status.used_bytes += stats.live_bytes;
    status.history_bytes += handle.history().map_or(0, |history| history.bytes());
    let failing = &mut status.failing_destinations;
    failing.extend(handle.failing_destinations());
    failing.sort();
    failing.dedup();
}
