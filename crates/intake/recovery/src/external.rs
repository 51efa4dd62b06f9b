//! Knows a gateway's external stores by their names, and reports their states.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use prometheus::{
    IntGaugeVec, Opts, Registry,
    core::{Collector, Desc},
    proto::MetricFamily,
};
use tracing::warn;

use crate::Settings;
use admin::journals::ExternalStoreStatus;
use store::{Bucket, ExternalState, ExternalStore};

/// Clones share the stores.
#[derive(Clone)]
pub(crate) struct ExternalStores {
    /// Empty until the API server has named the cluster.
    by_name: Arc<OnceLock<BTreeMap<String, Arc<ExternalStore>>>>,
    states: IntGaugeVec,
}

impl ExternalStores {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let help = "1 for the state of each external store: Unusable, Live, Empty or Stopped";
        let stores = Self {
            by_name: Arc::default(),
            states: IntGaugeVec::new(Opts::new("external_store", help), &["name", "state"])?,
        };
        registry.register(Box::new(stores.clone()))?;
        Ok(stores)
    }

    pub(crate) async fn start(
        &self,
        buckets: BTreeMap<String, Bucket>,
        own: &store::Settings,
        settings: &Settings,
    ) -> prometheus::Result<()> {
        let caches = settings.caches.clone();
        if let Ok(Err(error)) = base::blocking::run(move || caches.remove_external()).await {
            warn!(%error, "can't delete the caches of an interrupted recovery");
        }
        let start = |(name, bucket)| {
            let clock = Arc::clone(&settings.clock);
            ExternalStore::start(bucket, own, clock, &settings.tasks).map(|it| (name, it))
        };
        let stores: prometheus::Result<_> = buckets.into_iter().map(start).collect();
        let stores = stores?;
        self.by_name.get_or_init(|| stores);
        Ok(())
    }

    pub(crate) fn find(&self, name: &str) -> Result<&ExternalStore, String> {
        let stores = self.by_name.get().ok_or("it is still starting")?;
        let unknown = || {
            let names: Vec<_> = stores.keys().map(String::as_str).collect();
            if names.is_empty() {
                return "it has no external stores: run this in the cluster that gets the events, and add the store to gateway.externalStores of the chart there, or by --external-store".to_owned();
            }
            let known = names.join(", ");
            format!(
                "it has no external store of that name, only: {known}. Add it to gateway.externalStores of the chart, or by --external-store. An entry for the gateway's own store is ignored"
            )
        };
        stores.get(name).map(|it| &**it).ok_or_else(unknown)
    }

    pub(crate) fn statuses(&self) -> Vec<ExternalStoreStatus> {
        let describe = |(name, store): (&String, &Arc<ExternalStore>)| {
            let status = store.status()?;
            Some(ExternalStoreStatus::new(
                name.clone(),
                status.state.name().to_owned(),
                status.waiting,
                status.problem,
            ))
        };
        let stores = self.by_name.get().into_iter().flatten();
        stores.filter_map(describe).collect()
    }
}

impl Collector for ExternalStores {
    fn desc(&self) -> Vec<&Desc> {
        self.states.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        for status in self.statuses() {
            for state in ExternalState::ALL.map(ExternalState::name) {
                let gauge = self.states.with_label_values(&[&*status.name, state]);
                gauge.set(i64::from(status.state == state));
            }
        }
        self.states.collect()
    }
}
