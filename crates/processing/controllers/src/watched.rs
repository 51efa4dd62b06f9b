//! Says what an Ingestor watches, with whose permissions, and how often it lists all of that again.

use crate::{Context, observations, sources::ACCOUNT};
use api::{Ingestor, duration, ingestor::ClusterSource};
use ops::kube::accounts::{self, CoreAccount};
use resources::objects::{ObjectReader, ObjectSelector};

/// Every second round renews a finding, which then has half of its period left. So a whole round may fail.
const ROUNDS_PER_PERIOD: u64 = 4;

/// Returns `None` if the Ingestor makes no findings.
#[must_use]
pub fn round_interval_ms(ingestor: &Ingestor) -> Option<u64> {
    let period = ingestor.spec.dedup.until_absent_for.as_deref()?;
    let period = duration::parse_within(period, &duration::UNTIL_ABSENT_FOR).ok()?;
    Some(period.as_secs() * 1_000 / ROUNDS_PER_PERIOD)
}

/// Returns `None` if the Ingestor watches no objects.
#[must_use]
pub fn objects(context: &Context, ingestor: &Ingestor) -> Option<ObjectReader> {
    let source = ClusterSource::Objects(ingestor.spec.source.informer.as_ref()?);
    let namespace = ingestor.metadata.namespace.clone()?;
    let users = users(context, source, &namespace);
    Some(ObjectReader::new(
        context.client.clone(),
        selector(source, namespace),
        users,
    ))
}

/// Returns the users as whom an Ingestor reads the objects that it watches; none if it watches no objects.
#[must_use]
pub fn object_users(context: &Context, ingestor: &Ingestor) -> Vec<String> {
    let namespace = ingestor.metadata.namespace.as_deref().unwrap_or_default();
    let informer = ingestor.spec.source.informer.as_ref();
    informer.map_or_else(Vec::new, |it| {
        users(context, ClusterSource::Objects(it), namespace)
    })
}

#[must_use]
pub fn observations(context: &Context, namespace: &str) -> ObjectReader {
    let selector = observations::selector(Some(namespace.to_owned()), String::new());
    ObjectReader::own(context.client.clone(), selector)
}

/// Returns the users that a source impersonates, in the order in which it tries them.
pub(crate) fn users(context: &Context, source: ClusterSource<'_>, namespace: &str) -> Vec<String> {
    if source.watched().all_namespaces {
        return cluster_users(context, namespace);
    }
    accounts::users(None, ACCOUNT, namespace)
}

/// Returns those for reading beyond `namespace`. A core that runs as a person takes the accounts of a default
/// installation.
pub(crate) fn cluster_users(context: &Context, namespace: &str) -> Vec<String> {
    let default = CoreAccount::of_default_installation();
    accounts::users(
        Some(context.core_account().unwrap_or(&default)),
        ACCOUNT,
        namespace,
    )
}

/// Returns which Kubernetes objects to request from the API server for an Ingestor that follows objects or logs.
pub(crate) fn selector(source: ClusterSource<'_>, namespace: String) -> ObjectSelector {
    let watched = source.watched();
    ObjectSelector {
        group: watched.group.to_owned(),
        version: watched.version.to_owned(),
        resource: watched.resource.to_owned(),
        namespace: (!watched.all_namespaces).then_some(namespace),
        labels: watched.label_selector.to_owned(),
        fields: watched.field_selector.to_owned(),
    }
}
