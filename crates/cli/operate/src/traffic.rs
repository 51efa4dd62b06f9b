//! The answer of a journal's route `traffic`. Each list of counts has the oldest period first.

use jiff::Timestamp;
use serde::Deserialize;

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Traffic {
    /// The gateway's start. Earlier periods have no data.
    pub since: Timestamp,
    /// End of the last period, which is under way.
    pub until: Timestamp,
    pub ingestors: Vec<Requests>,
    pub destinations: Vec<Queue>,
    /// True if the gateway had no memory for some of the counts.
    pub incomplete: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Requests {
    pub name: String,
    pub accepted: Vec<u32>,
    pub refused: Vec<u32>,
}

/// The events of one Ingestor for one Destination, or for [`admin::history::OBSERVATIONS`], in one journal.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Queue {
    pub ingestor: String,
    pub name: String,
    pub waiting: u64,
    pub dead_letters: u64,
    /// Successful attempts.
    pub sent: Vec<u32>,
    pub failed: Vec<u32>,
}

impl Queue {
    /// Returns whether events wait, and most attempts have failed in the last period that had any.
    pub fn is_failing(&self) -> bool {
        let mut periods = self.sent.iter().zip(&self.failed);
        let last = periods.rfind(|(sent, failed)| **sent > 0 || **failed > 0);
        self.waiting > 0 && last.is_some_and(|(sent, failed)| failed > sent)
    }
}
