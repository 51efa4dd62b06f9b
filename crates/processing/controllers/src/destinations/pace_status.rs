//! Keeps a Destination with the pacer while it needs that, and reports the gateways for which ordered events wait.

use std::{collections::BTreeSet, sync::Arc};

use kube::ResourceExt as _;

use super::pacing::{PacedDestination, Pacer, SharedDestination};
use crate::{Context, conditions::ConditionState, events::Events};
use api::{Destination, Ingestor, destination::DestinationReason};
use base::{DestinationUid, IngestorUid, QueueId};
use delivery::lanes::ORDER_BROKEN;
use reports::facts::ForwardState;

#[derive(Default)]
pub(super) struct Pacing {
    /// `None`: the Destination needs no calls.
    paced: Option<SharedDestination>,
    /// Notes on broken orders whose cause still holds. Each gets one Event.
    lasting: BTreeSet<String>,
    /// Notes for which the Destination has no Event `OrderBroken` yet: at most one for each gateway or Ingestor and cause.
    unreported: BTreeSet<String>,
}

impl Pacing {
    pub(super) fn is_active(&self) -> bool {
        self.paced.is_some() || !self.unreported.is_empty()
    }

    /// Follows the Ingestors. Returns `Ready=False` if ordered events have long waited for a gateway.
    pub(super) async fn update(
        &mut self,
        context: &Context,
        pacer: &Pacer,
        destination: &Destination,
        ingestors: &[Arc<Ingestor>],
        orphans: &[ForwardState],
    ) -> Option<ConditionState> {
        let (uid, now) = (IngestorUid(destination.uid()?.into()), context.now());
        let order_ids = order_ids(orphans);
        self.paced.take_if(|paced| {
            let mut paced = paced.lock();
            self.unreported
                .extend(paced.update(ingestors, &order_ids, now.instant));
            !paced.is_needed()
        });
        if self.paced.is_none() {
            let paced =
                PacedDestination::if_needed(destination, ingestors, &order_ids, now.instant);
            self.paced = paced.map(|paced| pacer.add(&uid, paced));
        }
        let silent = self
            .paced
            .as_ref()
            .map(|it| it.lock().silent_gateways(&Pacer::gateways(context), now));
        let silent = silent.unwrap_or_default();
        let of_gateways = silent.given_up.iter().map(|gateway| {
            format!("waitForGateway has passed, so ordered events no longer wait for {gateway}. If it returns, its events arrive out of order")
        });
        let problems = orphans.iter().filter_map(|it| it.recent_problem.as_ref());
        let of_orphans = problems
            .filter(|it| it.reason == ORDER_BROKEN)
            .map(|it| it.message.clone());
        let lasting: BTreeSet<_> = of_gateways.chain(of_orphans).collect();
        self.unreported
            .extend(lasting.difference(&self.lasting).cloned());
        self.lasting = lasting;
        self.report_broken_order(context, &uid, destination).await;
        let names = Vec::from_iter(silent.awaited).join(", ");
        (!names.is_empty()).then(|| {
            let message = format!(
                "ordered events wait for {names}, which may have earlier ones: bring it back, or give its events up with `zen-fabric abandon`"
            );
            ConditionState::not_ok(DestinationReason::WaitingForGateway, message)
        })
    }

    /// Returns `Ready=False` if the Destination gets ordered events from gateways whose clocks differ.
    pub(super) fn clock_skew(&self, context: &Context, pacer: &Pacer) -> Option<ConditionState> {
        if !self.paced.as_ref()?.lock().is_ordered() {
            return None;
        }
        let message = pacer.describe_clock_skew(context)?;
        Some(ConditionState::not_ok(
            DestinationReason::ClockSkew,
            message,
        ))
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
                .warn(destination, ORDER_BROKEN, "Deliver", note)
                .await
            {
                return;
            }
            self.unreported.pop_first();
        }
    }
}

/// Returns the ids by which gateways are asked for the marks of deleted Ingestors' queues. Unordered ones have none.
fn order_ids(orphans: &[ForwardState]) -> BTreeSet<QueueId> {
    let names = orphans
        .iter()
        .map(|it| IngestorUid(it.name.as_str().into()));
    names
        .filter(|name| name.split_forward_queue().is_some())
        .collect()
}
