//! Asks each gateway and core for its metrics and its journals, and has them judged.

use bytes::Bytes;
use futures::future::join_all;

use super::{
    Args, Finding, exempt, metrics,
    orphaned_letters::OrphanedLetters,
    regions::{self, OtherRegions},
    second_copies::CopyingGateways,
    store,
};
use crate::{admin_pods, fleet::FleetClient, http as client, journals::Asked};
use admin::journals;
use command::{Environment, Failure, Streams, connection::ClusterAccess};

const METRICS_PATH: &str = "/metrics";

const NO_PODS: &str = "no journal, store or certificate was checked, because no running Pod has the chart's labels. Name each gateway and core with --metrics-url";

/// Checks gateways and cores by their metrics: certificates, journals and clocks. Checks the store, if there is one.
/// Fills `orphans` and `other_regions`, which combine the answers of all gateways.
pub(super) async fn check(
    args: &Args,
    environment: &Environment,
    fleet_client: &FleetClient,
    orphans: &mut OrphanedLetters,
    other_regions: &mut OtherRegions,
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    let http = client::Client::for_admin_ports()?;
    let (mut findings, mut journal_lists) = (Vec::new(), Vec::new());
    let mut copying = CopyingGateways::default();
    for url in &args.metrics_url {
        let answer = admin_pods::get(&http, url, METRICS_PATH).await;
        if metrics::has_store(&answer) {
            let list = admin_pods::get(&http, url, journals::PATH).await;
            journal_lists.push((url.as_str(), list));
        } else if metrics::has_journal(&answer) {
            copying.add_without_store(url);
        }
        let text = answer.as_deref().unwrap_or_default();
        orphans.add(text);
        if regions::are_known(text) {
            let known = admin_pods::get(&http, url, regions::PATH).await;
            other_regions.add(url, known.as_deref());
        }
        for note in metrics::notes(url, text) {
            writeln!(streams.err, "note: {note}")?;
        }
        findings.extend(metrics::check(url, answer, args.certificates));
    }
    if !args.metrics_url.is_empty() {
        let of_copies = check_copies(copying, &journal_lists, fleet_client).await;
        let of_store = store::check(journal_lists, Asked::Some, &[]);
        return add_findings(findings, [of_store, of_copies], streams);
    }
    let runs_in_cluster = args.cluster.access(environment) == Some(ClusterAccess::Pod);
    // The Pods are found by the chart's labels, so a fleet that was installed without the chart has none.
    let pods = admin_pods::list_running(fleet_client, "core,gateway").await;
    let pods = pods.unwrap_or_default();
    if pods.is_empty() {
        writeln!(streams.err, "note: {NO_PODS}")?;
    }
    let get = async |pod: &admin_pods::AdminPod, path: &str| {
        if runs_in_cluster {
            admin_pods::get(&http, &pod.url(), path).await
        } else {
            let answer = pod.get_via_proxy(&fleet_client.client, path).await;
            answer.map_err(|failure| failure.to_string())
        }
    };
    let answers = join_all(pods.iter().map(|pod| get(pod, METRICS_PATH))).await;
    // If all proxied requests fail, Pods are unreachable or the user lacks `pods/proxy`. The fleet isn't at fault.
    if !runs_in_cluster
        && let Some(Err(why)) = answers.first()
        && answers.iter().all(Result::is_err)
    {
        writeln!(
            streams.err,
            "note: certificates, journals and clocks weren't checked, because the Pods' metrics can't be read from here. `helm test` checks them. {why}"
        )?;
        return Ok(findings);
    }
    for (pod, answer) in pods.iter().zip(answers) {
        if metrics::has_store(&answer) {
            journal_lists.push((pod.name.as_str(), get(pod, journals::PATH).await));
        } else if metrics::has_journal(&answer) {
            copying.add_without_store(&pod.name);
        }
        let text = answer.as_deref().unwrap_or_default();
        orphans.add(text);
        if regions::are_known(text) {
            let known = get(pod, regions::PATH).await;
            other_regions.add(&pod.name, known.as_deref());
        }
        for note in metrics::notes(&pod.name, text) {
            writeln!(streams.err, "note: {note}")?;
        }
        findings.extend(metrics::check(&pod.name, answer, args.certificates));
    }
    let autoscaled = list_autoscaled(fleet_client).await;
    let of_copies = check_copies(copying, &journal_lists, fleet_client).await;
    let of_store = store::check(journal_lists, Asked::All, &autoscaled);
    add_findings(findings, [of_store, of_copies], streams)
}

/// Returns findings and notes on second copies. `gateways` has those without a store.
async fn check_copies(
    mut gateways: CopyingGateways,
    journal_lists: &[(&str, Result<Bytes, String>)],
    fleet: &FleetClient,
) -> (Vec<Finding>, Vec<String>) {
    for (name, list) in journal_lists {
        gateways.add(name, list.as_deref().unwrap_or_default());
    }
    let (findings, mut notes) = gateways.judge();
    if gateways.has_gate() {
        notes.extend(Box::pin(exempt::notes(&fleet.client)).await);
    }
    (findings, notes)
}

/// Without the permission, the list is empty, and `check` names local events only in a note.
async fn list_autoscaled(fleet: &FleetClient) -> Vec<store::Autoscaled> {
    let path = format!(
        "/apis/autoscaling/v2/namespaces/{}/horizontalpodautoscalers",
        fleet.namespace()
    );
    let listed = command::cluster::list(&fleet.client, "autoscalers", &path, store::Autoscaled::of);
    listed.await.unwrap_or_default()
}

fn add_findings(
    mut findings: Vec<Finding>,
    parts: [(Vec<Finding>, Vec<String>); 2],
    streams: &mut Streams<'_>,
) -> Result<Vec<Finding>, Failure> {
    for (more, notes) in parts {
        for note in notes {
            writeln!(streams.err, "note: {note}")?;
        }
        findings.extend(more);
    }
    Ok(findings)
}
