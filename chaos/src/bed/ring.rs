//! Gives gateways a ring as the chart does, and reads its metrics.

use std::{
    ffi::OsString,
    net::{SocketAddr, TcpListener},
    time::Duration,
};

use harness::{
    error::{Attempt as _, Result},
    objects::eventually,
    sender::HttpClient,
};

use super::fleet::Fleet;

/// The default of `--ring-port`. Each gateway has it on an address of its own, as in a cluster.
pub(super) const PORT: u16 = 8088;

/// Longest wait for a ring's members. A timeout removes one for 10 s, and a stored journal returns within 20 s.
const JOINED_WITHIN: Duration = Duration::from_secs(90);

/// Returns a random loopback address on which the ring's port is free.
pub(super) fn free_address() -> Result<SocketAddr> {
    let [b, c, d] = [(); 3].map(|()| rand::random_range(1..255_u8));
    let address = SocketAddr::from(([127, b, c, d], PORT));
    TcpListener::bind(address).attempt(format!("use {address} for a gateway of the ring"))?;
    Ok(address)
}

/// Returns the argument of `env` that names the gateways of a ring.
pub(super) fn variable(addresses: &[SocketAddr]) -> OsString {
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    format!("ZEN_RING={}", addresses.join(",")).into()
}

impl Fleet {
    /// Waits until each gateway counts all of them as members.
    pub async fn until_ring_is_complete(&mut self) -> Result<()> {
        let (http, urls) = (HttpClient::default(), self.admin_urls()?);
        let all = harness::ledger::count(urls.len());
        for (number, url) in urls.iter().enumerate() {
            let what = format!("the ring of gateway-{number} has {all} members");
            eventually(&what, JOINED_WITHIN, async || {
                Ok(http.metric(url, "zen_fabric_gateway_ring_members").await? == Some(all))
            })
            .await?;
        }
        Ok(())
    }

    /// Returns how many events the gateways have counted with this `result` since their last start.
    pub async fn ring_events(&mut self, result: &str) -> Result<u64> {
        self.sum_of("zen_fabric_gateway_ring_events_total", result)
            .await
    }

    /// Like [`Fleet::ring_events`], for the answers to events that only a local journal had.
    pub async fn local_answers(&mut self, result: &str) -> Result<u64> {
        self.sum_of("zen_fabric_gateway_local_answers_total", result)
            .await
    }

    async fn sum_of(&mut self, counter: &str, result: &str) -> Result<u64> {
        let series = format!("{counter}{{result=\"{result}\"}}");
        let (http, mut sum) = (HttpClient::default(), 0);
        for url in self.admin_urls()? {
            sum += http.metric(&url, &series).await?.unwrap_or_default();
        }
        Ok(sum)
    }

    fn admin_urls(&mut self) -> Result<Vec<String>> {
        let urls = self
            .gateways()
            .map(|it| it.ready_field("admin").map(str::to_owned));
        urls.collect()
    }
}
