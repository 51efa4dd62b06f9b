//! Stores the event counts and states of a gateway's Ingestors, as the gateway sent them to a core.

use std::collections::HashMap;

use crate::{
    codec::{self, Malformed},
    pb,
};
use base::IngestorUid;
use journal::{Tally, changes::Changes};
use reports::facts::IngestorState;

/// Maximum number of Ingestors of one gateway that a core accepts: ten times what the product is built for.
const MAX_INGESTORS: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct StateTable {
    pub(super) tallies: HashMap<IngestorUid, Tally>,
    pub(super) facts: HashMap<IngestorUid, IngestorState>,
    /// Ingestors whose event counts or state have changed. Readers look only at these, and not at all Ingestors.
    pub(super) changes: Changes<IngestorUid>,
}

impl StateTable {
    /// Applies a gateway's message with Ingestors' event counts (`tally`) and states (`facts`). Its `without_…` lists
    /// name the Ingestors whose counts or state are gone. Returns true if the message is the last one of an update.
    pub(super) fn apply(&mut self, update: pb::Standing) -> Result<bool, Malformed> {
        for ingestor in update.ingestors {
            let uid = codec::parse_ingestor_uid(ingestor.uid)?;
            self.changes.note(&uid);
            if let Some(tally) = &ingestor.tally {
                self.tallies.insert(uid.clone(), codec::tally(tally));
            }
            if let Some(facts) = ingestor.facts {
                self.facts.insert(uid, codec::facts(facts)?);
            }
        }
        for uid in update.without_tally {
            let uid = codec::parse_ingestor_uid(uid)?;
            self.changes.note(&uid);
            self.tallies.remove(&uid);
        }
        for uid in update.without_facts {
            let uid = codec::parse_ingestor_uid(uid)?;
            self.changes.note(&uid);
            self.facts.remove(&uid);
        }
        if self.tallies.len() > MAX_INGESTORS || self.facts.len() > MAX_INGESTORS {
            return Err(Malformed("more Ingestors than any gateway has"));
        }
        Ok(update.complete)
    }

    /// Replaces the event counts and states of all Ingestors after a reconnect. Readers must then read all again.
    pub(super) fn replace(&mut self, table: Self) {
        (self.tallies, self.facts) = (table.tallies, table.facts);
        self.changes.note_all();
    }

    /// Returns whether a message from the gateway changes the state of an Ingestor.
    pub(super) fn changes_states(update: &pb::Standing) -> bool {
        let has_facts = |ingestor: &pb::Ingestor| ingestor.facts.is_some();
        !update.without_facts.is_empty() || update.ingestors.iter().any(has_facts)
    }
}
