//! Counts why events are stored at the gateway that has their sender, instead of at their owner in the ring.

use prometheus::{IntCounterVec, Registry};

use ops::metrics::Registrar;

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(super) enum FallbackReason: label {
        /// The owner has answered that it doesn't take the event.
        Refused = "refused",
        /// Too many bytes are on their way to owners.
        Congested = "congested",
        Unreachable = "unreachable",
        /// The owner answers probes, but not for this event.
        Timeout = "timeout",
        /// The owner's store stalls, so the local journal takes the event.
        StoreStalled = "store_stalled",
    }
}

#[derive(Clone, Debug)]
pub(super) struct FallbackCounts(IntCounterVec);

impl FallbackCounts {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let help = "Events that this gateway has kept because their owner in the ring didn't take them, by the reason";
        let counts =
            Registrar(registry).counters("gateway_ring_fallbacks_total", help, "reason")?;
        // A series that begins at 1 would hide its first fallback from `increase`.
        for reason in FallbackReason::ALL {
            counts.with_label_values(&[reason.label()]);
        }
        Ok(Self(counts))
    }

    pub(super) fn count(&self, reason: FallbackReason) {
        self.0.with_label_values(&[reason.label()]).inc();
    }
}
