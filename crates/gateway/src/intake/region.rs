//! Hands verified requests over to another region if that must store their events, and stores the events that other
//! regions hand over.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use http::request::Parts;
use sha2::{Digest as _, Sha256};
use tokio_util::sync::CancellationToken;

use super::deliver::{Delivered, Verified};
use crate::{
    answer::{Answer, Reads},
    intake::Intake,
};
use api::ingestor::Placement;
use base::{Event, PayloadDigest};
use endpoint::{
    problem::{Kind, Problem},
    replay::{self, Changed},
    routes::{Route, Spec, State},
};
use journal::{AppendError, port::owned};
use region::{Handed, Outcome, Placed, Standing, Taker};

/// Accepts events that other regions hand over to this gateway.
#[derive(Debug)]
pub(crate) struct RegionTaker {
    pub(crate) intake: Arc<Intake>,
    /// Cancelled when the gateway will stop soon.
    pub(crate) leaving: CancellationToken,
}

impl Taker for RegionTaker {
    fn standing(&self) -> Standing {
        let ended = self.intake.draining.is_cancelled();
        Standing {
            refuses: ended.then(|| "the gateway is shutting down".to_owned()),
            alone: ended || self.leaving.is_cancelled(),
        }
    }

    fn take(&self, event: Handed) -> BoxFuture<'_, Outcome> {
        self.intake.take(event).boxed()
    }
}

impl Intake {
    /// Hands the event over to another region, if `spec.placement` says so, and returns the response for the
    /// sender. `None`: this region must store the event.
    pub(super) async fn hand_over(
        &self,
        head: &Parts,
        route: &Route,
        spec: &Spec,
        verified: &Verified,
    ) -> Result<Option<Answer>, Problem> {
        let endpoint = &route.endpoint;
        let Some(placement) = &endpoint.placement else {
            return Ok(None);
        };
        let Some(regions) = &self.regions.others else {
            return self.keep_alone(route, placement).map(|()| None);
        };
        let way = regions.way(placement, &endpoint.namespace, &endpoint.name);
        let delivery = &verified.delivery;
        let before = |key| self.store.log.remembers(&route.ingestor, &key, verified.at);
        // A delivery that was stored here before its home changed stays here. With two copies that isn't
        // enough: the gateway of another region may have handed its copy over to this one, and died before it
        // stored its own.
        let keeps_place = placement.copies == 1 && delivery.key.is_some_and(before);
        if way.is_here() || keeps_place {
            return Ok(None);
        }
        let event = Event {
            headers: owned(&verified.headers(head, route)),
            ..verified.event(delivery, head, route, spec)
        };
        let event = handed(event, route, verified.changed);
        let placed = Box::pin(way.hand_over(&event)).await;
        if let Placed::Here { whole } | Placed::There { whole, .. } = placed
            && placement.copies > 1
        {
            self.protect(route, whole, way.lacking)?;
        }
        match placed {
            Placed::Here { .. } => Ok(None),
            Placed::There {
                event_id, again, ..
            } => {
                self.metrics.handed_over.inc();
                Ok(Some(Answer {
                    status: endpoint.accepted,
                    id: event_id,
                    location: None,
                    replayed: again,
                    waited: None,
                    reads: verified.reads,
                }))
            }
            Placed::Conflict => Err(Kind::KeyConflict.because(CONFLICT)),
            Placed::Nowhere => {
                let why = "no region that spec.placement names accepts events: `zen-fabric region status` says why";
                Err(nowhere().told(NO_REGION, why))
            }
        }
    }

    /// Checks whether `spec.placement` lets this region store an event. Used if the gateway knows no other region.
    fn keep_alone(&self, route: &Route, placement: &Placement) -> Result<(), Problem> {
        if !placement.names(&self.regions.region) {
            let why = format!(
                "spec.placement doesn't name this region, {}, and the gateway knows no other one: start it with --regions",
                self.regions.region
            );
            return Err(nowhere().told(NO_REGION, why));
        }
        if placement.copies > 1 {
            self.protect(route, false, Duration::MAX)?;
        }
        Ok(())
    }

    /// Refuses an event that should be stored in two regions while only one can store it. After 10 s without a
    /// second region, such events are accepted, and the Ingestor's status says so.
    fn protect(&self, route: &Route, whole: bool, lacking: Duration) -> Result<(), Problem> {
        let (copies, uid) = (&route.copies, &route.ingestor);
        if whole {
            if copies.found() {
                self.facts.single(uid, false);
            }
            return Ok(());
        }
        let Some(first) = copies.lacks(self.uptime(), lacking) else {
            let why =
                "only one region stores events at present, and this endpoint needs two; try again";
            let problem = Kind::JournalUnavailable.because(why);
            return Err(problem.told(NO_REGION, "fewer regions accept events than spec.placement.copies: `zen-fabric region status` says why"));
        };
        self.metrics.single_copies.inc();
        if first {
            self.facts.single(uid, true);
        }
        Ok(())
    }

    /// Stores an event that a gateway of another region has verified.
    async fn take(&self, event: Handed) -> Outcome {
        let refused = |why: &str| Outcome::Refused(why.to_owned());
        if self.draining.is_cancelled() {
            return refused("the gateway is shutting down");
        }
        let route = self
            .table
            .load()
            .placed(&event.namespace, &event.name)
            .cloned();
        let Some(route) = route else {
            return refused("no Ingestor of this name is served that has spec.placement");
        };
        let placement = route.endpoint.placement.as_ref();
        if !placement.is_some_and(|placement| placement.names(&self.regions.region)) {
            return refused("spec.placement doesn't name this region");
        }
        let State::Open { spec, .. } = &route.state else {
            return refused("the endpoint is closed");
        };
        if event.body.len() > self.max_body(&route) {
            return refused("its body is larger than maxBodyBytes");
        }
        if let Err(problem) = self.spend(&route) {
            return refused(&problem.detail);
        }
        let Some(head) = head(&event) else {
            return refused("its header can't be read");
        };
        let payload = PayloadDigest(Sha256::digest(&event.body).into());
        let uid = &route.ingestor;
        let changed = match (event.rewritten, event.apart) {
            (true, _) => Changed::Same,
            (false, true) => Changed::Other,
            (false, false) => Changed::Conflict,
        };
        let verified = Verified {
            delivery: replay::recognised(uid, &event.event_id, &head.headers),
            changed,
            payload,
            at: self.clock.now(),
            client: None,
            traceparent: event.traceparent,
            is_unpacked: false,
            reads: Reads::Document,
            body: event.body,
        };
        // The port between regions counts the memory that it takes.
        match self
            .store
            .deliver(&head, &route, spec, verified, None)
            .await
        {
            Ok(Delivered::Anew(_, event_id)) => {
                self.share_has_room(&route);
                Outcome::Stored {
                    event_id,
                    again: false,
                }
            }
            Ok(Delivered::Before(seen)) => Outcome::Stored {
                event_id: seen.event_id,
                again: true,
            },
            Err(AppendError::Conflict(_)) => Outcome::Conflict,
            Err(error) => refused(&self.refused(&route, error).detail),
        }
    }
}

/// Reason in the log and in the Ingestor's status if no region accepts an event.
const NO_REGION: &str = "no_region";

/// Creates the response to a sender if no region may store the event, or none does.
fn nowhere() -> Problem {
    let why = "no region stores events of this endpoint at present; try again";
    Kind::JournalUnavailable.because(why)
}

/// Text for a sender whose idempotency key came before with another body.
pub(super) const CONFLICT: &str = "this idempotency key came before with another payload";

/// Converts an event to the form in which gateways hand it over to another region. `changed` says how that region
/// treats the event if an earlier one had the same id but another body.
fn handed(event: Event, route: &Route, changed: Changed) -> Handed {
    Handed {
        namespace: route.endpoint.namespace.clone(),
        name: route.endpoint.name.clone(),
        event_id: event.event_id,
        apart: changed == Changed::Other,
        rewritten: changed == Changed::Same,
        traceparent: event.traceparent,
        headers: event.headers,
        query: event.query,
        body: event.body,
    }
}

/// Rebuilds the HTTP header of the original request from an event that another region has handed over. `None`: the
/// event can't come from a valid request.
fn head(event: &Handed) -> Option<Parts> {
    let request = http::Request::builder().uri(format!("/?{}", event.query));
    let headers = event.headers.iter();
    let request = headers.fold(request, |request, (name, value)| {
        request.header(name.as_ref(), value.as_bytes())
    });
    Some(request.body(()).ok()?.into_parts().0)
}
