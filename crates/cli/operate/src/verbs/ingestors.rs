//! Lists Ingestors, with the fields that the verbs need.

use std::collections::BTreeMap;

use kube::Resource as _;
use serde_json::Value;

use api::Ingestor;
use command::{
    Failure,
    cluster::{self, text_at},
};
use decide::forward::is_switched_off;

/// The fields of an Ingestor that the commands need.
#[derive(Default)]
pub(super) struct IngestorInfo {
    pub(super) namespace: String,
    pub(super) name: String,
    /// True for a webhook and a subscriber.
    pub(super) takes_requests: bool,
    pub(super) is_subscriber: bool,
    pub(super) has_history: bool,
    /// The regions of `placement`, which are none for any. `None`: it has no `placement`.
    pub(super) regions: Option<Vec<String>>,
    pub(super) destinations: Vec<String>,
    /// Those of `destinations` whose `when` is exactly `false`.
    pub(super) switched_off: Vec<String>,
    /// The host of each Destination's service, as far as the status has it.
    pub(super) hosts: BTreeMap<String, String>,
    /// Empty without `placement.failover`.
    pub(super) failover_destination: String,
    /// The journals that have accepted its events, and whose volumes may still exist.
    pub(super) journals: Vec<String>,
}

impl IngestorInfo {
    pub(super) fn qualified_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }
}

/// Lists the Ingestors of a namespace, or of all.
pub(super) async fn list_ingestors(
    api: &kube::Client,
    namespace: Option<&str>,
) -> Result<Vec<IngestorInfo>, Failure> {
    let parse = |ingestor: &Value| {
        let text = |pointer| text_at(ingestor, pointer).to_owned();
        let items = |pointer| {
            ingestor
                .pointer(pointer)
                .and_then(Value::as_array)
                .into_iter()
                .flatten()
        };
        let name = |entry: &Value| text_at(entry, "/name").to_owned();
        let host = |entry: &Value| Some((name(entry), entry.get("to")?.as_str()?.to_owned()));
        let regions = items("/spec/placement/regions").filter_map(Value::as_str);
        let may_have_events = |it: &&Value| {
            let accepted = it.pointer("/counters/accepted").and_then(Value::as_u64);
            accepted > Some(0) && it.get("replaced") != Some(&Value::Bool(true))
        };
        let journals = items("/status/journals").filter(may_have_events);
        Some(IngestorInfo {
            namespace: text("/metadata/namespace"),
            name: text("/metadata/name"),
            takes_requests: ["/spec/source/webhook", "/spec/source/subscription"]
                .iter()
                .any(|source| ingestor.pointer(source).is_some()),
            is_subscriber: ingestor.pointer("/spec/source/subscription").is_some(),
            has_history: ingestor.pointer("/spec/output/keepFor").is_some(),
            regions: ingestor
                .pointer("/spec/placement")
                .map(|_| regions.map(str::to_owned).collect()),
            destinations: items("/spec/output/destinations").map(name).collect(),
            switched_off: items("/spec/output/destinations")
                .filter(|it| is_switched_off(text_at(it, "/when")))
                .map(name)
                .collect(),
            hosts: items("/status/destinations").filter_map(host).collect(),
            failover_destination: text("/spec/placement/failover/destination"),
            journals: journals
                .map(|it| text_at(it, "/gateway").to_owned())
                .collect(),
        })
    };
    let object = format!("ingestors in {}", namespace.unwrap_or("all namespaces"));
    Ok(cluster::list(api, &object, &Ingestor::url_path(&(), namespace), parse).await?)
}
