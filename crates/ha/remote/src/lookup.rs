//! Resolves the names in a core's `--gateways`, or in a gateway's `--ring`.

use std::{collections::BTreeSet, io, time::Duration};

use futures::future::join_all;
use tracing::warn;

pub use crate::resolve::roster::Diff;
use crate::resolve::{Network, roster::ResolvedAddresses};

/// How long the lookup of a gateway's name may take before it counts as failed.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Entries of the form `host:port`, and the addresses that they had last.
#[derive(Debug)]
pub struct GatewayNames {
    entries: Vec<String>,
    addresses: ResolvedAddresses,
    /// Entries whose last lookup failed. Only the first of several failures in a row is logged.
    failing_entries: BTreeSet<String>,
}

impl GatewayNames {
    pub fn new(entries: Vec<String>) -> Self {
        Self {
            entries,
            addresses: ResolvedAddresses::default(),
            failing_entries: BTreeSet::new(),
        }
    }

    /// Resolves all entries, and returns the addresses that are new or gone. An entry that fails keeps its addresses.
    pub async fn look_up(&mut self, network: &dyn Network) -> Diff {
        let lookups = self.entries.iter().map(|entry| async move {
            let result = tokio::time::timeout(LOOKUP_TIMEOUT, network.look_up(entry)).await;
            result.unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()))
        });
        let results = join_all(lookups).await;
        let mut answers = Vec::new();
        for (entry, result) in self.entries.iter().zip(results) {
            match result {
                Ok(addresses) => {
                    self.failing_entries.remove(entry);
                    answers.push(Some(addresses));
                }
                Err(error) => {
                    if self.failing_entries.insert(entry.clone()) {
                        warn!(%entry, %error, "a gateway's name can't be looked up; what it stood for stays");
                    }
                    answers.push(None);
                }
            }
        }
        self.addresses.update(answers)
    }
}
