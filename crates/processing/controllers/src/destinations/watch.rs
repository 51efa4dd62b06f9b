//! Chooses which Observations a Destination watches, and as whom.

use ::feed::{Progress, Scope};
use kube::ResourceExt as _;

use crate::{Context, observations, watched};
use api::{Destination, observation::Severity};
use informer::Informer;
use resources::objects::ObjectReader;

/// Creates an informer for the Observations after `progress`. It reads all namespaces by impersonating the namespace's
/// service account, and a single namespace with the core's `own` credentials.
pub(super) fn new_informer(
    context: &Context,
    destination: &Destination,
    progress: Progress,
) -> Informer {
    let spec = &destination.spec;
    let namespace = destination.namespace().unwrap_or_default();
    let severities = [
        (Severity::High, "high"),
        (Severity::Medium, "medium"),
        (Severity::Low, "low"),
        (Severity::Info, "info"),
    ];
    // The API server filters by severity (greater means less severe), unless any Observation may resolve an incident.
    let pager = spec.pager_duty.as_ref();
    let needs_all_severities = pager.is_some_and(|pager| pager.resolve_if.is_some());
    let exclusions: Vec<String> = severities
        .iter()
        .filter(|(severity, _)| !needs_all_severities && *severity > spec.min_severity)
        .map(|(_, label)| format!("spec.severity!={label}"))
        .collect();
    let (client, fields) = (context.client.clone(), exclusions.join(","));
    if spec.all_namespaces {
        let users_to_impersonate = watched::cluster_users(context, &namespace);
        let objects = ObjectReader::new(
            client,
            observations::selector(None, fields),
            users_to_impersonate,
        );
        Informer::new(observations::feed(Scope::Everywhere, progress), objects)
    } else {
        let objects = ObjectReader::own(client, observations::selector(Some(namespace), fields));
        Informer::new(observations::feed(Scope::Namespace, progress), objects)
    }
}
