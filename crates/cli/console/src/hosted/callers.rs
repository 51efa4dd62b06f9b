//! Gives each person a caller of their own, which has no rights but those of their groups.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use prometheus::IntGauge;
use tokio::sync::OwnedSemaphorePermit;
use tracing::info;

use super::{
    impersonation,
    namespaces::{LastReview, Reviewer},
    person::Person,
    refusal::Refusal,
    visitors::Visitors,
};
use crate::{
    caller::{Caller, Identity, Kind, Offer, Shared},
    pasted::Pasted,
};
use base::{tasks::Tasks, time::Clock};
use locate::{fleet::FleetClient, following::GatewayAccess};
use ops::metrics::Registrar;

/// Interval at which idle people are looked for.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

pub(super) struct Callers {
    /// Has the Pod's own client.
    fleet: FleetClient,
    shared: Arc<Shared>,
    tasks: Tasks,
    cluster: Option<String>,
    clock: Arc<dyn Clock>,
    visitors: Mutex<Visitors<CachedCaller>>,
    people: IntGauge,
}

#[derive(Clone)]
struct CachedCaller {
    caller: Arc<Caller>,
    last_review: Arc<LastReview>,
}

impl Callers {
    pub(super) fn new(
        fleet: FleetClient,
        tasks: Tasks,
        cluster: &str,
        clock: Arc<dyn Clock>,
        registrar: Registrar<'_>,
    ) -> prometheus::Result<Self> {
        let help = "People who have used the hosted console within the last ten minutes";
        let shared = Shared::new(Arc::clone(&clock), tasks.clone(), fleet.names.clone());
        Ok(Self {
            fleet,
            tasks,
            shared: Arc::new(shared),
            cluster: (!cluster.is_empty()).then(|| cluster.to_owned()),
            clock,
            visitors: Mutex::new(Visitors::new()),
            people: registrar.gauge("ui_people", help)?,
        })
    }

    /// Returns the person's caller for one request, which counts as running until the permit is dropped.
    pub(super) fn admit(
        &self,
        person: &Person,
    ) -> Result<(Arc<Caller>, OwnedSemaphorePermit), Refusal> {
        let now = self.clock.instant();
        let mut visitors = self.visitors.lock();
        let (cached, permit) = visitors.admit(person, now, |peer| self.welcome(person, peer))?;
        self.count(&visitors);
        Ok((cached.caller, permit))
    }

    #[expect(clippy::infinite_loop, reason = "its task is dropped at the stop")]
    pub(super) async fn keep_dropping_idle(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let mut visitors = self.visitors.lock();
            visitors.drop_idle(self.clock.instant());
            self.count(&visitors);
        }
    }

    /// `peer` has the same groups as the newcomer.
    fn welcome(
        &self,
        person: &Person,
        peer: Option<&CachedCaller>,
    ) -> Result<CachedCaller, Refusal> {
        let api = impersonation::client_of(person, &self.fleet.client)?;
        let last_review = peer.map_or_else(Arc::default, |it| Arc::clone(&it.last_review));
        let reviewer = Reviewer {
            own: self.fleet.client.clone(),
            person: api.clone(),
            clock: Arc::clone(&self.clock),
            tasks: self.tasks.clone(),
            last: Arc::clone(&last_review),
        };
        let identity = Identity {
            name: person.name.clone(),
            key: person.key(),
            kind: Kind::Hosted,
            cluster: self.cluster.clone(),
            namespaces: Offer::From(Arc::new(reviewer)),
            gateways: GatewayAccess::TeamsPorts {
                api: api.clone(),
                fleet: self.fleet.names.clone(),
            },
            api,
            pasted: Pasted::default(),
        };
        info!(person = person.name, groups = ?person.groups, "somebody has opened the console");
        Ok(CachedCaller {
            caller: Arc::new(Caller::new(identity, &self.shared)),
            last_review,
        })
    }

    fn count(&self, visitors: &Visitors<CachedCaller>) {
        let count = i64::try_from(visitors.count());
        self.people.set(count.unwrap_or(i64::MAX));
    }
}
