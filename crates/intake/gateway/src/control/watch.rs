//! Watches Ingestors, namespaces and Secrets, and reports their changes to the gateway's catalog.

mod forbidden;
mod grace;
mod renewal;
mod rereads;

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _, pin_mut};
use k8s_openapi::{
    NamespaceResourceScope,
    api::core::v1::{ConfigMap, Namespace, Secret},
};
use kube::{
    Api, Client, Resource, ResourceExt as _,
    api::ListParams,
    core::{DeserializeGuard, PartialObjectMeta},
    runtime::{
        WatchStreamExt as _,
        watcher::{self, Event, watcher},
    },
};
use secrecy::SecretSlice;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::warn;

pub(crate) use self::{
    forbidden::RetryBudget, grace::REFUSAL_GRACE, renewal::count_by_name, rereads::RereadQueue,
};
use self::{
    forbidden::{ForbiddenBackoff, MIN_PAUSE},
    grace::Grace,
    rereads::DirectReads,
};
use crate::{
    access::WatchHealth,
    catalog::{
        Input, Listing, Name, NamespaceRead, Unreadable, WatchedIngestor, name_of,
        namespace_ages::NamespaceAges,
        secrets::{SecretRead, WatchKey},
    },
};
use api::{
    Ingestor,
    tenant::{TenantLimits, Unusable},
};
use base::{
    IngestorUid,
    time::{Clock as _, SystemClock},
};
use journal::port::Log;
use ops::kube::{
    client,
    trouble::{self, LogThrottle},
    waits::WatchBackoff,
};

/// Sends watch events to the catalog. A whole list counts as one. A busy catalog holds up watches and API server.
pub(crate) type CatalogSender = mpsc::Sender<Input>;

/// Wait before Secrets are listed again, so that many new Ingestors cost one list, and at most ten run per second.
const RELIST_DELAY: Duration = Duration::from_millis(100);

/// Maximum number of Secrets that are read one by one. Each costs the API server about as much as a page of a list,
/// however many others the namespace has. If there are more, all Secrets of the namespace are listed.
const MAX_SINGLE_READS: usize = 32;

/// A change that a watch reports. A list is one change, although the API server sends it object by object.
enum WatchChange<K> {
    Listed(Vec<K>),
    Applied(K),
    Deleted(K),
}

/// Watches objects of one kind, with a backoff after errors, and reports each list as one change.
fn changes<K>(
    api: Api<K>,
    config: watcher::Config,
) -> impl Stream<Item = Result<WatchChange<K>, watcher::Error>> + Send
where
    K: Resource + Clone + DeserializeOwned + fmt::Debug + Send + 'static,
{
    let mut listing = Vec::new();
    watcher(api, config)
        .backoff(WatchBackoff::default())
        .filter_map(move |event| {
            let change = match event {
                Err(error) => Some(Err(error)),
                Ok(Event::Init) => {
                    listing = Vec::new();
                    None
                }
                Ok(Event::InitApply(object)) => {
                    listing.push(object);
                    None
                }
                Ok(Event::InitDone) => Some(Ok(WatchChange::Listed(std::mem::take(&mut listing)))),
                Ok(Event::Apply(object)) => Some(Ok(WatchChange::Applied(object))),
                Ok(Event::Delete(object)) => Some(Ok(WatchChange::Deleted(object))),
            };
            std::future::ready(change)
        })
}

/// Converts each change that a Kubernetes watch reports and sends it to the catalog, until the catalog or the process
/// ends. After an error of the watch, logs it and waits.
async fn forward<K: Send>(
    resource: &'static str,
    changes: impl Stream<Item = Result<WatchChange<K>, watcher::Error>> + Send,
    sender: CatalogSender,
    stop: CancellationToken,
    to_input: impl Fn(WatchChange<K>) -> Input + Send,
) {
    pin_mut!(changes);
    let mut watch_errors = LogThrottle::default();
    while let Some(Some(change)) = stop.run_until_cancelled(changes.next()).await {
        match change.map(&to_input) {
            Ok(input) => {
                if sender.send(input).await.is_err() {
                    return;
                }
            }
            Err(error) => {
                let wait = watch_errors.log_interruption(resource, &error, SystemClock.instant());
                stop.run_until_cancelled(tokio::time::sleep(wait)).await;
            }
        }
    }
}

/// Watches the Ingestors of one namespace, or of all, and sends each change to the gateway's catalog. Each Ingestor
/// goes with the rules that the `journal` has last stored for it (`in_force`).
pub(crate) async fn watch_ingestors(
    client: Client,
    namespace: Option<String>,
    journal: Arc<dyn Log>,
    sender: CatalogSender,
    stop: CancellationToken,
    health: Arc<WatchHealth>,
) {
    let api: Api<DeserializeGuard<Ingestor>> = match &namespace {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    };
    let parse = move |object: DeserializeGuard<Ingestor>| match object.0 {
        Ok(ingestor) => {
            let uid = IngestorUid(ingestor.metadata.uid.clone().unwrap_or_default().into());
            let in_force = journal.spec_in_force(&uid);
            let entries = ingestor.spec.output.destinations.iter();
            let queues = entries.map(|entry| uid.forward_queue(&entry.name));
            let queues_in_force = queues
                .filter_map(|queue| journal.spec_in_force(&queue))
                .collect();
            Ok(WatchedIngestor {
                ingestor,
                in_force,
                queues_in_force,
            })
        }
        Err(invalid) => {
            let name = name_of(&invalid.metadata);
            warn!(namespace = name.0, name = name.1, error = %invalid.error, "Ingestor can't be read; what is served of it stays as it is");
            let uid = IngestorUid(invalid.metadata.uid.unwrap_or_default().into());
            Err(Unreadable { name, uid })
        }
    };
    let to_input = move |change| match change {
        WatchChange::Listed(objects) => {
            let mut listing = Listing::default();
            for object in objects {
                match parse(object) {
                    Ok(found) => listing.found.push(found),
                    Err(unreadable) => listing.unreadable.push(unreadable),
                }
            }
            match &namespace {
                None => Input::IngestorsListed(listing),
                Some(namespace) => Input::IngestorsListedIn(namespace.clone(), listing),
            }
        }
        WatchChange::Applied(object) => match parse(object) {
            Ok(found) => Input::IngestorApplied(found),
            Err(unreadable) => Input::IngestorUnreadable(unreadable),
        },
        WatchChange::Deleted(object) => Input::IngestorDeleted(name_of(object.meta())),
    };
    let changes = changes(api, client::watch_config()).inspect(|change| match change {
        Ok(_) => health.record_success(),
        Err(error) => health.record_failure(error),
    });
    Box::pin(forward("Ingestors", changes, sender, stop, to_input)).await;
}

/// Watches namespaces, and sends the UID and tenant limits of each to the gateway's catalog. A namespace's annotations
/// override the `default_limits`. Invalid annotations are logged and ignored.
pub(crate) async fn watch_namespaces(
    client: Client,
    default_limits: TenantLimits,
    ages: NamespaceAges,
    sender: CatalogSender,
    stop: CancellationToken,
) {
    let api: Api<PartialObjectMeta<Namespace>> = Api::all(client);
    let parse = |object: &PartialObjectMeta<Namespace>| {
        let (allowance, invalid_annotations) = default_limits.with(object.annotations());
        for Unusable { annotation, why } in invalid_annotations {
            let namespace = object.name_any();
            warn!(%namespace, annotation, why, "an annotation of the namespace can't be used: the gateway's flags apply instead");
        }
        let uid = object.uid().unwrap_or_default();
        if let Some(created_at) = object.creation_timestamp() {
            ages.note(&object.name_any(), &uid, created_at.0);
        }
        (object.name_any(), NamespaceRead { uid, allowance })
    };
    let to_input = |change| match change {
        WatchChange::Listed(list) => Input::NamespacesListed(list.iter().map(parse).collect()),
        WatchChange::Applied(object) => {
            let (name, read) = parse(&object);
            Input::NamespaceApplied(name, read)
        }
        WatchChange::Deleted(object) => Input::NamespaceDeleted(object.name_any()),
    };
    let changes = changes(api, client::watch_config());
    Box::pin(forward("namespaces", changes, sender, stop, to_input)).await;
}

/// Kind of object that holds keys to verify requests with: Secrets and `ConfigMap`s.
pub(crate) trait KeyObject:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + fmt::Debug
    + DeserializeOwned
    + Send
    + 'static
{
    /// Returns the values in the Secret or `ConfigMap`, in buffers that are wiped when they are dropped.
    fn into_content(self) -> SecretRead;

    /// Creates the message to the gateway's catalog of Ingestors about one Secret or `ConfigMap`.
    const OBJECT_INPUT: fn(Name, SecretRead) -> Input;
    /// Creates the message to the gateway's catalog of Ingestors about all Secrets or `ConfigMap`s of a namespace.
    const LIST_INPUT: fn(String, BTreeMap<String, SecretRead>) -> Input;
}

impl KeyObject for Secret {
    fn into_content(self) -> SecretRead {
        let data = self.data.unwrap_or_default().into_iter();
        let values = data.map(|(key, value)| (key, Arc::new(SecretSlice::from(value.0))));
        SecretRead::Values(values.collect())
    }

    const OBJECT_INPUT: fn(Name, SecretRead) -> Input = Input::Secret;
    const LIST_INPUT: fn(String, BTreeMap<String, SecretRead>) -> Input = Input::SecretsListed;
}

impl KeyObject for ConfigMap {
    fn into_content(self) -> SecretRead {
        let text = self.data.unwrap_or_default().into_iter();
        let text = text.map(|(key, value)| (key, value.into_bytes()));
        let binary = self.binary_data.unwrap_or_default().into_iter();
        let binary = binary.map(|(key, value)| (key, value.0));
        let values = text.chain(binary);
        let values = values.map(|(key, value)| (key, Arc::new(SecretSlice::from(value))));
        SecretRead::Values(values.collect())
    }

    const OBJECT_INPUT: fn(Name, SecretRead) -> Input = Input::ConfigMap;
    const LIST_INPUT: fn(String, BTreeMap<String, SecretRead>) -> Input = Input::ConfigMapsListed;
}

/// The gateway's state when a watch of keys starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WatchStart {
    /// True if the catalog has the watch's one object from an earlier watch.
    pub(crate) has_keys: bool,
    /// Number of watches by name, including those that start now.
    pub(crate) watches_by_name: usize,
}

/// Watches one Secret or `ConfigMap`, or all of a namespace, and sends their values to the gateway's catalog. `rereads`
/// names newly referenced objects to read again. Restarts the watch until the catalog is gone.
pub(crate) async fn watch_keys<K: KeyObject>(
    client: Client,
    target: WatchKey,
    sender: CatalogSender,
    rereads: Arc<RereadQueue>,
    start: WatchStart,
    retry_budget: Arc<RetryBudget>,
) {
    let api: Api<K> = Api::namespaced(client, &target.namespace);
    let mut grace = Grace::new(&target, start.has_keys);
    let config = renewal::config_of(&target, start.watches_by_name);
    let mut backoff = ForbiddenBackoff::new(retry_budget);
    while let Ok(()) = follow_secrets(
        &api,
        (&target, &config),
        &sender,
        &rereads,
        &mut grace,
        &mut backoff,
    )
    .await
    {}
}

/// Reports the changes of Secrets or `ConfigMap`s that one watch sees to the catalog, and reads the newly referenced
/// objects in `rereads`. Returns `Ok` when the watch must restart with a new list. Fails when the catalog is gone.
async fn follow_secrets<K: KeyObject>(
    api: &Api<K>,
    (key, config): (&WatchKey, &watcher::Config),
    sender: &CatalogSender,
    rereads: &RereadQueue,
    grace: &mut Grace,
    backoff: &mut ForbiddenBackoff,
) -> Result<(), mpsc::error::SendError<Input>> {
    let changes = changes(api.clone(), config.clone());
    pin_mut!(changes);
    let mut has_listed = false;
    let mut direct_reads = DirectReads::default();
    let mut watch_errors = LogThrottle::default();
    let resource = format!("Secrets in {}", key.namespace);
    loop {
        let change = tokio::select! {
            biased;
            // Rereads wait for the first list. Otherwise a stream of new Ingestors could restart that list for ever.
            () = rereads.wait(), if has_listed => {
                tokio::time::sleep(RELIST_DELAY).await;
                let names = rereads.take();
                if key.name.is_some() || names.len() > MAX_SINGLE_READS {
                    return Ok(());
                }
                for name in names {
                    let Some((version, read)) = read_one(api, &name).await else {
                        return Ok(());
                    };
                    direct_reads.record(&name, version);
                    sender.send(K::OBJECT_INPUT((key.namespace.clone(), name), read)).await?;
                }
                continue;
            }
            change = changes.next() => change,
        };
        match change {
            None => {
                tokio::time::sleep(RELIST_DELAY).await;
                return Ok(());
            }
            Some(Ok(change)) => {
                match &change {
                    WatchChange::Listed(_) => {
                        (has_listed, direct_reads) = (true, DirectReads::default());
                        grace.renew();
                        backoff.record_success();
                    }
                    WatchChange::Applied(secret) | WatchChange::Deleted(secret) => {
                        if direct_reads.is_outdated(secret.meta()) {
                            continue;
                        }
                    }
                }
                sender.send(secret_input(key, change)).await?;
            }
            Some(Err(error)) if trouble::code(&error) == Some(403) => {
                if grace.is_over_after_refusal(MIN_PAUSE) {
                    sender.send(Input::SecretsForbidden(key.clone())).await?;
                    backoff.wait(&key.namespace).await;
                } else {
                    // Keys that are in use must be current soon after an API server has started.
                    tokio::time::sleep(MIN_PAUSE).await;
                }
                // A resumed watch is silent while nothing changes. Only a list shows that the right is back.
                return Ok(());
            }
            Some(Err(error)) if renewal::was_silent(&error) => {}
            Some(Err(error)) => {
                watch_errors.log_interruption(&resource, &error, SystemClock.instant());
            }
        }
    }
}

/// Reads one Secret of a namespace with a request of its own. Returns its content, with the resource version at
/// which it was read. `None`: it can't be read this way.
async fn read_one<K: KeyObject>(api: &Api<K>, name: &str) -> Option<(u64, SecretRead)> {
    // Unlike a get, a list needs no right beyond the watch's, and has a resource version even if the Secret is missing.
    let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
    let list = api.list(&by_name).await.ok()?;
    let version = list.metadata.resource_version?.parse().ok()?;
    Some((version, find_content(list.items, name)))
}

/// Converts a change that the watch `key` reports to an input of the catalog.
fn secret_input<K: KeyObject>(key: &WatchKey, change: WatchChange<K>) -> Input {
    let (name, content) = match (change, &key.name) {
        (WatchChange::Listed(objects), None) => {
            let objects = objects.into_iter();
            let contents = objects.map(|object| (object.name_any(), object.into_content()));
            return K::LIST_INPUT(key.namespace.clone(), contents.collect());
        }
        (WatchChange::Listed(objects), Some(name)) => (name.clone(), find_content(objects, name)),
        (WatchChange::Applied(object), _) => (object.name_any(), object.into_content()),
        (WatchChange::Deleted(object), _) => (object.name_any(), SecretRead::Missing),
    };
    K::OBJECT_INPUT((key.namespace.clone(), name), content)
}

fn find_content<K: KeyObject>(objects: Vec<K>, name: &str) -> SecretRead {
    let object = objects.into_iter().find(|object| object.name_any() == name);
    object.map_or(SecretRead::Missing, K::into_content)
}

#[cfg(test)]
mod tests;
