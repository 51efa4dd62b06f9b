//! Starts the loop in which a leading replica marks the Pods of lost gateways as not ready.

use std::sync::Arc;

use kube::Client;

use super::{ProcessContext, Replica};
use config::Config;
use controllers::{
    events::Events,
    lost_gateways::{Metrics, PodMarker},
};
use remote::contacts::Contacts;

impl Replica {
    /// Does nothing without `--mark-lost-gateways`.
    pub(super) fn mark_lost_gateways(
        &self,
        config: &Config,
        base: &ProcessContext,
        client: Client,
        contacts: Arc<Contacts>,
    ) -> prometheus::Result<()> {
        let Some(names) = &config.fleet.gateway_pods else {
            return Ok(());
        };
        let names = names.split(',').map(str::trim).filter(|it| !it.is_empty());
        let fleet = self.admin_view.fleet.clone();
        let marker = PodMarker {
            namespace: config.fleet.namespace.clone(),
            pod_names: names.map(str::to_owned).collect(),
            contacts,
            leads: Box::new(move || {
                let snapshot = fleet.snapshot();
                snapshot.leads && snapshot.gate_open
            }),
            events: Events::new(client.clone(), self.admin_view.pod.clone()),
            client,
            metrics: Metrics::register(&base.registry)?,
            clock: Arc::clone(&base.clock),
        };
        self.fleet_tasks
            .spawn_until_stopped("replica: lost gateways", async move {
                Box::pin(marker.run()).await;
            });
        Ok(())
    }
}
