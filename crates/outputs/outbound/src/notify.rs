//! Sends Observations to the receivers that Destinations name.
//!
//! A core chooses the Observations, and the gateway the address and format. So a core reads no Secret and names no URL.

mod accepted;
mod cluster;
mod message;
mod rate_limit;
mod response;

use std::{
    collections::HashMap,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use delivery::{Item, MessageContent, SeverityCounts, answer::Verdict, formats::ChatStyle};
use fetch::{KeepAlive, SsrfGuard};
use futures::{FutureExt as _, future::BoxFuture};
use ipnet::IpNet;
use k8s_openapi::api::core::v1::{Namespace, Secret, Service};
use kube::Client;
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::sleep};
use tracing::warn;

use self::{
    accepted::AcceptedCache, cluster::Cluster, rate_limit::RateLimit, response::JudgedResponse,
};
use crate::target::{
    RELOAD_EVERY, SignedRequest, Target,
    errors::{destination_read_error, not_sent, secret_read_error},
    own_service::OwnServices,
    secrets::{check_secret_type, referenced_secret},
    send::RESPONSE_LIMITS,
};
use admin::last_refusals::LastRefusals;
use api::{Destination, destination::DestinationReason};
use base::{
    DestinationUid,
    pool::{FairPool, Permit},
    tasks::Tasks,
    time::Clock,
};
use ops::kube::call;
use reports::outgoing::{Answer, NotSent, SendRequest, Sender};

/// Maximum number of requests to receivers of Observations at once, each for another Destination.
const MAX_REQUESTS: u16 = 1_024;

/// Maximum bytes of the messages under way, with the Observations that they are made of. A namespace that is alone
/// gets half: twenty batches of the largest size.
const MAX_MESSAGES_BYTES: u32 = 64 * 1_024 * 1_024;

/// Time without a message to a Destination after which the gateway forgets which Observations its receiver has.
const FORGET_AFTER: Duration = Duration::from_mins(20);

/// Interval at which idle connections are closed, and idle Destinations forgotten.
const SWEEP_EVERY: Duration = Duration::from_secs(5);

/// Sends Observations to the receivers of Destinations, each message in a task of its own.
#[derive(Clone)]
pub struct Outbound(Arc<Dispatcher>);

struct Dispatcher {
    client: Client,
    clock: Arc<dyn Clock>,
    tasks: Tasks,
    http_client: SsrfGuard,
    region: Arc<str>,
    cluster: Cluster,
    console: Option<Arc<str>>,
    allowed: AllowedReceivers,
    rate_limit: RateLimit,
    requests: FairPool,
    message_memory: FairPool,
    last_refusals: Arc<LastRefusals>,
    /// For each Destination: when it was last used, its receiver, and what was sent.
    delivery_states: Mutex<HashMap<DestinationUid, (Instant, SharedDeliveryState)>>,
}

/// What messages to people say about where they come from.
#[derive(Debug)]
pub struct Installation {
    pub region: Arc<str>,
    pub cluster: Option<Arc<str>>,
    /// Origin of the hosted console.
    pub console: Option<Arc<str>>,
}

/// The private receivers that a namespace may reach without listing them.
#[derive(Debug)]
pub struct AllowedReceivers {
    pub networks: Vec<IpNet>,
    pub own_services: Option<OwnServices>,
}

type SharedDeliveryState = Arc<tokio::sync::Mutex<DeliveryState>>;

/// A Destination's receiver, and what it accepted lately. Locked during a request, so that only one runs at a time.
#[derive(Default)]
struct DeliveryState {
    /// Receiver, the `metadata.generation` of the Destination that it was read from, and the time of reading.
    target: Option<(Target, i64, Instant)>,
    /// UID of the Destination's namespace, as it was read with `target`.
    namespace_uid: String,
    accepted: AcceptedCache,
    /// The Destination's `resendSince` while `accepted` was filled.
    resend_since: Option<String>,
    connection: KeepAlive,
}

impl fmt::Debug for Outbound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbound").finish_non_exhaustive()
    }
}

impl Sender for Outbound {
    /// Spawns a task that delivers a core's Observations. The Destination's lock allows one message at a time.
    fn send(&self, request: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        let state = self.0.delivery_state(&request.destination);
        let dispatcher = Arc::clone(&self.0);
        let (reply, answer) = oneshot::channel();
        let delivery = async move {
            let bytes = request.observations.iter().map(Bytes::len).sum();
            let _memory = match dispatcher.reserve(&request.namespace, bytes) {
                Ok(memory) => memory,
                Err(busy) => return drop(reply.send(Err(busy))),
            };
            let mut state = state.lock_owned().await;
            if reply.is_closed() {
                // The core has stopped waiting before anything was sent. Its successor repeats the request.
                return;
            }
            let result = Box::pin(dispatcher.deliver(&mut state, request)).await;
            // If the core is gone, its successor repeats the request, and the cache of accepted Observations answers.
            reply.send(result).ok();
        };
        self.0.tasks.spawn_contained("gateway-delivery", delivery);
        async { answer.await.unwrap_or(Err(NotSent::Closing)) }.boxed()
    }
}

impl Outbound {
    pub fn new(
        client: Client,
        clock: Arc<dyn Clock>,
        tasks: Tasks,
        fetch: &fetch::Options,
        (allowed, last_refusals): (AllowedReceivers, Arc<LastRefusals>),
        installation: Installation,
    ) -> Self {
        let options = fetch::Options {
            // The networks that are allowed for fetching signature keys aren't allowed for receivers.
            allowed: Vec::new(),
            ..fetch.clone()
        };
        let inner = Arc::new(Dispatcher {
            rate_limit: RateLimit::new(Arc::clone(&clock)),
            client,
            clock,
            tasks,
            http_client: SsrfGuard::with_max_requests(options, MAX_REQUESTS.into()),
            region: installation.region,
            cluster: Cluster::new(installation.cluster),
            console: installation.console,
            allowed,
            requests: FairPool::new(MAX_REQUESTS.into()),
            message_memory: FairPool::new(MAX_MESSAGES_BYTES),
            last_refusals,
            delivery_states: Mutex::default(),
        });
        let (sweeper, stop) = (Arc::clone(&inner), inner.tasks.token());
        inner.tasks.spawn("gateway-receivers", async move {
            while stop.run_until_cancelled(sleep(SWEEP_EVERY)).await.is_some() {
                sweeper.forget_idle();
            }
        });
        Self(inner)
    }
}

impl Dispatcher {
    /// Returns a Destination's delivery state, and marks it as used. Destinations use `IngestorUid` for their UIDs too.
    fn delivery_state(&self, destination_uid: &DestinationUid) -> SharedDeliveryState {
        let now = self.clock.instant();
        let mut states = self.delivery_states.lock();
        let (used_at, state) = states
            .entry(destination_uid.clone())
            .or_insert_with(|| (now, Arc::default()));
        *used_at = now;
        Arc::clone(state)
    }

    /// Reserves memory for a message. It doesn't wait, since the message is in memory already: the core retries.
    fn reserve(&self, namespace: &str, bytes: usize) -> Result<Permit, NotSent> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.message_memory.try_take_in(namespace, bytes).ok_or_else(|| {
            let message = "the gateway's memory for messages is taken by others whose receivers are slow; it is tried again";
            not_sent(DestinationReason::GatewayBusy, message)
        })
    }

    /// Closes idle connections, and forgets the Destinations and namespaces that send no more.
    fn forget_idle(&self) {
        let now = self.clock.instant();
        self.rate_limit.forget_idle(now);
        self.delivery_states.lock().retain(|_, (used_at, state)| {
            let idle = now.saturating_duration_since(*used_at);
            if idle >= SWEEP_EVERY
                && let Ok(mut state) = state.try_lock()
            {
                state.connection = KeepAlive::default();
            }
            idle < FORGET_AFTER
        });
    }

    /// Sends the Observations that the Destination's receiver (`target`) doesn't have yet, and caches those that it
    /// accepts. If a chat refuses the message, it is sent once more without the texts that senders wrote.
    async fn deliver(
        &self,
        state: &mut DeliveryState,
        request: SendRequest,
    ) -> Result<Answer, NotSent> {
        let now = self.clock.instant();
        let target = match &state.target {
            Some((target, generation, loaded_at))
                if *generation >= request.generation
                    && now.saturating_duration_since(*loaded_at) < RELOAD_EVERY =>
            {
                target.clone()
            }
            _ => {
                state.target = None;
                state.connection = KeepAlive::default();
                let (target, generation, namespace_uid) = self.load_target(&request).await?;
                state.namespace_uid = namespace_uid;
                if target.resend_since() != state.resend_since.as_deref() {
                    state.resend_since = target.resend_since().map(str::to_owned);
                    state.accepted = AcceptedCache::default();
                }
                state.target = Some((target.clone(), generation, now));
                target
            }
        };
        let mut content = MessageContent {
            items: parse_items(request.observations)?,
            omitted_counts: request.others,
            omitted_groups: request.other_groups.into_iter().collect(),
        };
        // A message with counts of omitted Observations isn't deduplicated, since the omitted ones may be new.
        if content.omitted_counts == SeverityCounts::default() {
            content.items.retain(|item| {
                let incident = target.incident_key(item);
                !state.accepted.contains(item, incident.as_deref())
            });
        }
        if content.is_empty() {
            return Ok(Answer {
                status: 200,
                host: target.host(),
                ..Answer::default()
            });
        }
        let namespace = &request.namespace;
        let connection = &mut state.connection;
        let region = &*self.region;
        let omits_sender_text = false;
        let mut style = ChatStyle {
            region,
            cluster: self.cluster.name.as_deref(),
            console: self.console.as_deref(),
            omits_sender_text,
        };
        let first_try = self.send_message(&target, connection, &content, namespace, style);
        let mut response = first_try.await?;
        let status = response.answer.status;
        if target.is_chat() && response.verdict == Verdict::Refused {
            warn!(%namespace, destination = %request.name, %status, "a chat refuses a message, and gets it without texts of senders");
            style.omits_sender_text = true;
            let second_try = self.send_message(&target, connection, &content, namespace, style);
            response = second_try.await?;
        }
        if let Some(refusal) = response.refusal(self.clock.now()) {
            self.last_refusals
                .record(&state.namespace_uid, &request.name, refusal);
        }
        match response.verdict {
            Verdict::Accepted => {
                let now = self.clock.instant();
                for item in &content.items {
                    let incident = target.incident_key(item);
                    state.accepted.add(item, incident.as_deref(), now);
                }
            }
            // The core next tests whether the receiver refuses every Observation. A cache hit would fake an acceptance.
            Verdict::Refused => state.accepted = AcceptedCache::default(),
            Verdict::Failed => {}
        }
        response.for_core()
    }

    /// Sends a message to a Destination's receiver as soon as the namespace's rate limit allows it.
    async fn send_message(
        &self,
        target: &Target,
        connection: &mut KeepAlive,
        content: &MessageContent,
        namespace: &str,
        style: ChatStyle<'_>,
    ) -> Result<JudgedResponse, NotSent> {
        self.rate_limit.wait_for_turn(namespace).await;
        let seconds = self.clock.now().0.div_euclid(1_000);
        let SignedRequest {
            mut request,
            credentials,
        } = target.request(content, seconds, style)?;
        if target.spec.slack.is_some() {
            // Its 2xx can be a refusal.
            request.extensions_mut().insert(fetch::AwaitBody);
        }
        let bytes = request
            .body()
            .clone()
            .into_inner()
            .map_or(0, |body| body.len());
        let _memory = self.reserve(namespace, bytes)?;
        let _request = self.requests.member_in(namespace).take(1).await;
        let client = self.http_client.for_namespace(namespace);
        let sending = target.send(&client, request, RESPONSE_LIMITS, connection);
        Ok(JudgedResponse::new(
            target,
            &sending.await?,
            &credentials,
            self.clock.now(),
        ))
    }

    /// Reads a Destination and its Secret, and returns its receiver, its generation and its namespace's UID. If the
    /// Namespace's annotation `DELIVER_TO` lists the host, it may be private. Otherwise a PagerDuty URL must lead to
    /// `pagerduty.com`.
    async fn load_target(&self, request: &SendRequest) -> Result<(Target, i64, String), NotSent> {
        let (namespace, name) = (&*request.namespace, &*request.name);
        let destination = call::get::<Destination>(&self.client, Some(namespace), name).await;
        let destination = destination.map_err(|failure| destination_read_error(&failure))?;
        if destination.metadata.uid.as_deref() != Some(&*request.destination.0) {
            let message = "another Destination has taken its name";
            return Err(not_sent(DestinationReason::Gone, message));
        }
        if destination.spec.gets_forwarded_events() {
            let message = "its receiver was just changed to one that gets the events of Ingestors, and no Observations";
            return Err(not_sent(DestinationReason::Pending, message));
        }
        let mut secret_data = None;
        if let Some(secret_ref) = referenced_secret(&destination.spec) {
            let secret = call::get::<Secret>(&self.client, Some(namespace), &secret_ref.name).await;
            let secret =
                secret.map_err(|it| secret_read_error(&it, namespace, &secret_ref.name))?;
            check_secret_type(&secret)?;
            secret_data = secret.data;
        }
        let mut target = Target::new(destination.spec, secret_data.unwrap_or_default())?;
        let loaded = call::get::<Namespace>(&self.client, None, namespace).await;
        let loaded = loaded
            .map_err(|failure| not_sent(DestinationReason::ReadFailed, &failure.to_string()))?;
        target.allow_networks(&self.allowed.networks, &loaded)?;
        if let Some(rule) = &self.allowed.own_services
            && let Some(name) = rule.name_in(&target.uri, namespace)
        {
            let service = call::get::<Service>(&self.client, Some(namespace), &name).await;
            target.allow_own_service(rule, service.as_ref())?;
        }
        if target.spec.pager_duty.is_some() {
            target.key_prefix = Some(self.cluster.key_prefix(&self.client).await?);
        }
        let generation = destination.metadata.generation.unwrap_or_default();
        Ok((target, generation, loaded.metadata.uid.unwrap_or_default()))
    }
}

fn parse_items(observations: Vec<Bytes>) -> Result<Vec<Item>, NotSent> {
    let items: serde_json::Result<_> = observations.into_iter().map(Item::parse).collect();
    items.map_err(|error| {
        let message = format!("an Observation can't be read: {error}");
        not_sent(DestinationReason::Unreadable, &message)
    })
}
