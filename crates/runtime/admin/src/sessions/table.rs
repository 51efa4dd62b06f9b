//! Holds the unexpired sessions of each namespace. It does no I/O.

use std::collections::HashMap;

use api::session::LIFETIME;
use base::Millis;

/// Sessions of one namespace, about 1 MiB: three commands a second. Beyond it the oldest goes, whose command has most
/// likely ended.
const MAX_PER_NAMESPACE: usize = 1_000;

#[derive(Debug)]
pub(super) struct Table<S> {
    namespaces: HashMap<String, HashMap<String, Entry<S>>>,
    insertions: u64,
}

#[derive(Debug)]
struct Entry<S> {
    expires_at: Millis,
    /// Orders the sessions of one second, which have the same time of creation.
    number: u64,
    session: S,
}

impl<S> Default for Table<S> {
    fn default() -> Self {
        Self {
            namespaces: HashMap::new(),
            insertions: 0,
        }
    }
}

impl<S> Table<S> {
    pub(super) fn get(&self, namespace: &str, name: &str, now: Millis) -> Option<&S> {
        let entry = self.namespaces.get(namespace)?.get(name)?;
        (now < entry.expires_at).then_some(&entry.session)
    }

    pub(super) fn insert(
        &mut self,
        namespace: &str,
        name: &str,
        created_at: Millis,
        session: S,
        now: Millis,
    ) {
        self.insertions += 1;
        let entry = Entry {
            expires_at: created_at.plus(LIFETIME),
            number: self.insertions,
            session,
        };
        if now >= entry.expires_at {
            return;
        }
        let entries = self.namespaces.entry(namespace.to_owned()).or_default();
        entries.insert(name.to_owned(), entry);
        if entries.len() > MAX_PER_NAMESPACE {
            let age = |entry: &Entry<S>| (entry.expires_at, entry.number);
            let oldest = entries.values().map(age).min();
            entries.retain(|_, entry| Some(age(entry)) != oldest);
        }
    }

    pub(super) fn remove(&mut self, namespace: &str, name: &str) {
        if let Some(entries) = self.namespaces.get_mut(namespace) {
            entries.remove(name);
        }
    }

    pub(super) fn forget_expired(&mut self, now: Millis) {
        self.namespaces.retain(|_, entries| {
            entries.retain(|_, entry| now < entry.expires_at);
            !entries.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Millis = Millis(1_000_000);

    #[test]
    fn a_session_is_valid_for_five_minutes_in_its_namespace() {
        let mut table = Table::default();
        table.insert("shop", "a", START, (), START);
        let end = Millis(START.0 + 300_000);
        assert!(table.get("shop", "a", Millis(end.0 - 1)).is_some());
        assert!(table.get("shop", "a", end).is_none());
        assert!(table.get("bank", "a", START).is_none());
        table.forget_expired(end);
        table.insert("shop", "late", START, (), end);
        assert!(table.namespaces.is_empty());
    }

    #[test]
    fn a_full_namespace_loses_only_its_own_oldest() {
        let mut table = Table::default();
        table.insert("bank", "0", START, (), START);
        for number in 0..=MAX_PER_NAMESPACE {
            table.insert("shop", &number.to_string(), START, (), START);
        }
        assert_eq!(table.namespaces["shop"].len(), MAX_PER_NAMESPACE);
        assert!(table.get("shop", "0", START).is_none());
        assert!(table.get("bank", "0", START).is_some());
    }
}
