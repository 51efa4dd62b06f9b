//! Learns which fields of a status the cluster's CRDs lack. A status with them would never equal the stored one, and be
//! written again and again.

use tracing::warn;

use api::{Ingestor, IngestorStatus};

/// Each flag stands for the fields that one release has added.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each came with another release"
)]
pub(super) struct PrunedFields {
    waiting_and_refused: bool,
    truncated: bool,
    dead_letters: bool,
    journals: bool,
    handshakes: bool,
    dropped_repeats: bool,
    destination_generations: bool,
    unhandled_events: bool,
    earlier_failures: bool,
}

fn names_unhandled_events(status: &IngestorStatus) -> bool {
    let mut entries = status.destinations.iter();
    status.unhandled_dead_letters.is_some()
        || entries.any(|it| it.breaking_event.is_some() || it.last_dead_letter_time.is_some())
}

fn remembers_earlier_failures(status: &IngestorStatus) -> bool {
    let (mut entries, mut refusals) = (status.destinations.iter(), status.refused_requests.iter());
    entries.any(|it| it.was_behind_since.is_some()) || refusals.any(|it| !it.counted.is_empty())
}

impl PrunedFields {
    /// Compares a status with what the API server has stored of it, and warns once of each loss.
    pub(super) fn learn(&mut self, written: &IngestorStatus, stored: &Ingestor) {
        let Some(stored) = &stored.status else {
            return;
        };
        let lost_waiting = !written.waiting.is_empty() && stored.waiting.is_empty();
        let lost_refusals =
            !written.refused_requests.is_empty() && stored.refused_requests.is_empty();
        let has_generations = |status: &IngestorStatus| {
            let mut entries = status.destinations.iter();
            entries.any(|it| it.observed_generation.is_some())
        };
        let losses = [
            (
                &mut self.earlier_failures,
                remembers_earlier_failures(written) && !remembers_earlier_failures(stored),
                "count refused requests through a restart, or date an outage through a suspension",
            ),
            (
                &mut self.unhandled_events,
                names_unhandled_events(written) && !names_unhandled_events(stored),
                "count unhandled dead letters, or name an event that breaks connections",
            ),
            (
                &mut self.destination_generations,
                has_generations(written) && !has_generations(stored),
                "say whether gateways have loaded a changed Destination",
            ),
            (
                &mut self.waiting_and_refused,
                lost_waiting || lost_refusals,
                "show refused requests and the events of missing gateways",
            ),
            (
                &mut self.truncated,
                written.truncated.is_some() && stored.truncated.is_none(),
                "count cut details",
            ),
            (
                &mut self.dead_letters,
                written.dead_lettered.is_some() && stored.dead_lettered.is_none(),
                "count discarded events and evicted dead letters",
            ),
            (
                &mut self.handshakes,
                written.handshakes.is_some() && stored.handshakes.is_none(),
                "count handshakes",
            ),
            (
                &mut self.dropped_repeats,
                written.dropped_repeats.is_some() && stored.dropped_repeats.is_none(),
                "count dropped repeats",
            ),
            (
                &mut self.journals,
                !written.journals.is_empty() && stored.journals.is_empty(),
                "keep the counts of gateways that are gone",
            ),
        ];
        for (is_known, is_lost, consequence) in losses {
            if is_lost && !std::mem::replace(is_known, true) {
                warn!(
                    "the cluster's CRDs are older than this release, so statuses can't {consequence}: apply the CRDs of this release (zen-fabric crd)"
                );
            }
        }
    }

    pub(super) fn remove_from(&self, status: &mut IngestorStatus, stored: Option<&IngestorStatus>) {
        if self.waiting_and_refused {
            status.waiting.clear();
            status.refused_requests.clear();
        }
        if self.earlier_failures {
            for entry in &mut status.destinations {
                entry.was_behind_since = None;
            }
            for entry in &mut status.refused_requests {
                entry.counted.clear();
            }
        }
        if self.destination_generations {
            for entry in &mut status.destinations {
                entry.observed_generation = None;
            }
        }
        if self.unhandled_events {
            status.unhandled_dead_letters = None;
            for entry in &mut status.destinations {
                (entry.breaking_event, entry.last_dead_letter_time) = (None, None);
            }
        }
        if self.dropped_repeats {
            status.dropped_repeats = None;
        }
        if self.handshakes {
            status.handshakes = None;
        }
        // If the stored status has entries, the CRDs were upgraded and another core has written them.
        if self.journals && stored.is_none_or(|stored| stored.journals.is_empty()) {
            (status.journals, status.lost) = (Vec::new(), None);
            for entry in &mut status.destinations {
                entry.lost = 0;
            }
        }
        if self.truncated {
            status.truncated = None;
        }
        if self.dead_letters {
            (status.dead_lettered, status.evicted_dead_letters) = (None, None);
            for entry in &mut status.destinations {
                (entry.dropped, entry.discarded_dead_letters) = (0, 0);
            }
        }
    }
}
