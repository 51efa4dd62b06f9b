//! Says who serves a stored journal, from the lists of several gateways. It does no I/O.

use std::collections::BTreeSet;

use admin::journals::{JournalState, JournalStatus, StoreStatus};

/// What each gateway has answered to `GET /journals`. `None`: it has no store, or hasn't answered.
#[derive(Debug)]
pub struct Lists(pub Vec<Option<StoreStatus>>);

/// Whose lists were asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    All,
    /// Another gateway may serve a journal.
    Some,
}

impl Lists {
    pub fn has_store(&self) -> bool {
        self.0.iter().any(Option::is_some)
    }

    /// Returns the names of all journals in the store.
    pub fn names(&self) -> BTreeSet<&str> {
        let entries = self.entries();
        entries.map(|(_, entry)| entry.name.as_str()).collect()
    }

    /// Returns the index of the gateway that serves a journal, or why none does.
    pub fn holder_of(&self, name: &str) -> Result<usize, String> {
        let Some((gateway, entry)) = self.best_entry(name) else {
            return Err("no gateway that answers knows it".to_owned());
        };
        let holder = &entry.holder;
        match (entry.state, &entry.problem) {
            (state, _) if state.is_served_here() => Ok(gateway),
            (_, Some(problem)) => Err(problem.clone()),
            (JournalState::Restoring, None) => Err(format!("{holder} is still restoring it")),
            (JournalState::Elsewhere, None) => Err(format!(
                "{holder} has taken it, and doesn't answer or hasn't opened it yet"
            )),
            (_, None) => Err(format!("no gateway has taken it over from {holder}")),
        }
    }

    /// Returns the names of the journals that one of the asked gateways should serve.
    pub fn expected(&self, asked: Asked) -> impl Iterator<Item = &str> {
        let names = self.names().into_iter();
        names.filter(move |name| asked == Asked::All || !self.is_elsewhere(name))
    }

    /// Returns a sentence for each journal that no gateway serves.
    pub fn unserved(&self, asked: Asked) -> Vec<String> {
        let complaint = |name| {
            let why = self.holder_of(name).err()?;
            Some(format!("journal {name} is not served: {why}"))
        };
        self.expected(asked).filter_map(complaint).collect()
    }

    /// Returns whether one of the lists is from the gateway that calls itself `holder`.
    pub fn has_list_of(&self, holder: &str) -> bool {
        let mut entries = self.entries();
        entries.any(|(_, entry)| entry.state.is_served_here() && entry.holder == holder)
    }

    /// Returns whether a journal is held by a gateway whose list isn't among these.
    fn is_elsewhere(&self, name: &str) -> bool {
        let entry = self.best_entry(name);
        entry.is_some_and(|(_, entry)| entry.state == JournalState::Elsewhere)
    }

    /// Returns the entry that knows most about a journal. A gateway that was replaced may not have noticed yet, so
    /// only the highest epoch counts.
    pub fn best_entry(&self, name: &str) -> Option<(usize, &JournalStatus)> {
        let entries = self.entries().filter(|(_, entry)| entry.name == name);
        entries.max_by_key(|(_, entry)| {
            (
                entry.epoch,
                entry.state.is_served_here(),
                entry.state != JournalState::Elsewhere,
                entry.problem.is_some(),
            )
        })
    }

    /// Returns the entries of all lists, each with the index of its gateway.
    fn entries(&self) -> impl Iterator<Item = (usize, &JournalStatus)> {
        self.0.iter().enumerate().flat_map(|(gateway, list)| {
            let entries = list.iter().flat_map(|list| &list.journals);
            entries.map(move |entry| (gateway, entry))
        })
    }
}
