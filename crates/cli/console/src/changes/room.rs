//! Limits the number of plans that are in memory, for one caller and for all.

use std::{sync::Arc, time::Duration};

use axum::http::StatusCode;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::answer::ApiError;

/// Memory for one plan.
pub(super) const MAX_PLAN_BYTES: usize = 64 << 20;

/// A change that runs, and the count for the next one.
pub(super) type OwnPlans = Plans<2>;
pub(super) type AllPlans = Plans<4>;

/// An admin port ends a request after 10 s.
const WAIT_FOR_ROOM: Duration = Duration::from_secs(5);

pub(super) struct Plans<const MAX: usize>(Arc<Semaphore>);

/// The room for one plan, until this is dropped.
#[derive(Debug)]
pub(crate) struct Room {
    _permits: [OwnedSemaphorePermit; 2],
}

impl<const MAX: usize> Default for Plans<MAX> {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX)))
    }
}

impl Room {
    pub(super) async fn take(own: &OwnPlans, all: &AllPlans) -> Result<Self, ApiError> {
        let taking = async {
            let own = Arc::clone(&own.0).acquire_owned().await.ok()?;
            let all = Arc::clone(&all.0).acquire_owned().await.ok()?;
            Some(Self {
                _permits: [own, all],
            })
        };
        let room = timeout(WAIT_FOR_ROOM, taking).await.ok().flatten();
        room.ok_or_else(|| {
            let why = "cannot count the events while so many other changes are under way: try again in a moment";
            ApiError::new(StatusCode::TOO_MANY_REQUESTS, why)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_caller_gets_half_of_the_room_for_plans() {
        let (all, [ann, bob, eve]) = (AllPlans::default(), <[OwnPlans; 3]>::default());
        let take = async |own| Room::take(own, &all).await;
        let of_ann = [take(&ann).await.unwrap(), take(&ann).await.unwrap()];
        assert_eq!(take(&ann).await.unwrap_err().status, 429);
        let _of_bob = [take(&bob).await.unwrap(), take(&bob).await.unwrap()];
        assert_eq!(take(&eve).await.unwrap_err().status, 429);
        drop(of_ann);
        assert!(take(&eve).await.is_ok());
    }
}
