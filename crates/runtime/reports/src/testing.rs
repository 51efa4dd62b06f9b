//! Stands in for a gateway's facts in tests.

#![allow(
    clippy::pedantic,
    clippy::restriction,
    reason = "a test fails by panicking"
)]

use std::{collections::BTreeMap, sync::Mutex};

use tokio::sync::watch;

use crate::facts::{FactSource, IngestorState};
use base::IngestorUid;
use journal::changes::{ChangeSet, Cursor};

/// Returns the facts of a gateway that serves this generation of an Ingestor.
pub fn serving(generation: i64) -> IngestorState {
    IngestorState {
        generation: Some(generation),
        serving: true,
        ..IngestorState::default()
    }
}

/// A simulated gateway's facts about Ingestors. The default knows none.
#[derive(Debug, Default)]
pub struct FakeFacts {
    facts: Mutex<BTreeMap<IngestorUid, IngestorState>>,
    /// Facts about each Ingestor that has none of its own.
    fallback: Option<IngestorState>,
    changes: watch::Sender<u64>,
}

impl FakeFacts {
    pub fn serving_all() -> Self {
        Self {
            fallback: Some(serving(1)),
            ..Self::default()
        }
    }

    pub fn set(&self, ingestor: &IngestorUid, facts: Option<IngestorState>) {
        let mut all = self.facts.lock().unwrap();
        match facts {
            Some(facts) => all.insert(ingestor.clone(), facts),
            None => all.remove(ingestor),
        };
        drop(all);
        self.changes.send_modify(|count| *count += 1);
    }
}

impl FactSource for FakeFacts {
    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState> {
        let own = self.facts.lock().unwrap().get(ingestor).cloned();
        own.or_else(|| self.fallback.clone())
    }

    fn all(&self) -> Vec<(IngestorUid, IngestorState)> {
        let all = self.facts.lock().unwrap().clone();
        all.into_iter().collect()
    }

    fn why_incomplete(&self) -> Option<&'static str> {
        None
    }

    fn since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<IngestorState>)>) {
        (cursor, ChangeSet::All)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}
