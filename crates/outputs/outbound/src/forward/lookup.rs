//! Reads the Namespace, the Destination and the Secret of a forward queue.

use std::sync::Arc;

use k8s_openapi::{api::core::v1::Namespace, jiff::Timestamp};
use kube::ResourceExt as _;

use super::{
    Shared,
    address::Address,
    broker::{BrokerReceiver, settings::SettingsReader},
    health::{problem, problem_of},
    http::HttpReceiver,
    link::QueueLink,
    no_receiver::{NoReceiver, NoReceiverCause, read_failed},
    objects::{ObjectReader, UsedObjects, is_absent},
    receiver::Receiver,
};
use crate::target::errors::destination_read_error;
use api::{
    Destination, Ingestor,
    decision::{Identity, QueueSpec},
    destination::DestinationReason,
    receiver::{ForwardSpec, ReceiverSpec},
};
use base::Millis;
use fan_out::Rules;
use ops::kube::call;

/// The result of reading a queue's objects.
pub(super) struct Lookup {
    pub(super) receiver: Result<Receiver, NoReceiver>,
    /// `None`: there is no Destination, or it isn't of the queue's team.
    pub(super) destination_uid: Option<String>,
    pub(super) destination_generation: Option<i64>,
    pub(super) resumed_at: Option<Millis>,
    pub(super) is_namespace_deleted: bool,
    /// True if the Destination has `http`, also while it is suspended.
    pub(super) is_http: bool,
    /// Set if the Destination has `subscribers`, also while it is suspended.
    pub(super) sharing: Option<Arc<Rules>>,
    pub(super) used: UsedObjects,
    pub(super) versions: Vec<String>,
}

/// A receiver that must not be used before its Namespace is checked.
enum UncheckedReceiver {
    Http(Box<HttpReceiver>),
    Broker(Arc<BrokerReceiver>),
    Subscribers,
}

/// Reads a queue's objects. `current` is the receiver that it has, and keeps while the API server doesn't answer.
pub(super) async fn look_up(
    shared: &Shared,
    link: &QueueLink,
    current: Option<Receiver>,
) -> Lookup {
    let queue = &link.spec;
    let mut objects = ObjectReader::new(&shared.gateway, &queue.ingestor.namespace);
    objects.not_before = Some(*link.opened_at);
    let destination = read_destination(&mut objects, queue).await;
    let destination_uid = destination.as_ref().ok().and_then(|it| it.uid());
    let destination_generation = destination
        .as_ref()
        .ok()
        .and_then(|it| it.metadata.generation);
    let is_http = destination.as_ref().is_ok_and(|it| it.spec.http.is_some());
    let sharing = destination.as_ref().ok().and_then(|it| {
        let subscribers = api::destination::Subscribers::of(it)?;
        Some(Arc::new(Rules::new(subscribers, it.status.as_ref())))
    });
    let resumed_at = destination.as_ref().ok().and_then(|it| {
        let at: Timestamp = it.status.as_ref()?.resumed_at.as_ref()?.parse().ok()?;
        Some(Millis(at.as_millisecond()))
    });
    let address = Address::read(shared, &mut objects, destination.as_deref().ok()).await;
    let unchecked = async {
        let receiver = read_receiver(shared, &mut objects, &*destination?).await?;
        check_sharing(shared, link, sharing.as_deref()).map(|()| receiver)
    };
    let unchecked = unchecked.await;
    let namespace = read_namespace(shared, &mut objects, link).await;
    let destination_uid = destination_uid.filter(|_| namespace.is_ok());
    let is_namespace_deleted = namespace
        .as_ref()
        .is_err_and(|it| it.cause == NoReceiverCause::DestinationMissing);
    let sharing = sharing.filter(|_| namespace.is_ok());
    let receiver = match (namespace, unchecked) {
        (Ok(namespace), Ok(it)) => {
            open(shared, link, namespace, &address, it, current.as_ref()).await
        }
        (Ok(namespace), Err(fault)) => Err(address.add_refusal(shared, &namespace, fault).await),
        (Err(fault), _) => Err(fault),
    };
    if let (Err(NoReceiver { cause, .. }), Some(Receiver::Http(current))) = (&receiver, current)
        && *cause == NoReceiverCause::ApiServerFails
    {
        // A failure shows when the token has expired.
        current.renew_token(shared).await.ok();
    }
    Lookup {
        destination_uid,
        destination_generation,
        resumed_at,
        is_namespace_deleted,
        is_http,
        receiver,
        sharing,
        used: objects.used,
        versions: objects.versions,
    }
}

async fn read_receiver(
    shared: &Shared,
    objects: &mut ObjectReader<'_>,
    destination: &Destination,
) -> Result<UncheckedReceiver, NoReceiver> {
    let (name, spec) = (destination.name_any(), &destination.spec);
    let Some(ReceiverSpec::Forward(receiver)) = spec.receiver() else {
        let message = format!(
            "the Destination {name} gets Observations, and no forwarded events: name one with spec.http, spec.kafka, spec.nats or spec.subscribers"
        );
        return Err(problem(DestinationReason::DestinationMissing, &message).into());
    };
    if !spec.enabled {
        let message =
            format!("spec.enabled of the Destination {name} is false, so its events wait");
        return Err(problem(DestinationReason::Disabled, &message).into());
    }
    match receiver {
        ForwardSpec::Http(http) => {
            let receiver = HttpReceiver::read(shared, objects, destination, http).await?;
            Ok(UncheckedReceiver::Http(Box::new(receiver)))
        }
        ForwardSpec::Kafka(kafka) => {
            let reader = SettingsReader::new(shared, objects, destination);
            reader.kafka(kafka).await.map(UncheckedReceiver::Broker)
        }
        ForwardSpec::Nats(nats) => {
            let reader = SettingsReader::new(shared, objects, destination);
            reader.nats(nats).await.map(UncheckedReceiver::Broker)
        }
        ForwardSpec::Subscribers(_) => Ok(UncheckedReceiver::Subscribers),
    }
}

fn check_sharing(
    shared: &Shared,
    link: &QueueLink,
    rules: Option<&Rules>,
) -> Result<(), NoReceiver> {
    let Some(rules) = rules else { return Ok(()) };
    if let Some(message) = rules.selector_fault() {
        return Err(problem(DestinationReason::InvalidConfiguration, &message).into());
    }
    if let Some(why) = rules.fault() {
        let message = format!("spec.subscribers.when: {why}");
        return Err(problem(DestinationReason::InvalidExpression, &message).into());
    }
    if let Some(why) = shared.gateway.sharing_fault(&link.id) {
        let message = format!(
            "the Destination has subscribers, and its entry in the Ingestor {} {why}",
            link.spec.ingestor.name
        );
        return Err(problem(DestinationReason::InvalidConfiguration, &message).into());
    }
    Ok(())
}

async fn open(
    shared: &Shared,
    link: &QueueLink,
    namespace: Arc<Namespace>,
    address: &Address,
    receiver: UncheckedReceiver,
    current: Option<&Receiver>,
) -> Result<Receiver, NoReceiver> {
    match receiver {
        UncheckedReceiver::Http(http) => {
            let mut http = http.open(shared, namespace, address).await?;
            if let Some(Receiver::Http(current)) = current {
                http.inherit_connections(current);
            }
            // A queue that works mustn't wait for DNS at each reading.
            if !matches!(current, Some(Receiver::Http(current)) if current.has_address_of(&http)) {
                http.check_address().await?;
            }
            Ok(Receiver::Http(Arc::new(http)))
        }
        UncheckedReceiver::Broker(broker) => {
            if let Err(failure) = broker.check().await {
                if failure.quote.is_some() {
                    shared.record_refusal(link, &failure.problem, failure.quote);
                }
                return Err(failure.problem.into());
            }
            Ok(Receiver::Broker(broker))
        }
        UncheckedReceiver::Subscribers => Ok(Receiver::Subscribers),
    }
}

/// Reads the queue's Namespace. It must be the one for which the events were accepted: another one of the same name
/// belongs to another team, which must not get them.
async fn read_namespace(
    shared: &Shared,
    objects: &mut ObjectReader<'_>,
    link: &QueueLink,
) -> Result<Arc<Namespace>, NoReceiver> {
    let queue = &link.spec;
    let name = &queue.ingestor.namespace;
    let namespace = objects.namespace().await.map_err(|failure| {
        if is_absent(&failure) {
            return destination_missing(queue);
        }
        read_failed(
            &failure,
            problem(DestinationReason::ReadFailed, &failure.to_string()),
        )
    })?;
    // The stored UID is outdated for a moment if the gateway saw a new Ingestor before its new Namespace.
    let is_owner = |owner: &Identity| namespace.metadata.uid.as_ref() == Some(&owner.namespace_uid);
    let owner_now = || Identity::in_spec(&shared.gateway.queues.spec(&link.id)?);
    let has_stored_uid = is_owner(&queue.ingestor) || owner_now().as_ref().is_some_and(is_owner);
    if !has_stored_uid && !ingestor_exists(shared, queue).await? {
        let message = format!(
            "the namespace {name} was deleted while the event waited, and another one has its name"
        );
        return Err(NoReceiver {
            cause: NoReceiverCause::NamespaceReplaced,
            problem: problem(DestinationReason::NamespaceReplaced, &message),
        });
    }
    Ok(namespace)
}

async fn ingestor_exists(shared: &Shared, queue: &QueueSpec) -> Result<bool, NoReceiver> {
    let identity = &queue.ingestor;
    let namespace = Some(&*identity.namespace);
    match call::get::<Ingestor>(&shared.gateway.client, namespace, &identity.name).await {
        Ok(ingestor) => Ok(ingestor.metadata.uid.as_deref() == Some(identity.uid.as_str())),
        Err(failure) if is_absent(&failure) => Ok(false),
        Err(failure) => {
            let problem = problem(DestinationReason::ReadFailed, &failure.to_string());
            Err(read_failed(&failure, problem))
        }
    }
}

async fn read_destination(
    objects: &mut ObjectReader<'_>,
    queue: &QueueSpec,
) -> Result<Arc<Destination>, NoReceiver> {
    let destination = objects.destination(&queue.forward.destination).await;
    destination.map_err(|failure| {
        if is_absent(&failure) {
            return destination_missing(queue);
        }
        read_failed(&failure, problem_of(&destination_read_error(&failure)))
    })
}

fn destination_missing(queue: &QueueSpec) -> NoReceiver {
    let (namespace, name) = (&queue.ingestor.namespace, &queue.forward.destination);
    let message = format!(
        "there is no Destination {namespace}/{name}: create it, or correct the name in spec.output.destinations"
    );
    NoReceiver {
        cause: NoReceiverCause::DestinationMissing,
        problem: problem(DestinationReason::DestinationMissing, &message),
    }
}
