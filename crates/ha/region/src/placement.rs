//! Asks the regions that may store an event to do so, in their order, until enough copies exist.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;

use super::{
    codec::{ForwardedEvent, Outcome, Terms},
    drift::RemoteManifest,
    health::hand_over_timeout,
    link::{HandOverResult, RegionLink},
};

/// Regions in which an event is to be stored.
#[derive(Debug)]
pub struct PlacementPlan {
    /// Regions that are asked to store the event, in their order; `None` stands for this region.
    pub(super) steps: Vec<Option<Arc<RegionLink>>>,
    /// Number of the first `steps` whose regions accept events.
    pub(super) accepting_steps: usize,
    /// Number of regions that are to store the event.
    pub(super) copies: usize,
    /// For how long too few regions have taken events to store the wanted copies. Zero: there are enough.
    pub lacking: Duration,
}

/// Result of asking the regions that may store an event to do so: where it is stored, or why it isn't.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placed {
    /// This region is to store the event. `whole`: with this copy there are as many copies as there should be.
    Here { whole: bool },
    /// Other regions have stored the event, so this region needn't. `event_id` is its id in the first of them, and
    /// `again` says that it was a duplicate there. `whole`: there are as many copies as there should be.
    There {
        event_id: Arc<str>,
        again: bool,
        whole: bool,
    },
    /// No region has stored the event, since its id came before with another body.
    Conflict,
    /// No region that may store the event takes it.
    Nowhere,
}

impl PlacementPlan {
    /// Returns whether one copy is wanted and this region (`None` in `steps`) is the first choice for it.
    #[must_use]
    pub fn is_here(&self) -> bool {
        self.copies == 1 && matches!(self.steps.first(), Some(None))
    }

    /// Hands the event to regions in the planned order until enough copies exist. A step of `None` is this region,
    /// whose copy the caller stores after [`Placed::Here`]. `whole`: no copy is missing. `again`: it was a duplicate.
    pub async fn hand_over(&self, event: &ForwardedEvent) -> Placed {
        Placing::new(self, event, None).store_copies().await
    }
}

/// One event on its way through the regions of a plan.
#[derive(Debug)]
pub struct Placing<'a> {
    plan: &'a PlacementPlan,
    event: &'a ForwardedEvent,
    terms: Terms,
    /// Time that each step's region still has to answer. Both passes draw on it, so failover adds no wait.
    time_left: Vec<Duration>,
    has_left_home: bool,
}

impl<'a> Placing<'a> {
    /// `output` is this gateway's digest of the Ingestor's outputs.
    pub fn new(plan: &'a PlacementPlan, event: &'a ForwardedEvent, output: Option<u64>) -> Self {
        Self {
            plan,
            event,
            terms: Terms {
                output,
                ..Terms::default()
            },
            time_left: vec![hand_over_timeout(event.body.len()); plan.steps.len()],
            has_left_home: false,
        }
    }

    /// Returns whether [`Placing::fail_over`] has placed the event in another region than the first that accepts events.
    pub const fn has_left_home(&self) -> bool {
        self.has_left_home
    }

    /// Offers the event to the accepting regions in their order, until one takes it whose Destination is up.
    /// `is_up_here` answers for this region. `None`: none has taken it.
    pub async fn fail_over(&mut self, mut is_up_here: impl FnMut() -> bool) -> Option<Placed> {
        let (event, own_output) = (self.event, self.terms.output);
        let ingestor = format!("{}/{}", event.namespace, event.name);
        let output_of = |step: &Option<Arc<RegionLink>>| match step
            .as_ref()
            .map(|link| link.comparison.load().manifest(&ingestor))
        {
            None => own_output,
            Some(RemoteManifest::Served(digests)) => Some(digests.output),
            Some(RemoteManifest::Missing | RemoteManifest::Unknown(_)) => None,
        };
        let home_output = output_of(self.plan.steps.first()?);
        let steps = self.plan.steps.iter().zip(&mut self.time_left);
        for (rank, (step, time_left)) in steps.take(self.plan.accepting_steps).enumerate() {
            let is_away = rank > 0;
            // A region with other outputs would lose those that only the home has.
            if is_away && output_of(step) != Some(home_output?) {
                continue;
            }
            let terms = Terms {
                unless_down: true,
                home_output: home_output.filter(|_| is_away),
                ..self.terms
            };
            let placed = match step {
                None if is_up_here() => Placed::Here { whole: true },
                None => continue,
                Some(link) => match link.hand_over(event, terms, time_left).await {
                    HandOverResult::Answered(Outcome::Stored { event_id, again }) => {
                        Placed::There {
                            event_id,
                            again,
                            whole: true,
                        }
                    }
                    HandOverResult::Answered(Outcome::Conflict) => return Some(Placed::Conflict),
                    HandOverResult::Answered(Outcome::Refused(_)) | HandOverResult::Failed(_) => {
                        continue;
                    }
                    HandOverResult::NoAnswer => return None,
                },
            };
            self.has_left_home = is_away;
            return Some(placed);
        }
        None
    }

    /// Does the work of [`PlacementPlan::hand_over`].
    pub async fn store_copies(&mut self) -> Placed {
        let (plan, event, terms) = (self.plan, self.event, self.terms);
        let may_store_here = plan.steps.iter().any(Option::is_none);
        let (mut missing_copies, mut store_here, mut first_remote) = (plan.copies, false, None);
        let mut steps = plan.steps.iter().zip(&mut self.time_left);
        while missing_copies > 0 && steps.len() > 0 {
            let mut calls = Vec::new();
            for (step, time_left) in steps.by_ref().take(missing_copies) {
                if let Some(link) = step {
                    calls.push(link.hand_over(event, terms, time_left));
                } else {
                    store_here = true;
                    missing_copies -= 1;
                }
            }
            for answer in join_all(calls).await {
                match answer {
                    HandOverResult::Answered(Outcome::Stored { event_id, again }) => {
                        first_remote.get_or_insert((event_id, again));
                        missing_copies = missing_copies.saturating_sub(1);
                    }
                    HandOverResult::Answered(Outcome::Conflict) => return Placed::Conflict,
                    // The sender has waited long enough, so the only copy that is needed is stored here.
                    HandOverResult::NoAnswer if plan.copies == 1 && may_store_here => {
                        return Placed::Here { whole: true };
                    }
                    HandOverResult::Answered(Outcome::Refused(_))
                    | HandOverResult::Failed(_)
                    | HandOverResult::NoAnswer => {}
                }
            }
        }
        let whole = missing_copies == 0;
        match first_remote {
            _ if store_here => Placed::Here { whole },
            Some((event_id, again)) => Placed::There {
                event_id,
                again,
                whole,
            },
            None => Placed::Nowhere,
        }
    }
}
