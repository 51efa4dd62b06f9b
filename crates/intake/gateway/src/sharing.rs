//! Starts the fan-out of one journal, and gives it the catalog's subscribers and their Namespaces.

use std::{sync::Arc, time::Instant};

use arc_swap::ArcSwapOption;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Client, ResourceExt as _};

use super::{
    Error, Surroundings,
    catalog::subscriptions::SubscriberTable,
    handler::Shared,
    intake::{Intake, inlet::SubscriberInlet},
    journals::OpenJournal,
};
use api::condition::Reason;
use base::{IngestorUid, Millis, QueueId, locks::FairLock, time::Clock};
use fan_out::{FanOut, Host, Inlet, Listing, Name, NamespaceReader};
use journal::{fan_out::FanOutLog, forward::ForwardQueues};
use outbound::forward::{NamespaceProbe, ObjectCache};
use reports::facts::{FactSource as _, SubscriptionReport};

/// `None` until the gateway has listed Ingestors and Namespaces.
pub(crate) type SubscriberSlot = Arc<ArcSwapOption<SubscriberTable>>;

struct FanOutHost {
    journal: Arc<OpenJournal>,
    log: Arc<dyn FanOutLog>,
    subscribers: SubscriberSlot,
    intake: Arc<Intake>,
    api: Api,
}

#[derive(Clone)]
struct Api {
    cache: Arc<ObjectCache>,
    client: Client,
    clock: Arc<dyn Clock>,
}

struct CachedNamespace {
    name: String,
    api: Api,
    probe: NamespaceProbe,
    /// The last object, and what was made of it.
    last: Option<(Arc<Namespace>, Arc<fan_out::Namespace>)>,
}

pub(super) fn start(
    journal: &Arc<OpenJournal>,
    queues: Arc<dyn ForwardQueues>,
    shared: &Shared,
    process: &Surroundings<'_>,
) -> Result<(), Error> {
    let log = queues.fan_out();
    let host = Arc::new(FanOutHost {
        journal: Arc::clone(journal),
        log,
        subscribers: Arc::clone(&journal.pools.subscribers),
        intake: Arc::clone(&shared.intake),
        api: Api {
            cache: Arc::clone(&shared.forward_objects),
            client: process.client.clone(),
            clock: Arc::clone(&process.clock),
        },
    });
    let (board, clock) = (Arc::clone(&journal.fan_out), Arc::clone(&process.clock));
    let fan_out = FanOut::new((journal.id, queues), board, host, clock, process.registry)?;
    let stop = process.tasks.token();
    process.tasks.spawn("gateway-fan-out", async move {
        stop.run_until_cancelled(Box::pin(fan_out.run())).await;
    });
    Ok(())
}

impl Host for FanOutHost {
    fn listing(&self) -> Option<Arc<Listing>> {
        // The last holder of a stored journal may have known subscribers that this gateway's watch hasn't brought yet.
        // The table gets them before they stop being unseen.
        let is_incomplete = self
            .journal
            .specs
            .as_ref()
            .is_some_and(|it| !it.is_complete());
        if is_incomplete
            || self
                .journal
                .statuses
                .has_unseen(|uid| self.log.is_subscriber(uid))
        {
            return None;
        }
        Some(Arc::clone(&self.subscribers.load().as_ref()?.listing))
    }

    fn inlet(&self, uid: &IngestorUid) -> Option<Arc<dyn Inlet>> {
        let settings = Arc::clone(self.subscribers.load().as_ref()?.settings.get(uid)?);
        let spec = settings.spec.as_ref()?;
        let spec = match &self.journal.specs {
            Some(specs) => specs.recorded(uid)?,
            None => spec.clone(),
        };
        Some(Arc::new(SubscriberInlet {
            journal: Arc::clone(&self.journal),
            uid: uid.clone(),
            settings,
            spec,
        }))
    }

    fn is_accepting(&self, queue: &QueueId) -> bool {
        let owner = queue.split_forward_queue();
        let state = owner.and_then(|(uid, _)| self.journal.statuses.facts(&uid));
        state.is_some_and(|it| it.serving && !it.share_full)
    }

    fn large_body_lock(&self) -> &FairLock {
        self.journal.pools.forwarding.large_body_lock()
    }

    fn namespace_reader(&self, name: &str) -> Box<dyn NamespaceReader> {
        Box::new(CachedNamespace {
            name: name.to_owned(),
            api: self.api.clone(),
            probe: NamespaceProbe::default(),
            last: None,
        })
    }

    fn report(&self, destination: &Name, reports: Vec<(IngestorUid, SubscriptionReport)>) {
        if self.journal.specs.is_none()
            && let Some(table) = &*self.subscribers.load()
        {
            let is_ready =
                |it: &SubscriptionReport| it.reason.as_deref() == Some(Reason::AsExpected.as_str());
            let ready = reports.iter().filter(|(_, report)| is_ready(report));
            let titles = ready.filter_map(|(uid, _)| Some(&*table.settings.get(uid)?.title));
            self.intake
                .manifests
                .set_subscribers(destination, &titles.collect::<Vec<_>>());
        }
        self.journal
            .statuses
            .set_subscriptions(destination, reports);
    }
}

impl NamespaceReader for CachedNamespace {
    fn read(
        &mut self,
        not_before: Option<Instant>,
    ) -> BoxFuture<'_, Result<Option<Arc<fan_out::Namespace>>, String>> {
        Box::pin(async move {
            let Api {
                cache,
                client,
                clock,
            } = &self.api;
            let reading = self
                .probe
                .read((&self.name, not_before), cache, client, &**clock);
            let object = reading.await.map_err(|failure| failure.to_string())?;
            // A Namespace that is being deleted never comes back, however long its Pods take.
            let Some(object) = object.filter(|it| it.metadata.deletion_timestamp.is_none()) else {
                return Ok(None);
            };
            self.last.take_if(|(last, _)| !Arc::ptr_eq(last, &object));
            let (_, namespace) = self.last.get_or_insert_with(|| {
                let created_at = object
                    .creation_timestamp()
                    .map(|it| Millis(it.0.as_millisecond()));
                let (uid, labels) = (object.uid().unwrap_or_default(), object.labels().clone());
                let namespace = fan_out::Namespace::new(
                    &self.name,
                    uid,
                    created_at.unwrap_or_default(),
                    labels,
                );
                (object, Arc::new(namespace))
            });
            Ok(Some(Arc::clone(namespace)))
        })
    }
}
