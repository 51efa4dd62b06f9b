//! Checks a team's namespace. `-n` names the fleet's, but people also type their own.

use jiff::Timestamp;
use kube::{Api, Client, Resource as _, api::ListParams};
use serde_json::Value;

use super::{Finding, objects, repeats, team_gateways};
use crate::{
    admin_pods, fleet::FleetClient, gateways::GatewayFlags, journals::Gateways, session::Levels,
};
use api::{Ingestor, ShardMap, session::Level};
use base::{
    Millis,
    time::{Clock as _, SystemClock},
};
use command::{
    Environment, Failure,
    cluster::{self, text_at},
    connection::{ClusterFlags, non_empty_variable},
};
use resources::health::DetailedReport;

/// Returns the namespace whose objects alone are to be checked: that of the `flag` if it has no fleet, or that of the
/// kubeconfig's context for a user who names none and may not read the fleet. `None`: the fleet is to be checked.
pub(super) async fn namespace<'a>(
    fleet: &'a FleetClient,
    flag: Option<&str>,
    environment: &Environment,
) -> Option<&'a str> {
    if flag.is_some() {
        return lacks_fleet(fleet).await.then(|| fleet.namespace());
    }
    let of_context = fleet.client.default_namespace();
    if of_context == fleet.namespace()
        || non_empty_variable(environment, "ZEN_FABRIC_NAMESPACE").is_some()
    {
        return None;
    }
    let is_forbidden =
        matches!(fleet.leader().await, Err(failure) if failure.cause.code() == Some(403));
    is_forbidden.then_some(of_context)
}

/// Returns whether the user can see nothing of a fleet in the namespace: no `ShardMap`, no leader and no Pod.
async fn lacks_fleet(fleet: &FleetClient) -> bool {
    let maps: Api<ShardMap> = Api::namespaced(fleet.client.clone(), fleet.namespace());
    let has_no_map = match maps.list_metadata(&ListParams::default().limit(1)).await {
        Ok(list) => list.items.is_empty(),
        Err(error) => matches!(error, kube::Error::Api(status) if status.code == 403),
    };
    has_no_map
        && fleet.leader().await.unwrap_or_default().is_none()
        && admin_pods::list_names(fleet, "core,gateway")
            .await
            .unwrap_or_default()
            .is_empty()
}

pub(super) struct TeamCheck<'a> {
    cluster: &'a ClusterFlags,
    environment: &'a Environment,
    /// They are kept for all rounds, since each connection creates an `EventSession`.
    gateways: Option<Gateways>,
}

impl<'a> TeamCheck<'a> {
    pub(super) const fn new(cluster: &'a ClusterFlags, environment: &'a Environment) -> Self {
        Self {
            cluster,
            environment,
            gateways: None,
        }
    }

    /// Returns the findings and the notes about the namespace's objects.
    pub(super) async fn run(
        &mut self,
        client: &Client,
        namespace: &str,
    ) -> (Vec<Finding>, Vec<String>) {
        let now = SystemClock.now();
        let report = DetailedReport::read(client, Some(namespace), now).await;
        let (mut findings, mut notes) = objects::judge(&report, &[]);
        if report.health.object_count == 0 {
            let text = format!(
                "you can see neither a fleet nor an Ingestor in the namespace {namespace}: name the release's namespace, or a team's, with -n"
            );
            return (vec![Finding::failed(text)], notes);
        }
        findings.insert(
            0,
            Finding::passed(describe_age(client, namespace, now).await),
        );
        notes.extend(repeats::notes(client, Some(namespace), now).await);
        match Box::pin(self.ask_gateways(namespace, &report)).await {
            Ok(finding) => findings.push(finding),
            Err(failure) => notes.push(format!(
                "an outage of the cores or the store wouldn't show here, because the gateways can't be asked: {}",
                failure.in_one_line()
            )),
        }
        (findings, notes)
    }

    async fn ask_gateways(
        &mut self,
        namespace: &str,
        report: &DetailedReport,
    ) -> Result<Finding, Failure> {
        let levels = Levels::exactly(Level::Events);
        let gateways = match self.gateways.take() {
            Some(gateways) => gateways,
            None => {
                GatewayFlags::find_in_cluster(self.cluster, namespace, levels, self.environment)
                    .await?
            }
        };
        team_gateways::check(self.gateways.insert(gateways), report).await
    }
}

/// Says when a core last wrote the status of one of the namespace's Ingestors, if the API server records that.
async fn describe_age(client: &Client, namespace: &str, now: Millis) -> String {
    let path = Ingestor::url_path(&(), Some(namespace));
    let times = cluster::list(client, "ingestors", &path, status_written_at).await;
    let text = format!("read the statuses of the namespace {namespace}");
    let Some(newest) = times.unwrap_or_default().into_iter().max() else {
        return text;
    };
    let seconds = now.since(Millis(newest.as_millisecond())).as_secs();
    format!("{text}, whose figures last changed {seconds} s ago")
}

fn status_written_at(ingestor: &Value) -> Option<Timestamp> {
    let writers = ingestor.pointer("/metadata/managedFields")?.as_array()?;
    let of_status = writers
        .iter()
        .filter(|it| text_at(it, "/subresource") == "status");
    of_status
        .filter_map(|it| text_at(it, "/time").parse::<Timestamp>().ok())
        .max()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn the_age_is_that_of_the_status_and_not_of_the_spec() {
        let fleet = FleetClient::simulated(|_, _| {
            let writers = json!([
                { "subresource": "status", "time": "1970-01-01T00:00:05Z" },
                { "time": "1970-01-01T00:00:30Z" },
            ]);
            let list = json!({ "items": [{ "metadata": { "managedFields": writers } }] });
            std::future::ready(Ok((200, list.to_string())))
        });
        let text = describe_age(&fleet.client, "shop", Millis(40_000)).await;
        assert!(text.ends_with("last changed 35 s ago"), "{text}");
    }
}
