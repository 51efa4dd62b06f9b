//! Forwards events to the regions that must store them, and stores the events that other regions forward.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use http::request::Parts;
use sha2::{Digest as _, Sha256};
use tokio_util::sync::CancellationToken;

use super::{
    choice::NotStored,
    deliver::{StoreOutcome, VerifiedRequest},
};
use crate::{
    answer::{Answer, ResponseFormat},
    intake::Intake,
};
use api::ingestor::Placement;
use base::{Event, PayloadDigest};
use endpoint::{
    problem::{Kind, Problem},
    replay::{self, Changed},
    routes::{Route, Spec, State},
};
use journal::port::owned;
use region::{Availability, ForwardedEvent, Outcome, Placed, Taker};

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

    fn take(&self, event: ForwardedEvent) -> BoxFuture<'_, Outcome> {
        self.intake.store_forwarded(event).boxed()
    }
}

impl Intake {
    /// Forwards the event to other regions if `spec.placement` says so, and returns the response for the sender, with
    /// the endpoint's success status (`accepted`). `None`: this region must store the event.
    pub(super) async fn hand_over_to_regions(
        &self,
        head: &Parts,
        route: &Route,
        spec: &Spec,
        verified: &VerifiedRequest<'_>,
    ) -> Result<Option<Answer>, Problem> {
        let endpoint = &route.endpoint;
        let Some(placement) = &endpoint.placement else {
            return Ok(None);
        };
        let Some(regions) = &self.regions.others else {
            self.check_local_placement(route, placement)?;
            return Ok(None);
        };
        let plan = regions.plan_placement(placement, &endpoint.namespace, &endpoint.name);
        let delivery = &verified.delivery;
        let is_stored_here = |key| self.remembers(&route.ingestor, &key, verified.verified_at);
        // A repeated delivery stays in the region that has stored it, even if another region is preferred now. With two
        // copies it is still handed over: another region's gateway may have sent its copy here, and died before it
        // stored its own.
        let stays_here = placement.copies == 1 && delivery.key.is_some_and(is_stored_here);
        if plan.is_here() || stays_here {
            return Ok(None);
        }
        let event = Event {
            headers: owned(&VerifiedRequest::headers(head, route)),
            ..verified.event(delivery, head, route, spec)
        };
        let event = to_forwarded(event, route, verified.on_changed_body);
        let placed = Box::pin(plan.hand_over(&event)).await;
        // `whole`: all wanted copies exist. `lacking`: for how long too few regions have been available. `again`
        // (below): the other region had this delivery already.
        if let Placed::Here { whole } | Placed::There { whole, .. } = placed
            && placement.copies > 1
        {
            self.check_copies(route, whole, plan.lacking)?;
        }
        match placed {
            Placed::Here { .. } => Ok(None),
            Placed::There {
                event_id, again, ..
            } => {
                self.metrics.forwarded_to_region.inc();
                Ok(Some(Answer {
                    status: endpoint.accepted,
                    id: event_id,
                    location: None,
                    is_replay: again,
                    wait_seconds: None,
                    format: verified.format,
                }))
            }
            Placed::Conflict => Err(Kind::KeyConflict.because(KEY_CONFLICT_DETAIL)),
            Placed::Nowhere => {
                let why = "no region that spec.placement names accepts events: `zen-fabric region status` says why";
                Err(no_region_problem().with_operator_reason(NO_REGION, why))
            }
        }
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
                self.statuses.set_single_copy(uid, false);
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
            self.statuses.set_single_copy(uid, true);
        }
        Ok(())
    }

    /// Stores an event that another region has verified and forwarded. `again` in the result marks a duplicate.
    async fn store_forwarded(&self, event: ForwardedEvent) -> Outcome {
        let refused = |why: &str| Outcome::Refused(why.to_owned());
        if self.draining.is_cancelled() {
            return refused("the gateway is shutting down");
        }
        let (namespace, name) = (&event.namespace, &event.name);
        let Some(route) = self
            .routes
            .load()
            .find_by_ingestor(namespace, name)
            .cloned()
        else {
            return refused("no Ingestor of this name is served that has spec.placement");
        };
        let placement = route.endpoint.placement.as_ref();
        if !placement.is_some_and(|placement| placement.allows_region(&self.regions.own_name)) {
            return refused("spec.placement doesn't name this region");
        }
        let State::Open { spec, .. } = &route.state else {
            return refused("the endpoint is closed");
        };
        if event.body.len() > self.max_body(&route) {
            return refused("its body is larger than maxBodyBytes");
        }
        if let Err(problem) = self.spend_rate_limits(&route) {
            return refused(&problem.detail);
        }
        let Some(head) = rebuild_head(&event) else {
            return refused("its header can't be read");
        };
        let payload = PayloadDigest(Sha256::digest(&event.body).into());
        let uid = &route.ingestor;
        // The flags say what a reused id with another body is: a duplicate (`rewritten`) or a new event (`apart`).
        let on_changed_body = match (event.rewritten, event.apart) {
            (true, _) => Changed::Same,
            (false, true) => Changed::Other,
            (false, false) => Changed::Conflict,
        };
        let verified = VerifiedRequest {
            delivery: replay::handed_over_delivery(uid, &event.event_id, &head.headers),
            on_changed_body,
            digest: payload,
            verified_at: self.clock.now(),
            client: None,
            request_id: None,
            traceparent: event.traceparent,
            format: ResponseFormat::Json,
            body: event.body,
        };
        // The body needs no memory reservation, because the server for other regions holds its own.
        let appending = self.store_request(&head, (&route, spec), &verified, None);
        match appending.await.map(|stored| stored.delivered.outcome) {
            Ok(StoreOutcome::Stored(_, event_id)) => Outcome::Stored {
                event_id,
                again: false,
            },
            Ok(StoreOutcome::Repeated(earlier)) => Outcome::Stored {
                event_id: earlier.event_id,
                again: true,
            },
            Err(NotStored::Conflict) => Outcome::Conflict,
            Err(not_stored) => refused(&Problem::from(not_stored).detail),
        }
    }
}

/// Reason in the log and in the Ingestor's status if no region accepts an event.
const NO_REGION: &str = "no_region";

/// Creates the response to a sender if no region may store the event, or none does.
fn no_region_problem() -> Problem {
    let why = "no region stores events of this endpoint at present; try again";
    Kind::JournalUnavailable.because(why)
}

pub(super) const KEY_CONFLICT_DETAIL: &str =
    "this idempotency key came before with another payload";

/// Converts an event for forwarding to another region. Two flags encode what a reused id with a different body means: a
/// new event (`apart`, from `Other`), a duplicate (`rewritten`, from `Same`), or a conflict (neither).
fn to_forwarded(event: Event, route: &Route, on_changed_body: Changed) -> ForwardedEvent {
    ForwardedEvent {
        namespace: route.endpoint.namespace.clone(),
        name: route.endpoint.name.clone(),
        event_id: event.event_id,
        apart: on_changed_body == Changed::Other,
        rewritten: on_changed_body == Changed::Same,
        traceparent: event.traceparent,
        headers: event.headers,
        query: event.query,
        body: event.body,
    }
}

/// Rebuilds the request head (method, query and headers) of an event from another region. `None`: they aren't valid HTTP.
fn rebuild_head(event: &ForwardedEvent) -> Option<Parts> {
    let method = event
        .headers
        .iter()
        .find(|(name, _)| **name == *decide::forward::METHOD_HEADER);
    let request = http::Request::builder()
        .method(method.map_or("POST", |(_, method)| &**method))
        .uri(format!("/?{}", event.query));
    let headers = event.headers.iter();
    let request = headers.fold(request, |request, (name, value)| {
        request.header(name.as_ref(), &*decide::forward::original_value(value))
    });
    Some(request.body(()).ok()?.into_parts().0)
}
