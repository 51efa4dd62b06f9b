//! Defines the cursors of a Destination, and their file `fan-out.json` beside the journal's segments.
//!
//! Without that file, everyone starts at the oldest waiting event. So an old or lost file only repeats events.

use std::{collections::BTreeMap, io};

use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::Name;
use base::{LogId, Millis};
use journal::fan_out::{Cursors, FanOutLog};

const FORMAT: u32 = 1;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) offered: Cursors,
    /// All subscribers, so that one is awaited which is deleted while the gateway is down.
    pub(crate) teams: BTreeMap<Name, TeamProgress>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct TeamProgress {
    /// `None`: it hasn't been admitted yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace_uid: Option<String>,
    /// `None`: it isn't behind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cursors: Option<Cursors>,
    /// Since when it is deleted or disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) away_since: Option<Millis>,
}

impl Progress {
    pub(crate) fn has_team_behind(&self) -> bool {
        self.teams.values().any(|team| team.cursors.is_some())
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct CursorFile {
    format: u32,
    log: LogId,
    destinations: BTreeMap<Name, Progress>,
}

impl CursorFile {
    pub(crate) fn encode(
        log: LogId,
        destinations: BTreeMap<Name, Progress>,
    ) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&Self {
            format: FORMAT,
            log,
            destinations,
        })
    }

    pub(crate) async fn load(log: &dyn FanOutLog, id: LogId) -> BTreeMap<Name, Progress> {
        Self::read(log, id).await.unwrap_or_else(|error| {
            warn!(%error, "the journal's fan-out.json can't be used, so subscribers may get waiting events twice");
            BTreeMap::new()
        })
    }

    async fn read(log: &dyn FanOutLog, id: LogId) -> io::Result<BTreeMap<Name, Progress>> {
        let end = log.next_position();
        let Some(json) = log.load_cursors().await? else {
            return Ok(BTreeMap::new());
        };
        let file: Self = serde_json::from_slice(&json)?;
        if file.format != FORMAT {
            return Err(io::Error::other("a later release has written it"));
        }
        // Such a cursor would pass over new events.
        let mut cursors = file
            .destinations
            .values()
            .flat_map(|it| it.offered.values());
        if file.log != id || cursors.any(|cursor| *cursor >= end) {
            return Err(io::Error::other(
                "it is newer than the journal, or another journal's",
            ));
        }
        Ok(file.destinations)
    }
}
