//! Replaces the nodes, stops the API server, and changes the load.

use std::time::Duration;

use harness::{error::Result, objects::Kind};
use serde_json::json;
use tokio::time::sleep;

use super::{HOST, Month, Setup};
use crate::{
    guide::{Guide, NAMESPACE},
    print_progress,
    shell::until,
    trial::{scale::SCALE_DOWN_SOONER, store::SETTLED_AFTER},
};

const AUTOSCALERS: Kind = ("autoscaling/v2", "horizontalpodautoscalers");
const GATEWAYS: &str = "zen-fabric-gateway";

/// The chart's default for the autoscaler's minimum.
const FEWEST: usize = 3;

/// Further requests a second, for which the autoscaler must add a gateway.
const PEAK_RATE: u32 = 50;

const API_OUTAGE: Duration = Duration::from_mins(1);

impl Month<'_> {
    /// As in the upgrade of a node pool, only the disruption budgets hold the next drain back.
    pub(super) async fn replace_nodes(&self) -> Result<()> {
        // Without claims, gateways must also cope with a zone that is left without a node.
        let zones = if self.setup == Setup::NoClaims {
            ["d", "e", "f"]
        } else {
            ["a", "b", "c"]
        };
        for (number, zone) in (1..).zip(zones) {
            let (old, new) = (self.cluster.node(number), self.cluster.node(number + 3));
            print_progress(&format!("adding {} in the zone {zone}", new.name));
            new.add(zone).await?;
            print_progress(&format!("draining and removing {}", old.name));
            old.drain().await?;
            old.remove().await?;
        }
        Ok(())
    }

    pub(super) async fn api_outage(&self) -> Result<()> {
        self.cluster.stop_api_server().await?;
        sleep(API_OUTAGE).await;
        print_progress("starting the API server");
        self.cluster.start_api_server().await
    }

    pub(super) async fn scale(&self) -> Result<()> {
        let patch = format!("patch hpa {GATEWAYS} --patch {SCALE_DOWN_SOONER}");
        self.trial.kubectl_in_system(&patch).await?;
        self.until_gateways(FEWEST).await?;
        sleep(SETTLED_AFTER).await;
        self.lower_target().await?;
        let peak = self.traffic.send(HOST, PEAK_RATE).await?;
        let added = self.until_gateways(FEWEST + 1).await;
        peak.token().cancel();
        added?;
        self.until_gateways(FEWEST).await
    }

    /// Builds and machines differ too much for a fixed target. Four gateways become three below 3/4 of it.
    async fn lower_target(&self) -> Result<()> {
        let steady = self.trial.average_gateway_millicores().await?;
        let target = format!("{}m", steady * 8 / 5 + 2);
        print_progress(&format!(
            "a gateway uses {steady}m, so the autoscaler's target is {target}"
        ));
        let cpu = json!({
            "name": "cpu", "container": "gateway", "target": { "type": "AverageValue", "averageValue": target },
        });
        let patch = json!({ "spec": {
            "maxReplicas": FEWEST + 1,
            "metrics": [{ "type": "ContainerResource", "containerResource": cpu }],
            "behavior": { "scaleUp": { "stabilizationWindowSeconds": 15 } },
        } });
        let objects = self.cluster.objects.in_namespace(NAMESPACE);
        objects.merge(AUTOSCALERS, GATEWAYS, &patch).await.map(drop)
    }

    async fn until_gateways(&self, count: usize) -> Result<()> {
        let objects = self.cluster.objects.in_namespace(NAMESPACE);
        until(
            &format!("the autoscaler wants {count} gateways"),
            async || {
                let set = objects.get(("apps/v1", "statefulsets"), GATEWAYS).await?;
                Ok(set.is_some_and(|set| set["spec"]["replicas"] == count))
            },
        )
        .await?;
        Guide(self.cluster).until_ready().await?;
        self.shell.show("kubectl -n zen-system get hpa").await
    }
}
