//! Counts an Ingestor's open findings for the gauge `zen_fabric_findings`. It does no I/O.

use std::{collections::BTreeMap, sync::Arc};

use api::observation::Severity;

/// Number of resource namespaces that are counted by name.
const MAX_NAMESPACES: usize = 500;

/// Stands for all further ones. No namespace can have this name.
const OTHER_NAMESPACES: &str = "(other)";

/// Numbers of open findings, by their resource's namespace and their severity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct OpenCounts(pub(super) BTreeMap<Arc<str>, BTreeMap<Severity, u64>>);

impl OpenCounts {
    /// Returns the namespace under which the finding is counted.
    pub(super) fn add(&mut self, namespace: &str, severity: Severity) -> Arc<str> {
        let has_room = self.0.len() < MAX_NAMESPACES || self.0.contains_key(namespace);
        let namespace = if has_room {
            namespace
        } else {
            OTHER_NAMESPACES
        };
        let known = self.0.get_key_value(namespace);
        let namespace = known.map_or_else(|| namespace.into(), |(it, _)| Arc::clone(it));
        let counts = self.0.entry(Arc::clone(&namespace)).or_default();
        *counts.entry(severity).or_default() += 1;
        namespace
    }

    pub(super) fn remove(&mut self, namespace: &str, severity: Severity) {
        if let Some(counts) = self.0.get_mut(namespace) {
            counts.entry(severity).and_modify(|count| *count -= 1);
            counts.retain(|_, count| *count > 0);
            if counts.is_empty() {
                self.0.remove(namespace);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_beyond_the_limit_are_counted_together() {
        let mut counts = OpenCounts::default();
        let add = |number: usize| counts.add(&number.to_string(), Severity::Low);
        let counted: Vec<_> = (0..MAX_NAMESPACES + 7).map(add).collect();
        assert_eq!(counts.0[OTHER_NAMESPACES][&Severity::Low], 7);
        for namespace in counted {
            counts.remove(&namespace, Severity::Low);
        }
        assert!(counts.0.is_empty());
    }
}
