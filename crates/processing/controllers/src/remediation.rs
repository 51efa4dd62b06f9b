//! Carries out remediations: one loop for each namespace in an owned bucket (shard) that has any, and one per rule.
//!
//! ```text
//!  Observation ──rules──▶ ZenAgentRemediation ──next step──▶ target, as zen-remediator of the namespace
//!                                ▲    └── status, Observation ──┐
//!                                └─────────────────────────────┘
//!  Observation ──rules──▶ Job, for a rule with the action `run`
//! ```
//!
//! The pure crate `remedy` decides on the next step, from stored objects alone.

mod cause;
mod metrics;
mod namespace;
mod notify;
mod rules;
mod steps;
mod target;

use std::{
    collections::HashMap,
    ops::ControlFlow,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt as _, Stream, StreamExt as _, future::ready, stream};
use kube::{
    Api, Resource as _,
    core::{DeserializeGuard, PartialObjectMeta},
    runtime::{
        WatchStreamExt as _, reflector,
        watcher::{self, Event, watcher},
    },
};
use tracing::{info, warn};

pub use self::metrics::Metrics;
use self::namespace::NamespaceRemediations;
use crate::{Context, loops::ControlLoops};
use api::{RemediationRule, ZenAgentRemediation};
use base::{Bucket, IngestorUid};
use ops::kube::{
    call::{self, Call},
    client,
    failure::Verb,
    trouble::{self, LogThrottle},
    waits::WatchBackoff,
};
use resources::target::Remediator;

/// How often a core that lacks the right to read remediations checks whether it has been granted.
const DISABLED_RETRY: Duration = Duration::from_secs(10);

/// Pause after the first list has failed for another reason, such as an outage of the API server.
const FAILURE_RETRY: Duration = Duration::from_secs(1);

const DISABLED_MESSAGE: &str = "remediation is off: deploy/rbac/remediation.yaml isn't applied";

/// Returns the client that reads and changes objects with the rights of a namespace.
fn remediator(context: &Context, namespace: String) -> Remediator {
    let core = context.core_account().cloned();
    Remediator::new(context.client.clone(), namespace, core)
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum LoopKey {
    /// Carries out the `ZenAgentRemediation`s of this namespace.
    Namespace(String),
    /// Applies one `RemediationRule`. The values are its namespace, UID and generation: a changed rule gets a new loop.
    Rule(String, String, i64),
}

impl LoopKey {
    fn namespace(&self) -> &str {
        let (Self::Namespace(namespace) | Self::Rule(namespace, ..)) = self;
        namespace
    }
}

/// The loops that the whole cluster needs. The loop of a `RemediationRule` has the rule as its value.
type WantedLoops = HashMap<LoopKey, Option<RemediationRule>>;

type RemediationMeta = PartialObjectMeta<ZenAgentRemediation>;
type Rule = DeserializeGuard<RemediationRule>;

/// Carries out remediations and applies rules in the namespaces whose buckets this core owns, until the core stops.
pub async fn manage(context: Arc<Context>, metrics: Metrics) {
    context.load_core_account().await;
    tokio::select! {
        () = context.stop.cancelled() => return,
        () = context.draining.cancelled() => return,
        () = wait_until_enabled(&context) => {}
    }
    let (remediations, writer) = reflector::store();
    let drop_managed_fields =
        |remediation: &mut RemediationMeta| remediation.metadata.managed_fields = None;
    let api: Api<RemediationMeta> = Api::all(context.client.clone());
    let updates = watcher(api, client::watch_config()).modify(drop_managed_fields);
    let updates = updates.backoff(WatchBackoff::default()).reflect(writer);
    let updates = updates.map(|event| event.map(|event| changed_namespace(&event)));
    let updates = retry_on_error(updates, &context);
    let (rules, writer) = reflector::store();
    let api: Api<Rule> = Api::all(context.client.clone());
    let rule_updates = watcher(api, client::watch_config()).backoff(WatchBackoff::default());
    let rule_updates = rule_updates.reflect(writer);
    let rule_updates = rule_updates.map(|event| event.map(|_| WatchUpdate::Rules));
    let rule_updates = retry_on_error(rule_updates, &context);
    let mut updates = pin!(stream::select(updates, rule_updates));
    let mut loops = ControlLoops::new("engine: remediations", context.tasks.clone(), &context.stop);
    let mut wanted = WantedLoops::new();
    while let ControlFlow::Continue(event) = context.next_resync(updates.next()).await {
        if event.is_some() {
            wanted = wanted_loops(&remediations.state(), &rules.state());
        }
        reconcile(&context, &metrics, &wanted, &mut loops);
        match event {
            Some(WatchUpdate::Remediations(Some(namespace))) => {
                for key in wanted.keys().filter(|key| key.namespace() == namespace) {
                    loops.wake(key);
                }
            }
            Some(WatchUpdate::Remediations(None)) => loops.wake_all(),
            Some(WatchUpdate::Rules) | None => {}
        }
    }
}

/// Waits until this core may list remediations. A watch that began earlier would log a warning for each attempt.
async fn wait_until_enabled(context: &Context) {
    let uri = format!("{}?limit=1", ZenAgentRemediation::url_path(&(), None));
    let list = Call::new(Verb::List, "remediations", uri);
    let mut log_throttle: LogThrottle = LogThrottle::default();
    while let Err(failure) = call::send(&context.client, list.clone()).await {
        let code = failure.cause.code();
        let should_log = log_throttle.should_log(code, context.clock.instant());
        if matches!(code, Some(403 | 404)) {
            if should_log {
                info!("{DISABLED_MESSAGE}");
            }
            tokio::time::sleep(DISABLED_RETRY).await;
        } else {
            if should_log {
                warn!(%failure, "remediations can't be listed; it is tried again");
            }
            tokio::time::sleep(failure.cause.retry_after().unwrap_or(FAILURE_RETRY)).await;
        }
    }
}

/// Change that the watch of remediations or the watch of `RemediationRule`s has reported.
enum WatchUpdate {
    /// A remediation in this namespace has changed; `None`: in any namespace.
    Remediations(Option<String>),
    Rules,
}

/// Yields the changes that a watch reports. After an error it waits, without delaying the other watches.
fn retry_on_error<'s>(
    watching: impl Stream<Item = watcher::Result<WatchUpdate>> + 's,
    context: &'s Context,
) -> impl Stream<Item = WatchUpdate> + 's {
    let mut log_throttle = LogThrottle::default();
    watching.filter_map(move |event| match event {
        Ok(changed) => ready(Some(changed)).left_future(),
        Err(error) => {
            let wait = log_watch_error(&error, &mut log_throttle, context.clock.instant());
            tokio::time::sleep(wait).map(|()| None).right_future()
        }
    })
}

/// Returns the namespace of the remediation that was changed or deleted; `None` if it may be any namespace.
fn changed_namespace(event: &Event<RemediationMeta>) -> WatchUpdate {
    WatchUpdate::Remediations(match event {
        Event::Apply(object) | Event::Delete(object) => object.metadata.namespace.clone(),
        Event::Init | Event::InitApply(_) | Event::InitDone => None,
    })
}

/// Returns the control loops that the cluster needs: one for each namespace with remediations (value `None`), and one
/// for each `RemediationRule` that can be deserialized (the rule is the value).
fn wanted_loops(remediations: &[Arc<RemediationMeta>], rules: &[Arc<Rule>]) -> WantedLoops {
    let namespaces = remediations.iter().filter_map(|remediation| {
        let namespace = remediation.metadata.namespace.clone()?;
        Some((LoopKey::Namespace(namespace), None))
    });
    let rules = rules.iter().filter_map(|rule| {
        let rule = rule.0.as_ref().ok()?;
        let meta = &rule.metadata;
        let key = LoopKey::Rule(meta.namespace.clone()?, meta.uid.clone()?, meta.generation?);
        Some((key, Some(rule.clone())))
    });
    namespaces.chain(rules).collect()
}

/// Logs why remediations can't be watched, and returns how long to wait. A 403 or 404 means that remediation is off:
/// the chart grants its RBAC permissions only with `remediation.enabled`.
fn log_watch_error(
    error: &watcher::Error,
    log_throttle: &mut LogThrottle,
    now: Instant,
) -> Duration {
    let http_status = trouble::code(error);
    if !matches!(http_status, Some(403 | 404)) {
        return log_throttle.log_interruption("remediations", error, now);
    }
    if log_throttle.should_log(http_status, now) {
        info!("{DISABLED_MESSAGE}");
    }
    DISABLED_RETRY
}

/// Starts the wanted loops in namespaces whose buckets (shards) this core owns, and stops the others. A loop restarts
/// when its Namespace's UID changes. That UID has the type `IngestorUid`, since both kinds are sharded alike.
fn reconcile(
    context: &Arc<Context>,
    metrics: &Metrics,
    wanted: &WantedLoops,
    loops: &mut ControlLoops<LoopKey, IngestorUid>,
) {
    let owned_buckets = context.ownership.owned();
    let owned_loops = wanted.keys().filter_map(|key| {
        let namespace_uid = IngestorUid(context.namespaces.uid(key.namespace())?);
        let is_owned = owned_buckets.contains(&Bucket::of(&namespace_uid));
        is_owned.then_some((key.clone(), namespace_uid))
    });
    let now = context.clock.instant();
    for (key, namespace_uid) in loops.reconcile(owned_loops.collect(), now) {
        let (context, metrics) = (Arc::clone(context), metrics.clone());
        let rule = wanted.get(&key).cloned().flatten();
        let namespace = key.namespace().to_owned();
        loops.start(key, namespace_uid.clone(), now, |stop, wake| async move {
            // A loop without a rule is that of a namespace, which carries out its remediations.
            let work = match rule {
                Some(rule) => rules::run(context, namespace_uid, rule, wake, metrics).boxed(),
                None => NamespaceRemediations::new(context, namespace, namespace_uid)
                    .run(wake, metrics.of_namespace())
                    .boxed(),
            };
            stop.run_until_cancelled(work).await;
        });
    }
}
