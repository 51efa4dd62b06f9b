//! Measures fleets of several gateways: what they, a store or a ring cost, and how long a stored journal's move takes.

pub(super) mod cost;
pub(super) mod moves;

use std::time::Duration;

use chaos::bed::forwarding::{ForwardingFleet, Setup};
use harness::{
    error::{Attempt as _, Error, Result},
    ledger::Target,
    objects::eventually,
};
use tempfile::TempDir;

use crate::{
    generator::{Outcome, Requests, SendMode, Sender, Window},
    rig::{Bench, path_of},
};

const GATEWAYS: usize = 3;

/// Connections to a gateway at full speed. Each waits for a commit, so a gateway takes this many events in 50 ms.
const CONNECTIONS: usize = 512;

/// Time for the receiver to get a whole backlog. A million events take over three minutes on two CPUs.
const BACKLOG_TIMEOUT: Duration = Duration::from_mins(10);

/// A running fleet, and its folder.
pub(crate) struct Rig {
    pub(super) forwarding: ForwardingFleet,
    _dir: TempDir,
}

impl Rig {
    pub(super) async fn start(bench: &Bench, mut setup: Setup) -> Result<Self> {
        std::fs::create_dir_all(&bench.scratch).attempt("make the scratch folder")?;
        let dir = tempfile::tempdir_in(&bench.scratch).attempt("make a data folder")?;
        setup.flags.push("--log-filter=warn".to_owned());
        // One address gets an eighth. A sender opens new connections each minute, before its old ones are closed.
        setup
            .flags
            .push(format!("--max-connections={}", 32 * CONNECTIONS));
        let forwarding = ForwardingFleet::start(dir.path(), bench.binary.clone(), setup).await?;
        Ok(Self {
            forwarding,
            _dir: dir,
        })
    }

    /// Returns a sender to an Ingestor at one gateway.
    fn sender(&mut self, target: &Target, gateway: usize) -> Result<Sender> {
        let address = self.forwarding.gateway(gateway)?.address("gateway")?;
        let requests = Requests::github(&path_of(&target.name));
        Ok(Sender::new(address, CONNECTIONS, &target.uid, requests))
    }

    /// Sends so many events to a gateway at full speed. Fails unless all are acknowledged, and in the store if there
    /// is one.
    pub(super) async fn fill(
        &mut self,
        target: &Target,
        gateway: usize,
        events: u64,
    ) -> Result<()> {
        send_until(&mut self.sender(target, gateway)?, events)?;
        let store = self.forwarding.status(gateway).await?.store;
        match store.map_or(0, |it| it.local_waiting) {
            0 => Ok(()),
            local => Err(Error::new(format!(
                "fill a stored journal: the store was too slow, and {local} events went to the local one"
            ))),
        }
    }

    pub(super) fn requests(&self) -> u64 {
        self.forwarding.receiver.received.lock().requests
    }

    pub(super) async fn until_requests(&self, requests: u64) -> Result<()> {
        let has_them = async || Ok(self.requests() >= requests);
        eventually("the receiver has the events", BACKLOG_TIMEOUT, has_them).await
    }
}

/// Sends at full speed until the sender has sent so many events in all. Fails unless all are acknowledged.
pub(super) fn send_until(sender: &mut Sender, events: u64) -> Result<()> {
    while sender.ledger.sent() < events {
        let window = Window::events(events - sender.ledger.sent());
        require_no_errors(&sender.send(SendMode::Closed, window)?)?;
    }
    Ok(())
}

pub(super) fn require_no_errors(outcome: &Outcome) -> Result<()> {
    if outcome.errors.is_empty() {
        return Ok(());
    }
    let errors = &outcome.errors;
    Err(Error::new(format!("send events: some got {errors:?}")))
}
