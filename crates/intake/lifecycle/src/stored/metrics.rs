//! Adds the metrics of stored journals to those of the process. Each has a registry that goes when the journal does.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;
use prometheus::{
    Registry,
    core::{Collector, Desc},
    proto::MetricFamily,
};

/// The registries of the stored journals that a gateway serves, by the journal's name. The registry in which this is
/// registered merges their families with its own of the same name.
#[derive(Clone, Debug, Default)]
pub(super) struct JournalRegistries(Arc<Mutex<BTreeMap<String, Registry>>>);

/// Keeps a journal's metrics in its [`JournalRegistries`] until it is dropped.
#[derive(Debug)]
pub(super) struct JournalRegistry {
    all: JournalRegistries,
    name: String,
    pub(super) registry: Registry,
}

impl JournalRegistries {
    /// Returns a new registry whose series have the label `journal`.
    pub(super) fn add(&self, name: &str) -> prometheus::Result<JournalRegistry> {
        let label = HashMap::from([("journal".to_owned(), name.to_owned())]);
        let registry = Registry::new_custom(None, Some(label))?;
        self.0.lock().insert(name.to_owned(), registry.clone());
        Ok(JournalRegistry {
            all: self.clone(),
            name: name.to_owned(),
            registry,
        })
    }
}

impl Drop for JournalRegistry {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.name);
    }
}

impl Collector for JournalRegistries {
    fn desc(&self) -> Vec<&Desc> {
        Vec::new()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let registries: Vec<_> = self.0.lock().values().cloned().collect();
        registries.iter().flat_map(Registry::gather).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ops::metrics::{Registrar, registry, text};

    #[test]
    fn a_journals_series_join_the_family_until_it_leaves() {
        let (process, journals) = (registry().unwrap(), JournalRegistries::default());
        process.register(Box::new(journals.clone())).unwrap();
        let backlog = |registry| Registrar(registry).gauge("backlog", "Events").unwrap();
        backlog(&process).set(1);
        let stored = journals.add("gateway-0").unwrap();
        backlog(&stored.registry).set(2);
        let shown = || String::from_utf8(text(&process).unwrap()).unwrap();
        assert_eq!(shown().matches("# TYPE zen_fabric_backlog ").count(), 1);
        assert!(shown().contains("zen_fabric_backlog 1\n"));
        assert!(shown().contains("zen_fabric_backlog{journal=\"gateway-0\"} 2\n"));
        drop(stored);
        assert!(!shown().contains("gateway-0"));
    }
}
