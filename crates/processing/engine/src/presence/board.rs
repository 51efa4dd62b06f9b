//! Collects what the tasks of a core know, for the metrics and the statuses, and shares the memory among them.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;
use prometheus::{
    IntGaugeVec, Opts, Registry,
    core::{Collector, Desc},
    proto::MetricFamily,
};

use super::counts::OpenCounts;
use crate::metrics::set_gauge;
use api::{Ingestor, ingestor::Unscanned};
use base::IngestorUid;
use decide::vocabulary::severity_word;
use ops::metrics::INGESTOR;

/// Number of hashes in a core. A finding has one, and another in each report that carries it: 125 bytes on average.
pub(super) const MAX_HASHES: usize = 1_000_000;

#[derive(Clone, Debug)]
pub(crate) struct Board {
    state: Arc<Mutex<State>>,
    descriptions: Arc<[IntGaugeVec; 3]>,
}

#[derive(Debug, Default)]
struct State {
    entries: HashMap<IngestorUid, Entry>,
    hashes: usize,
    last_task: u64,
    /// Ingestors whose problem or unscanned findings have changed since [`Board::take_changed`].
    changed: BTreeSet<IngestorUid>,
}

#[derive(Debug, Default)]
struct Entry {
    /// After a change of the Ingestor, its old and its new task overlap for a moment.
    task: u64,
    namespace: String,
    ingestor: String,
    hashes: usize,
    open: OpenCounts,
    skips_findings: bool,
    problem: Option<String>,
    /// False until the task knows `unscanned`.
    has_assessed: bool,
    unscanned: Option<Unscanned>,
}

/// A task's entry, which is removed when this is dropped.
pub(super) struct Place<'a> {
    board: &'a Board,
    uid: &'a IngestorUid,
    task: u64,
}

fn gauges() -> prometheus::Result<[IntGaugeVec; 3]> {
    let open = Opts::new("findings", "Open findings.");
    let skipped = Opts::new(
        "findings_skipped",
        "Whether an Ingestor's new findings lack room: 1 or 0.",
    );
    let unscanned = Opts::new(
        "findings_unscanned",
        "Open findings whose workload has no report.",
    );
    Ok([
        IntGaugeVec::new(
            open,
            &["namespace", INGESTOR, "resource_namespace", "severity"],
        )?,
        IntGaugeVec::new(skipped, &["namespace", INGESTOR])?,
        IntGaugeVec::new(unscanned, &["namespace", INGESTOR])?,
    ])
}

impl Board {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let board = Self {
            state: Arc::default(),
            descriptions: Arc::new(gauges()?),
        };
        ops::metrics::Registrar(registry).put(board)
    }

    /// Returns why an Ingestor's findings don't show the present.
    pub(crate) fn problem(&self, uid: &IngestorUid) -> Option<String> {
        self.state.lock().entries.get(uid)?.problem.clone()
    }

    /// Returns an Ingestor's `status.unscanned`. The stored one stays until a new task has its own.
    pub(crate) fn unscanned(&self, uid: &IngestorUid, ingestor: &Ingestor) -> Option<Unscanned> {
        if !ingestor.spec.enabled || ingestor.spec.dedup.until_absent_for.is_none() {
            return None;
        }
        let state = self.state.lock();
        match state.entries.get(uid).filter(|it| it.has_assessed) {
            Some(entry) => entry.unscanned.clone(),
            None => ingestor.status.as_ref()?.unscanned.clone(),
        }
    }

    pub(crate) fn take_changed(&self) -> BTreeSet<IngestorUid> {
        std::mem::take(&mut self.state.lock().changed)
    }

    pub(super) fn enter<'a>(
        &'a self,
        uid: &'a IngestorUid,
        namespace: String,
        ingestor: String,
    ) -> Place<'a> {
        let mut state = self.state.lock();
        state.remove(uid);
        state.last_task += 1;
        let task = state.last_task;
        state.entries.insert(
            uid.clone(),
            Entry {
                task,
                namespace,
                ingestor,
                ..Entry::default()
            },
        );
        Place {
            board: self,
            uid,
            task,
        }
    }
}

impl State {
    fn remove(&mut self, uid: &IngestorUid) {
        if let Some(entry) = self.entries.remove(uid) {
            self.hashes -= entry.hashes;
            self.changed.extend(entry.problem.map(|_| uid.clone()));
        }
    }

    /// Returns the largest Ingestor of the namespace that has the most hashes.
    fn largest(&self) -> Option<&IngestorUid> {
        let mut by_namespace = HashMap::<&str, usize>::new();
        for entry in self.entries.values() {
            *by_namespace.entry(&entry.namespace).or_default() += entry.hashes;
        }
        let size = |it: &Entry| (by_namespace.get(&*it.namespace).copied(), it.hashes);
        self.entries
            .iter()
            .max_by_key(|(_, it)| size(it))
            .map(|(uid, _)| uid)
    }
}

impl Place<'_> {
    /// Returns false if the core has too many hashes, and this task has to give up its own.
    pub(super) fn hold(&self, hashes: usize) -> bool {
        let state = &mut *self.board.state.lock();
        if let Some(entry) = state
            .entries
            .get_mut(self.uid)
            .filter(|it| it.task == self.task)
        {
            state.hashes = state.hashes - std::mem::replace(&mut entry.hashes, hashes) + hashes;
        }
        state.hashes <= MAX_HASHES || state.largest() != Some(self.uid)
    }

    pub(super) fn publish(&self, open: &OpenCounts, skips_findings: bool, problem: Option<String>) {
        let state = &mut *self.board.state.lock();
        let Some(entry) = state
            .entries
            .get_mut(self.uid)
            .filter(|it| it.task == self.task)
        else {
            return;
        };
        if entry.open != *open {
            entry.open.clone_from(open);
        }
        if entry.problem != problem {
            state.changed.insert(self.uid.clone());
        }
        (entry.skips_findings, entry.problem) = (skips_findings, problem);
    }

    pub(super) fn publish_unscanned(&self, unscanned: Option<Unscanned>) {
        let state = &mut *self.board.state.lock();
        if let Some(entry) = state.entries.get_mut(self.uid)
            && entry.task == self.task
            && (!entry.has_assessed || entry.unscanned != unscanned)
        {
            (entry.has_assessed, entry.unscanned) = (true, unscanned);
            state.changed.insert(self.uid.clone());
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut state = self.board.state.lock();
        if state
            .entries
            .get(self.uid)
            .is_some_and(|it| it.task == self.task)
        {
            state.remove(self.uid);
        }
    }
}

impl Collector for Board {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok([open, skipped, unscanned]) = gauges() else {
            return Vec::new();
        };
        for entry in self.state.lock().entries.values() {
            let (namespace, ingestor) = (&*entry.namespace, &*entry.ingestor);
            set_gauge(
                &skipped.with_label_values(&[namespace, ingestor]),
                entry.skips_findings,
            );
            if entry.has_assessed {
                let count = entry.unscanned.as_ref().map_or(0, |it| it.findings);
                unscanned
                    .with_label_values(&[namespace, ingestor])
                    .set(count);
            }
            for (of_resource, counts) in &entry.open.0 {
                for (severity, count) in counts {
                    let labels = [namespace, ingestor, of_resource, severity_word(*severity)];
                    set_gauge(&open.with_label_values(&labels), *count);
                }
            }
        }
        [open, skipped, unscanned]
            .iter()
            .flat_map(Collector::collect)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_ingestor_of_the_largest_namespace_gives_way() {
        let board = Board::register(&Registry::new()).unwrap();
        let uids = ["a", "b", "c"].map(|it| IngestorUid(it.into()));
        let enter = |at: usize, namespace: &str| {
            board.enter(&uids[at], namespace.to_owned(), String::new())
        };
        let (alone, large, small) = (enter(0, "one"), enter(1, "two"), enter(2, "two"));
        assert!(large.hold(400_000) && small.hold(200_000) && alone.hold(500_000));
        assert!(!large.hold(400_000) && small.hold(200_000));
        drop(small);
        assert!(large.hold(400_000));
    }
}
