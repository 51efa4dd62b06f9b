//! Groups Ingestors by tenant (the namespace in their decision specs), so that limits can hold for a whole tenant.

use std::{collections::HashMap, sync::Arc};

use serde::Deserialize;

/// Tenants and their Ingestors. Each Ingestor is given by the number that the journal's index has for it.
#[derive(Debug, Default)]
pub(in crate::wal) struct Tenants {
    by_ingestor: HashMap<u32, Arc<str>>,
    members: HashMap<Arc<str>, Vec<u32>>,
}

/// The part of a decision spec that names the Ingestor's tenant.
#[derive(Deserialize)]
struct Spec {
    ingestor: Identity,
}

#[derive(Deserialize)]
struct Identity {
    namespace: Arc<str>,
}

impl Tenants {
    /// Adds an Ingestor to its tenant: the namespace in the JSON of its decision spec. Ignores a spec without one.
    pub(super) fn add_ingestor(&mut self, ingestor: u32, spec_text: &str) {
        if self.by_ingestor.contains_key(&ingestor) {
            return;
        }
        let Ok(spec) = serde_json::from_str::<Spec>(spec_text) else {
            return;
        };
        let tenant = spec.ingestor.namespace;
        self.by_ingestor.insert(ingestor, Arc::clone(&tenant));
        self.members.entry(tenant).or_default().push(ingestor);
    }

    /// Keeps only the Ingestors for which `exists` returns true, and removes all others from their tenants.
    pub(super) fn retain(&mut self, exists: impl Fn(u32) -> bool) {
        self.by_ingestor.retain(|ingestor, _| exists(*ingestor));
        self.members.retain(|_, members| {
            members.retain(|ingestor| exists(*ingestor));
            !members.is_empty()
        });
    }

    pub(in crate::wal) fn tenant_of(&self, ingestor: u32) -> Option<&str> {
        self.by_ingestor.get(&ingestor).map(|tenant| &**tenant)
    }

    pub(in crate::wal) fn shared_name_of(&self, ingestor: u32) -> Option<Arc<str>> {
        self.by_ingestor.get(&ingestor).cloned()
    }

    /// Returns how many tenants have an Ingestor.
    pub(in crate::wal) fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns all Ingestors of the same tenant, this one included. Empty: the tenant isn't known.
    pub(in crate::wal) fn in_same_tenant(&self, ingestor: u32) -> &[u32] {
        let tenant = self.tenant_of(ingestor);
        tenant.map_or(&[], |tenant| self.members_of(tenant))
    }

    pub(in crate::wal) fn members_of(&self, tenant: &str) -> &[u32] {
        self.members.get(tenant).map_or(&[], Vec::as_slice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(namespace: &str) -> String {
        format!(r#"{{"ingestor":{{"uid":"u","namespace":"{namespace}"}},"dedup":{{}}}}"#)
    }

    #[test]
    fn ingestors_are_grouped_by_namespace() {
        let mut tenants = Tenants::default();
        for (ingestor, namespace) in [(0, "a"), (1, "b"), (2, "a"), (0, "b")] {
            tenants.add_ingestor(ingestor, &text(namespace));
        }
        tenants.add_ingestor(3, "{}");
        assert_eq!(tenants.in_same_tenant(0), [0, 2]);
        assert!(tenants.in_same_tenant(3).is_empty());
        assert_eq!(tenants.len(), 2);
        tenants.retain(|ingestor| ingestor != 1);
        assert_eq!((tenants.len(), tenants.tenant_of(1)), (1, None));
        tenants.add_ingestor(4, &text("b"));
        assert_eq!(tenants.in_same_tenant(4), [4]);
    }
}
