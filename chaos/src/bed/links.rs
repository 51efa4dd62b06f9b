//! Puts proxies on all connections of a core, so that a scenario can cut them.

use std::net::{Ipv4Addr, SocketAddr};

use base::tasks::Tasks;
use harness::error::{Attempt as _, Result};

use super::Bed;
use testbed::proxy::{Mode, Proxy};

/// Proxies on the connections of one core.
#[derive(Clone, Debug)]
pub struct Links {
    /// In front of the core's port for other cores. Of two cores, the one with the smaller name connects to the other.
    /// So the last core's proxy cuts it off from all others, and all proxies together block all gossip.
    pub peers: Proxy,
    pub api_server: Proxy,
    pub gateway: Proxy,
}

impl Links {
    pub async fn start(
        bed: &Bed,
        tasks: &Tasks,
        peer_port: u16,
        gateway: SocketAddr,
    ) -> Result<Self> {
        let proxy_to = async |target: SocketAddr| {
            let proxy = Proxy::start(tasks).await.attempt("start a proxy");
            proxy.inspect(|proxy| proxy.set_target(Some(target)))
        };
        Ok(Self {
            peers: proxy_to((Ipv4Addr::LOCALHOST, peer_port).into()).await?,
            api_server: proxy_to(bed.api_server()?).await?,
            gateway: proxy_to(gateway).await?,
        })
    }

    /// Sets how all connections of the core are treated.
    pub fn set_mode(&self, mode: Mode) {
        for proxy in [&self.peers, &self.api_server, &self.gateway] {
            proxy.set_mode(mode);
        }
    }
}
