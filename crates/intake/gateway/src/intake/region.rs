//! Forwards events to the regions that must store them, and stores the events that other regions forward.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use tokio_util::sync::CancellationToken;

use super::{
    deliver::VerifiedRequest,
    ring::Holder,
    store::{NotStored, Reach, Submission, open_spec},
};
use crate::{answer::Answer, intake::Intake};
use api::ingestor::Placement;
use endpoint::{
    problem::{Kind, Problem},
    routes::Route,
};
use region::{
    Availability, ForwardedEvent, Outcome, Placed, PlacementPlan, Placing, Taker, Terms,
    drift::Digests, failover::Admission,
};

/// The region that stores a request's event.
pub(super) enum RegionChoice {
    Here(Admission),
    /// Another region has stored it, and the sender gets this answer.
    Elsewhere(Answer),
}

/// A trial stays in this gateway, whose own queue it is to test.
pub(super) fn reach_of(admission: Admission) -> Reach {
    if admission == Admission::Trial {
        Reach::Gateway
    } else {
        Reach::Ring
    }
}

/// Accepts events that other regions hand over to this gateway.
#[derive(Debug)]
pub(crate) struct ForwardedEventSink {
    pub(crate) intake: Arc<Intake>,
    /// Cancelled when the gateway will stop soon.
    pub(crate) terminating: CancellationToken,
}

impl Taker for ForwardedEventSink {
    /// Reports whether this gateway accepts events from other regions. `refuses` is the reason why it doesn't. `alone`
    /// says that only this gateway is stopping, so the caller should reconnect to reach another one.
    fn standing(&self) -> Availability {
        let is_draining = self.intake.draining.is_cancelled();
        Availability {
            refuses: is_draining.then(|| "the gateway is shutting down".to_owned()),
            alone: is_draining || self.terminating.is_cancelled(),
        }
    }

    fn take(&self, event: ForwardedEvent, terms: Terms) -> BoxFuture<'_, Outcome> {
        let storing = self.intake.store_forwarded(event, terms);
        storing
            .map(|result| result.unwrap_or_else(Outcome::Refused))
            .boxed()
    }

    fn digests(&self, ingestors: Vec<String>) -> Option<HashMap<String, Digests>> {
        let routes = self.intake.routes.load();
        let with_digests = |ingestor: String| {
            let (namespace, name) = ingestor.split_once('/')?;
            let route = routes.find_by_ingestor(namespace, name)?;
            let manifest = self.intake.manifests.get(&route.ingestor)?;
            Some((
                ingestor,
                self.intake.manifests.digests_for_regions(&manifest),
            ))
        };
        routes
            .is_synced()
            .then(|| ingestors.into_iter().filter_map(with_digests).collect())
    }
}

impl Intake {
    /// Hands the event to other regions if `spec.placement` says so.
    pub(super) async fn choose_region(
        &self,
        submission: Submission<'_>,
    ) -> Result<RegionChoice, Problem> {
        let (route, endpoint) = (submission.route, &submission.route.endpoint);
        let Some(placement) = &endpoint.placement else {
            return Ok(RegionChoice::Here(Admission::Up));
        };
        let Some(regions) = &self.regions.others else {
            self.check_local_placement(route, placement)?;
            return Ok(RegionChoice::Here(Admission::Up));
        };
        let plan = regions.plan_placement(placement, &endpoint.namespace, &endpoint.name);
        // A repeated delivery stays in the region that has stored it, even if another region is preferred now. With two
        // copies it is still handed over: another region's gateway may have sent its copy here, and died before it
        // stored its own.
        let stays_here = || placement.copies == 1 && self.remembering_journal(submission).is_some();
        if (plan.is_here() && placement.failover.is_none()) || stays_here() {
            return Ok(RegionChoice::Here(Admission::Up));
        }
        let event = submission.to_forwarded();
        let (placed, admission) = Box::pin(self.place(&plan, &event, route, placement)).await;
        // `whole`: all wanted copies exist. `lacking`: for how long too few regions have been available. `again`
        // (below): the other region had this delivery already.
        if let Placed::Here { whole } | Placed::There { whole, .. } = placed
            && placement.copies > 1
        {
            self.check_copies(route, whole, plan.lacking)?;
        }
        match placed {
            Placed::Here { .. } => Ok(RegionChoice::Here(admission)),
            Placed::There {
                event_id, again, ..
            } => {
                self.metrics.forwarded_to_region.inc();
                Ok(RegionChoice::Elsewhere(Answer {
                    status: endpoint.accepted,
                    id: event_id,
                    location: None,
                    is_replay: again,
                    wait_seconds: None,
                    format: submission.verified.format,
                    reply: None,
                }))
            }
            Placed::Conflict => Err(Kind::KeyConflict.because(KEY_CONFLICT_DETAIL)),
            Placed::Nowhere => {
                let why = "no region that spec.placement names accepts events: `zen-fabric region status` says why";
                Err(no_region_problem().with_operator_reason(NO_REGION, why))
            }
        }
    }

    /// Offers an event to the regions whose Destination is up, and then to all of the plan.
    async fn place(
        &self,
        plan: &PlacementPlan,
        event: &ForwardedEvent,
        route: &Route,
        placement: &Placement,
    ) -> (Placed, Admission) {
        let output = self
            .manifests
            .get(&route.ingestor)
            .map(|it| self.manifests.digests_for_regions(&it).output);
        let mut placing = Placing::new(plan, event, output);
        let mut admission = Admission::Up;
        if let Some(state) = self
            .placement
            .get()
            .filter(|_| placement.failover.is_some())
        {
            let is_up_here = || {
                admission = state.admit(route, self.clock.instant());
                admission != Admission::Down
            };
            if let Some(placed) = placing.fail_over(is_up_here).await {
                state.failovers.inc_by(placing.has_left_home().into());
                return (placed, admission);
            }
        }
        (placing.store_copies().await, admission)
    }

    /// Checks `spec.placement` on a gateway that knows no other region. The placement must allow this region.
    fn check_local_placement(&self, route: &Route, placement: &Placement) -> Result<(), Problem> {
        if !placement.allows_region(&self.regions.own_name) {
            let why = format!(
                "spec.placement doesn't name this region, {}, and the gateway knows no other one: start it with --regions",
                self.regions.own_name
            );
            return Err(no_region_problem().with_operator_reason(NO_REGION, why));
        }
        if placement.copies > 1 {
            // A second region will never come, so a single copy is accepted without the grace period.
            let (has_all_copies, region_missing_for) = (false, Duration::MAX);
            self.check_copies(route, has_all_copies, region_missing_for)?;
        }
        Ok(())
    }

    /// Refuses an event that needs two regions while only one can store it. Once the second region has been missing for
    /// 10 s, such events are accepted with a single copy, and the Ingestor's status says so.
    fn check_copies(
        &self,
        route: &Route,
        has_all_copies: bool,
        region_missing_for: Duration,
    ) -> Result<(), Problem> {
        let (copies, uid) = (&route.copies, &route.ingestor);
        if has_all_copies {
            let was_single_copy = copies.record_two_copies();
            if was_single_copy {
                self.local.statuses.set_single_copy(uid, false);
            }
            return Ok(());
        }
        let Some(is_first_single_copy) =
            copies.admit_single_copy(self.uptime(), region_missing_for)
        else {
            let why =
                "only one region stores events at present, and this endpoint needs two; try again";
            let problem = Kind::JournalUnavailable.because(why);
            return Err(problem.with_operator_reason(NO_REGION, "fewer regions accept events than spec.placement.copies: `zen-fabric region status` says why"));
        };
        self.metrics.single_copies.inc();
        if is_first_single_copy {
            self.local.statuses.set_single_copy(uid, true);
        }
        Ok(())
    }

    /// Stores an event that another region has verified and forwarded, or returns the reason for refusing it.
    async fn store_forwarded(
        self: &Arc<Self>,
        event: ForwardedEvent,
        terms: Terms,
    ) -> Result<Outcome, String> {
        let _write = self.begin_ring_write();
        let route = self.route_for_forwarded(&event)?;
        let manifest = self.manifests.get(&route.ingestor).ok_or(CLOSED)?;
        let (route, output) = (
            &manifest.route,
            self.manifests.digests_for_regions(&manifest).output,
        );
        let spec = open_spec(route).or(Err(CLOSED))?;
        if terms.home_output.is_some_and(|home| home != output) {
            return Err("its outputs differ from those of the event's home".to_owned());
        }
        let verified = VerifiedRequest::of_forwarded(event, route, self.clock.now())?;
        let submission = Submission {
            route,
            spec,
            verified: &verified,
            began_at: self.clock.instant(),
        };
        let state = self.placement.get();
        let may_refuse = terms.unless_down && self.remembering_journal(submission).is_none();
        let admission = match state {
            Some(state) if may_refuse => state.admit(route, self.clock.instant()),
            Some(_) | None => Admission::Up,
        };
        if admission == Admission::Down {
            return Err("the Destination in placement.failover is down".to_owned());
        }
        self.spend_rate_limits(route).map_err(|it| it.detail)?;
        // The body needs no memory reservation, because the server for other regions holds its own.
        let answer = match self.store(submission, reach_of(admission), None).await {
            Ok(Holder::ThisGateway(stored)) => stored.answer(route, spec, verified.format),
            Ok(Holder::Owner(answer, _)) => answer,
            Err(NotStored::Conflict) => return Ok(Outcome::Conflict),
            Err(not_stored) => return Err(Problem::from(not_stored).detail.into()),
        };
        let has_drifted = !answer.is_replay && terms.output.is_some_and(|theirs| theirs != output);
        if let Some(state) = state.filter(|_| has_drifted) {
            state.drifted_events.inc();
        }
        Ok(Outcome::Stored {
            event_id: answer.id,
            again: answer.is_replay,
        })
    }

    fn route_for_forwarded(&self, event: &ForwardedEvent) -> Result<Arc<Route>, &'static str> {
        if self.draining.is_cancelled() {
            return Err("the gateway is shutting down");
        }
        let routes = self.routes.load();
        let route = routes.find_by_ingestor(&event.namespace, &event.name);
        let route = route.ok_or("no Ingestor of this name is served that has spec.placement")?;
        let placement = route.endpoint.placement.as_ref();
        if !placement.is_some_and(|placement| placement.allows_region(&self.regions.own_name)) {
            return Err("spec.placement doesn't name this region");
        }
        if event.body.len() > self.max_body(route) {
            return Err("its body is larger than maxBodyBytes");
        }
        Ok(Arc::clone(route))
    }
}

const CLOSED: &str = "the endpoint is closed";

/// Reason in the log and in the Ingestor's status if no region accepts an event.
const NO_REGION: &str = "no_region";

/// Creates the response to a sender if no region may store the event, or none does.
fn no_region_problem() -> Problem {
    let why = "no region stores events of this endpoint at present; try again";
    Kind::JournalUnavailable.because(why)
}

pub(super) const KEY_CONFLICT_DETAIL: &str =
    "this idempotency key came before with another payload";
