//! Describes an entry whose source is a subscription, which has no route.

use super::Entry;
use crate::catalog::{name_of, subscriptions::SubscriberSettings};
use api::{condition::Reason, ingestor::Subscription};
use reports::facts::IngestorState;

impl Entry {
    pub(in crate::catalog) fn subscriber_settings(&self) -> Option<SubscriberSettings> {
        let source = self.ingestor.spec.source.subscription.as_ref()?;
        let ((namespace, name), spec) = (name_of(&self.ingestor.metadata), self.usable_spec());
        Some(SubscriberSettings {
            title: format!("{namespace}/{name}").into(),
            is_active: self.ingestor.spec.enabled && (spec.is_some() || self.is_spec_coming()),
            // Events wait for an edit, so that one which is applied together with `enabled` holds for all of them.
            spec: spec.filter(|_| self.checked_generation == self.ingestor.metadata.generation),
            event_type_from: source.event_type_from.clone(),
        })
    }

    /// Each journal's fan-out replaces the reason.
    pub(super) fn describe_subscriber(&self, status: &mut IngestorState) {
        let spec = &self.ingestor.spec;
        status.endpoint = spec
            .source
            .subscription
            .as_ref()
            .map(Subscription::as_endpoint);
        status.generation = self.checked_generation;
        status.serving = spec.enabled && self.usable_spec().is_some();
        status.subscription.reason = Some(Reason::Pending.to_string());
    }
}
