//! Adds the states of histories to the facts of their Ingestors.

use std::collections::HashMap;

use super::StatusTable;
use base::IngestorUid;
use reports::facts::HistoryState;

impl history::IngestorTable for StatusTable {
    fn update_history_states(&self, changed: HashMap<IngestorUid, Option<HistoryState>>) {
        let has_changed = self
            .state
            .write()
            .replace_some(|data| &mut data.histories, changed);
        if has_changed {
            self.notify_change();
        }
    }

    fn publishers_namespace(&self, subscriber: &IngestorUid) -> Option<String> {
        let state = self.state.read();
        let (source, _) = state.subscriptions.get(subscriber)?;
        Some(source.namespace.clone())
    }
}
