//! Simulates the connection between a core and a gateway's journal. It can break or hang, and counts calls.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use journal::SubscriptionError;
use reports::Source;
use tokio::{sync::watch, time::sleep};

use crate::interceptor::{Call, Interceptor, intercept};

/// Name of the gateway's Pod to which the simulated connection leads.
pub(super) const GATEWAY: &str = "gateway-1";

pub(super) const UP: State = State::Up(Duration::ZERO);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Calls to the gateway succeed after this delay.
    Up(Duration),
    /// Calls to the gateway fail at once, as if it can't be reached.
    Broken,
    Hung,
}

/// Number of calls that have reached the gateway over the simulated connection, by kind.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CallCounts {
    pub(super) opens: usize,
    pub(super) claims: usize,
    pub(super) commits: usize,
    pub(super) specs: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Link {
    source: Arc<dyn Source>,
    state: watch::Sender<State>,
    calls: Arc<Mutex<CallCounts>>,
}

impl Link {
    pub(super) fn to(source: Arc<dyn Source>) -> Self {
        Self {
            source,
            state: watch::Sender::new(UP),
            calls: Arc::default(),
        }
    }

    /// Returns the gateway's journal as a core reaches it over this simulated connection.
    pub(super) fn source(&self) -> Arc<dyn Source> {
        intercept(Arc::clone(&self.source), self.clone())
    }

    pub(super) fn set(&self, state: State) {
        self.state.send_replace(state);
    }

    pub(super) fn calls(&self) -> CallCounts {
        *self.calls.lock().unwrap()
    }

    async fn transmit(&self) -> Result<(), SubscriptionError> {
        let mut state = self.state.subscribe();
        loop {
            let current = *state.borrow_and_update();
            match current {
                State::Up(Duration::ZERO) => return Ok(()),
                State::Up(delay) => {
                    sleep(delay).await;
                    return Ok(());
                }
                State::Broken => {
                    return Err(SubscriptionError::Unreachable("the link is broken".into()));
                }
                State::Hung => state.changed().await.unwrap(),
            }
        }
    }
}

impl Interceptor for Link {
    fn pass(&self, call: Call<'_>) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        let count: fn(&mut CallCounts) = match call {
            Call::Open => |calls| calls.opens += 1,
            Call::Claim => |calls| calls.claims += 1,
            Call::Commit => |calls| calls.commits += 1,
            Call::Spec => |calls| calls.specs += 1,
            Call::Append | Call::Ready | Call::Fetch(..) | Call::Oldest => |_| {},
        };
        self.transmit()
            .map_ok(move |()| count(&mut self.calls.lock().unwrap()))
            .boxed()
    }

    fn breaks(&self) -> BoxFuture<'_, SubscriptionError> {
        async {
            let mut state = self.state.subscribe();
            let broken = state.wait_for(|current| *current == State::Broken).await;
            drop(broken.unwrap());
            SubscriptionError::Unreachable("the link has broken".into())
        }
        .boxed()
    }

    fn gateway(&self) -> Option<Arc<str>> {
        Some(GATEWAY.into())
    }
}
