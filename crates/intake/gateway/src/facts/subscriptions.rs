//! Adds the reports of the fan-out to the facts of subscribers.

use std::sync::Arc;

use super::StatusTable;
use api::ingestor::Subscription;
use base::IngestorUid;
use reports::facts::SubscriptionReport;

impl StatusTable {
    pub(crate) fn set_subscriptions(
        &self,
        destination: &fan_out::Name,
        reports: Vec<(IngestorUid, SubscriptionReport)>,
    ) {
        let mut source = Subscription::default();
        (source.namespace, source.destination) =
            (destination.namespace.clone(), destination.name.clone());
        let source = Arc::new(source);
        let (mut state, mut has_changed) = (self.state.write(), false);
        for (uid, report) in reports {
            let entry = (Arc::clone(&source), report);
            // An Ingestor that is gone must not be added: nobody would remove it again.
            if state.by_ingestor.contains_key(&uid) && state.subscriptions.get(&uid) != Some(&entry)
            {
                state.change_feed.note(&uid);
                state.subscriptions.insert(uid, entry);
                has_changed = true;
            }
        }
        drop(state);
        if has_changed {
            self.notify_change();
        }
    }
}
