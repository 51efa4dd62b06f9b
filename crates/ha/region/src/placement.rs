//! Asks the regions that may store an event to do so, in their order, until enough copies exist.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;

use super::{
    codec::{ForwardedEvent, Outcome},
    link::{HandOverResult, RegionLink},
};

/// Regions in which an event is to be stored.
#[derive(Debug)]
pub struct PlacementPlan {
    /// Regions that are asked to store the event, in their order; `None` stands for this region.
    pub(super) steps: Vec<Option<Arc<RegionLink>>>,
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
        let may_store_here = self.steps.iter().any(Option::is_none);
        let (mut missing_copies, mut store_here, mut first_remote) = (self.copies, false, None);
        let mut steps = self.steps.iter();
        while missing_copies > 0 {
            let batch: Vec<_> = steps.by_ref().take(missing_copies).collect();
            if batch.is_empty() {
                break;
            }
            let links = batch.iter().filter_map(|step| step.as_ref());
            let answers = join_all(links.map(|link| link.hand_over(event))).await;
            // A step without a link, and so without an answer, is this region.
            if answers.len() < batch.len() {
                store_here = true;
                missing_copies -= 1;
            }
            for answer in answers {
                match answer {
                    HandOverResult::Answered(Outcome::Stored { event_id, again }) => {
                        first_remote.get_or_insert((event_id, again));
                        missing_copies = missing_copies.saturating_sub(1);
                    }
                    HandOverResult::Answered(Outcome::Conflict) => return Placed::Conflict,
                    // The sender has waited long enough, so the only copy that is needed is stored here.
                    HandOverResult::NoAnswer if self.copies == 1 && may_store_here => {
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
