//! Simulates the connection between a core and a gateway's journal. The connection can break or hang, and it counts
//! successful calls.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use tokio::{sync::watch, time::sleep};
use zen_fabric::journal::{Source, SubscriptionError};

use crate::interceptor::{Call, Interceptor, intercept};

/// Name of the gateway's Pod to which the simulated connection leads.
pub(super) const GATEWAY: &str = "gateway-1";

/// State of a connection that works without delay.
pub(super) const UP: State = State::Up(Duration::ZERO);

/// State of the simulated connection between a core and a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Calls to the gateway succeed after this delay.
    Up(Duration),
    /// Calls to the gateway fail at once, as if it can't be reached.
    Broken,
    /// The gateway does not answer calls.
    Hung,
}

/// Number of calls that have reached the gateway over the simulated connection, by kind.
#[derive(Debug, Default)]
pub(super) struct CallCounts {
    pub(super) opens: AtomicUsize,
    pub(super) claims: AtomicUsize,
    pub(super) commits: AtomicUsize,
    pub(super) specs: AtomicUsize,
}

#[derive(Clone, Debug)]
pub(super) struct Link {
    source: Arc<dyn Source>,
    state: watch::Sender<State>,
    calls: Arc<CallCounts>,
    /// True if the gateway is of an earlier release, which accepts events only from webhooks, not from watches.
    is_old: bool,
}

impl Link {
    pub(super) fn to(source: Arc<dyn Source>) -> Self {
        Self {
            source,
            state: watch::Sender::new(UP),
            calls: Arc::default(),
            is_old: false,
        }
    }

    /// Makes this a simulated connection to a gateway of an earlier release.
    pub(super) fn of_earlier_release(self) -> Self {
        let is_old = true;
        Self { is_old, ..self }
    }

    /// Returns the gateway's journal as a core reaches it over this simulated connection.
    pub(super) fn source(&self) -> Arc<dyn Source> {
        intercept(Arc::clone(&self.source), self.clone())
    }

    pub(super) fn set(&self, state: State) {
        self.state.send_replace(state);
    }

    pub(super) fn calls(&self) -> &CallCounts {
        &self.calls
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
        let counter = match call {
            Call::Open => Some(&self.calls.opens),
            Call::Claim => Some(&self.calls.claims),
            Call::Commit => Some(&self.calls.commits),
            Call::Spec => Some(&self.calls.specs),
            Call::Append | Call::Ready | Call::Fetch(..) | Call::Oldest => None,
        };
        async move {
            self.transmit().await?;
            if let Some(counter) = counter {
                counter.fetch_add(1, Ordering::SeqCst);
            }
            Ok(())
        }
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

    fn is_old(&self) -> bool {
        self.is_old
    }
}
