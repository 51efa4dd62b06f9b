//! Keeps a Destination with the pacer while it needs that, and reports the gateways for which ordered events wait.

use std::{collections::BTreeSet, sync::Arc};

use kube::ResourceExt as _;

use super::pacing::{PacedDestination, Pacer, SharedDestination};
use crate::{Context, conditions::ConditionState, events::Events};
use api::{Destination, Ingestor, destination::DestinationReason};
use base::{DestinationUid, IngestorUid, QueueId};

#[derive(Default)]
pub(super) struct Pacing {
    /// `None`: the Destination needs no calls.
    paced: Option<SharedDestination>,
    /// Gateways whose `waitForGateway` has passed.
    given_up: BTreeSet<String>,
    /// Notes for which the Destination has no Event `OrderBroken` yet: at most one for each gateway or Ingestor and cause.
    unreported: BTreeSet<String>,
}

impl Pacing {
    /// Follows the Ingestors. Returns `Ready=False` if ordered events have long waited for a gateway.
    pub(super) async fn update(
        &mut self,
        context: &Context,
        pacer: &Pacer,
        destination: &Destination,
        ingestors: &[Arc<Ingestor>],
        orphans: &BTreeSet<QueueId>,
    ) -> Option<ConditionState> {
        let (uid, now) = (IngestorUid(destination.uid()?.into()), context.now());
        self.paced.take_if(|paced| {
            let mut paced = paced.lock();
            self.unreported
                .extend(paced.update(ingestors, orphans, now.instant));
            !paced.is_needed()
        });
        if self.paced.is_none() {
            let paced = PacedDestination::if_needed(destination, ingestors, orphans, now.instant);
            self.paced = paced.map(|paced| pacer.add(&uid, paced));
        }
        let silent = self
            .paced
            .as_ref()
            .map(|it| it.lock().silent_gateways(&pacer.gateways(context), now));
        let silent = silent.unwrap_or_default();
        for gateway in silent.given_up.difference(&self.given_up) {
            self.unreported.insert(format!(
                "waitForGateway has passed, so ordered events no longer wait for {gateway}. If it returns, its events arrive out of order"
            ));
        }
        self.given_up = silent.given_up;
        self.report_broken_order(context, &uid, destination).await;
        let names = Vec::from_iter(silent.awaited).join(", ");
        (!names.is_empty()).then(|| {
            let message = format!(
                "ordered events wait for {names}, which may have earlier ones: bring it back, or give its events up with `zen-fabric abandon`"
            );
            ConditionState::not_ok(DestinationReason::WaitingForGateway, message)
        })
    }

    async fn report_broken_order(
        &mut self,
        context: &Context,
        uid: &DestinationUid,
        destination: &Destination,
    ) {
        while let Some(note) = self.unreported.first().cloned()
            && let Some(owner) = context.status_owner(uid)
        {
            let events = Events::new(context.client.clone(), owner.holder);
            if !events
                .warn(destination, "OrderBroken", "Deliver", note)
                .await
            {
                return;
            }
            self.unreported.pop_first();
        }
    }
}
