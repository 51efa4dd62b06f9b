//! Defines what the ring's probes carry for the store, so that neither imports the other (docs/dev/store.md#permits).

use std::{fmt, time::Instant};

/// Random for each process of a gateway.
pub type ProcessId = u64;

/// Lets a peer take a stored journal soon after its holder's probes have stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permit {
    pub incarnation: String,
    /// The last beat that the holder knows to be stored.
    pub beat: u64,
}

/// A peer's response to the permits of one probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// It has no store yet.
    Ignored,
    /// The incarnations whose silence it counts from this probe on.
    Confirmed(Vec<String>),
    /// It stops, and will never use a permit.
    Resigned,
}

/// One gateway, as the holder of its journals and the watcher of the others.
pub trait PermitRules: Send + Sync + fmt::Debug + 'static {
    /// From this call on, the leases depend on `watcher`, even if the permits never arrive.
    fn issue(&self, watcher: ProcessId) -> Vec<Permit>;

    fn note_receipt(&self, watcher: ProcessId, sent_at: Instant, receipt: &Receipt);

    fn accept(&self, holder: ProcessId, permits: &[Permit]) -> Receipt;

    /// Notes that another process answers at the address of `ended`.
    fn note_restart(&self, ended: ProcessId);
}

#[derive(Clone, Debug, Default)]
pub struct PermitProbe {
    pub holder: ProcessId,
    /// Addresses are reused, so the probe may reach another process.
    pub watcher: ProcessId,
    pub permits: Vec<Permit>,
}

impl PermitProbe {
    pub fn answer(&self, own: ProcessId, rules: &dyn PermitRules) -> Receipt {
        let is_addressee = self.watcher == own;
        rules.accept(self.holder, if is_addressee { &self.permits } else { &[] })
    }
}

/// Puts permits into the probes of one address, which follow one after the other.
#[derive(Debug)]
pub struct PermitSender {
    own: ProcessId,
    /// The process that has answered last.
    peer: Option<ProcessId>,
    /// False after a probe without a response, so that a dead peer costs only one revocation.
    is_watching: bool,
}

impl PermitSender {
    pub const fn new(own: ProcessId) -> Self {
        Self {
            own,
            peer: None,
            is_watching: false,
        }
    }

    pub fn next_probe(&self, rules: &dyn PermitRules) -> PermitProbe {
        let watcher = self.peer.filter(|_| self.is_watching);
        watcher.map_or_else(PermitProbe::default, |watcher| PermitProbe {
            holder: self.own,
            watcher,
            permits: rules.issue(watcher),
        })
    }

    pub const fn note_failure(&mut self) {
        self.is_watching = false;
    }

    pub fn note_answer(
        &mut self,
        rules: &dyn PermitRules,
        peer: ProcessId,
        sent_at: Instant,
        receipt: &Receipt,
    ) {
        if let Some(ended) = self.peer.replace(peer).filter(|it| *it != peer) {
            rules.note_restart(ended);
        }
        self.is_watching = peer != self.own && matches!(receipt, Receipt::Confirmed(_));
        rules.note_receipt(peer, sent_at, receipt);
    }
}
