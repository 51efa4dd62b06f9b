//! Chooses which Observations a Destination watches, and as whom.

use ::feed::{Progress, Scope};
use kube::ResourceExt as _;

use crate::{Context, observations, watched};
use api::Destination;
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
    // No selector by severity: an end must come also if its severity is too low by now.
    let (client, fields) = (context.client.clone(), String::new());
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
