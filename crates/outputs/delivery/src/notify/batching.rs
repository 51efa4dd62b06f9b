//! Says how each kind of receiver gets Observations: how many in one message, and how often.

use std::time::Duration;

use api::{DestinationSpec, duration, receiver::ReceiverSpec};

/// Shortest time between two requests to Teams. Its connector posts 25 cards in 300 s, and confirms the others too.
const TEAMS_GAP: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batching {
    /// For chats: at most one message in this period, which summarizes all Observations since the last message.
    Summary(Duration),
    /// Each Observation in full, up to this many in a message.
    MaxItems(usize),
}

impl Batching {
    /// Returns how a Destination groups Observations, by its kind of receiver.
    #[must_use]
    pub fn for_spec(spec: &DestinationSpec) -> Self {
        match spec.receiver() {
            Some(ReceiverSpec::Slack(_) | ReceiverSpec::Teams(_)) => {
                Self::Summary(every(spec).max(min_gap(spec)))
            }
            Some(ReceiverSpec::Webhook(webhook)) => {
                let batch = webhook.batch.and_then(|batch| batch.try_into().ok());
                Self::MaxItems(batch.unwrap_or(1))
            }
            Some(ReceiverSpec::PagerDuty(_) | ReceiverSpec::Forward(_)) | None => Self::MaxItems(1),
        }
    }
}

fn every(spec: &DestinationSpec) -> Duration {
    duration::parse(&spec.every).unwrap_or(Duration::from_secs(10))
}

/// Returns the time that the receiver needs between two requests, whatever it has answered.
pub(super) const fn min_gap(spec: &DestinationSpec) -> Duration {
    if spec.teams.is_some() {
        TEAMS_GAP
    } else {
        Duration::ZERO
    }
}

/// Returns a sentence for people if the receiver gets fewer messages than `every` allows.
#[must_use]
pub fn slower_pace(spec: &DestinationSpec) -> Option<String> {
    let gap = min_gap(spec);
    (every(spec) < gap).then(|| {
        format!(
            "Teams gets at most one message in {}s, since a workflow posts no more",
            gap.as_secs()
        )
    })
}
