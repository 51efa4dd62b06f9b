//! Tracks whether a process is ready: it has a set of named gates, all of which must be open.
//!
//! Each component makes its gates when it is built and opens them when its caches are filled, so
//! `/readyz` can say what is still waited for.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

/// Readiness of a process: it is ready while all of its named gates are open.
#[derive(Clone, Debug, Default)]
pub struct Readiness {
    gates: Arc<Mutex<BTreeMap<&'static str, Option<String>>>>,
}

/// A readiness gate: one condition for the process to be ready, such as a filled cache. A new gate is shut.
#[derive(Clone, Debug)]
#[must_use = "a gate that is never opened keeps the process from being ready"]
pub struct Gate {
    name: &'static str,
    readiness: Readiness,
}

impl Readiness {
    /// Creates the readiness of a process, to which conditions (gates) can be added. Without any, the process
    /// counts as ready.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a condition for the process to be ready, as a readiness gate. The condition counts as not met, for the
    /// reason "starting", until the gate is opened.
    pub fn gate(&self, name: &'static str) -> Gate {
        let gate = Gate {
            name,
            readiness: self.clone(),
        };
        gate.shut("starting");
        gate
    }

    /// Returns the readiness gates that are shut, which are the conditions that aren't met, each with the reason.
    /// Empty if the process is ready.
    #[must_use]
    pub fn waiting(&self) -> Vec<(&'static str, String)> {
        let gates = self.gates.lock();
        gates
            .iter()
            .filter_map(|(name, reason)| Some((*name, reason.clone()?)))
            .collect()
    }

    /// Returns why the condition of a readiness gate isn't met. `None`: it is met, or there is no gate of this
    /// name.
    #[must_use]
    pub fn why(&self, name: &str) -> Option<String> {
        let gates = self.gates.lock();
        gates.get(name).cloned().flatten()
    }

    /// Returns the names of all readiness gates, each with the reason why its condition isn't met. `None`: it is
    /// met.
    #[must_use]
    pub fn gates(&self) -> Vec<(&'static str, Option<String>)> {
        let gates = self.gates.lock();
        gates
            .iter()
            .map(|(name, reason)| (*name, reason.clone()))
            .collect()
    }
}

impl Gate {
    /// Opens the readiness gate, because its condition is met.
    pub fn open(&self) {
        self.set(None);
    }

    /// Shuts the readiness gate, for the reason `reason`.
    pub fn shut(&self, reason: impl Into<String>) {
        self.set(Some(reason.into()));
    }

    fn set(&self, reason: Option<String>) {
        let mut gates = self.readiness.gates.lock();
        gates.insert(self.name, reason);
    }
}
