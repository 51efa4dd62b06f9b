//! Makes a drill's events go to its sink where the fleet allows that, and collects their receipts at the end.

use std::time::Duration;

use serde_json::json;

use super::{
    Disturbance, Drill,
    fixture::{self, Fixture},
    forwarding::Forwarding,
    gateway_pod::GatewayPod,
    traffic::Traffic,
};
use command::{Failure, cluster};
use operate::check::Finding;

/// Each look lists all receipts.
const LIST_INTERVAL: Duration = Duration::from_secs(2);

impl Drill<'_> {
    /// Connects the Ingestor to the sink in each cluster. No event may be under way: regions would report it as drifted.
    pub(super) async fn start_forwarding(
        &self,
        traffic: &mut Traffic,
        fixtures: &[Fixture],
    ) -> Result<(), Failure> {
        if let Some(home) = fixtures.first()
            && self.may_gateways_read_destination(&home.namespace).await == Some(false)
        {
            let why = "gateways may not read Destinations, as with gateway.deliveries=false";
            traffic.forwarded_from = Err(why.to_owned());
            return Ok(());
        }
        for fixture in fixtures {
            match fixture.create_sink().await {
                Err(fixture::Error::Call(failure)) if failure.cause.code() == Some(403) => {
                    let why = format!(
                        "the drill needs the rights of deploy/rbac/drill.yaml, which the chart grants with gateway.deliveries: {failure}"
                    );
                    traffic.forwarded_from = Err(why);
                    return Ok(());
                }
                created => created?,
            }
        }
        for fixture in fixtures {
            fixture.start_forwarding(!self.args.unordered).await?;
        }
        traffic.forwarded_from = Ok(traffic.ledger().events().len());
        Ok(())
    }

    /// `None`: gateways have no Pods, or this user may not ask for the rights of others.
    async fn may_gateways_read_destination(&self, namespace: &str) -> Option<bool> {
        let fleet = &self.fleet_client;
        let pod = GatewayPod::list(fleet).await.ok()?.pop()?;
        let (system, account) = (fleet.namespace(), pod.service_account());
        let review = json!({ "spec": {
            "user": format!("system:serviceaccount:{system}:{account}"),
            "groups": ["system:authenticated", "system:serviceaccounts", format!("system:serviceaccounts:{system}")],
            "resourceAttributes": { "verb": "get", "group": api::GROUP, "resource": "destinations", "namespace": namespace },
        } });
        let uri = "/apis/authorization.k8s.io/v1/subjectaccessreviews".to_owned();
        let answer =
            cluster::create(&fleet.client, format!("rights of {account}"), uri, &review).await;
        answer.ok()?.pointer("/status/allowed")?.as_bool()
    }

    /// Waits for the receipt of each acknowledged event, for at most `--timeout`. Returns the figures and findings.
    pub(super) async fn judge_forwarding(
        &self,
        traffic: &Traffic,
        fixtures: &[Fixture],
    ) -> Result<(Option<Forwarding>, Vec<Finding>), Failure> {
        let first = match &traffic.forwarded_from {
            Ok(first) => *first,
            Err(why) => {
                let finding = Finding::passed(format!("forwarding was not measured: {why}"));
                return Ok((None, vec![finding]));
            }
        };
        let (args, ledger) = (self.args, traffic.ledger());
        let deadline = traffic.elapsed() + args.timeout;
        let figures = loop {
            let mut receipts = Vec::new();
            for fixture in fixtures {
                receipts.extend(fixture.list_receipts().await?);
            }
            let figures = Forwarding::measure(ledger.events(), first, &receipts);
            if figures.lost == 0 || traffic.elapsed() >= deadline {
                break figures;
            }
            tokio::time::sleep(LIST_INTERVAL).await;
        };
        let mut reasons = Vec::new();
        for fixture in fixtures {
            reasons.push(fixture.why_waiting().await?);
        }
        // There is no order across regions.
        let must_keep_order = !args.unordered && args.kind != Disturbance::Region;
        let why_waiting = reasons.join(". In the other region, ");
        let findings = figures.findings(must_keep_order, args.max_pause, &why_waiting);
        Ok((Some(figures), findings))
    }
}
