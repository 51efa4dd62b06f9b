//! Gives a fleet what a cluster's network adds to a rollout: cached DNS, and an API server that is slow or stalls.

use std::{ops::Range, path::Path, sync::Arc, time::Duration};

use base::tasks::Tasks;
use harness::{
    clock::Moment,
    error::{Attempt as _, Result},
};
use parking_lot::Mutex;
use testbed::proxy::{Inspector, Mode, Proxy};

use super::dns::Dns;

/// Round trip to the API server. It also leaves time for a stall between a write and the fleet's reaction to it.
const API_ROUND_TRIP: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Network {
    pub dns: Dns,
    /// The way of all gateways and cores to the API server.
    pub(super) api_server: Proxy,
    /// All gateways have the same, since DNS gives only addresses.
    pub(super) journal_port: u16,
    stall: Arc<Stall>,
}

/// End of the last stall.
#[derive(Debug, Default)]
struct Stall(Mutex<Moment>);

impl Inspector for Stall {
    fn inspect(&self, _read: &[u8]) -> Duration {
        self.0.lock().since(Moment::now())
    }
}

impl Network {
    /// Starts the proxy in `tasks`. The caller runs [`Dns::serve`].
    pub async fn start(dir: &Path, tasks: &Tasks, dns_lag: Duration) -> Result<Self> {
        let stall = Arc::<Stall>::default();
        let proxy = Proxy::start_with(tasks, Some(Arc::<Stall>::clone(&stall))).await;
        let api_server = proxy.attempt("start the API server's proxy")?;
        api_server.set_mode(Mode::Delay(API_ROUND_TRIP / 2));
        Ok(Self {
            dns: Dns::new(dir, dns_lag),
            api_server,
            journal_port: testbed::ports::reserve().attempt("find a free port")?,
            stall,
        })
    }

    /// Holds all requests to the API server back from now on; returns the time of that. Open watches go on.
    #[must_use]
    pub fn stall_api_server(&self, time: Duration) -> Range<Moment> {
        let now = Moment::now();
        *self.stall.0.lock() = now.after(time);
        now..now.after(time)
    }
}
