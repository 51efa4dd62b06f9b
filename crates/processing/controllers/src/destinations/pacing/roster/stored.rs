//! Puts a roster's entries into a Destination's status, and takes them out at the next owner.

use std::collections::BTreeSet;

use ::feed::Now;

use super::{Entry, Key, Roster, Silence, Source};
use crate::conditions::{parse_time, to_timestamp};
use api::destination::AwaitedJournal;
use base::{Millis, pace::LANES};

const LANES_PER_DIGIT: u16 = 4;

impl Entry {
    pub(in crate::destinations::pacing) fn to_status(
        &self,
        key: &Key,
        silent_since: Option<Millis>,
        given_up: bool,
    ) -> AwaitedJournal {
        AwaitedJournal {
            gateway: self.name.clone(),
            log: key.log().map(|it| it.to_string()),
            stored: self.is_stored,
            silent_since: silent_since.map(|it| to_timestamp(it).to_string()),
            held_lanes: self.held_lanes.as_ref().map(to_bitmap),
            replaced: self.is_replaced,
            given_up,
        }
    }
}

impl Roster {
    /// Takes what an earlier owner has written, except of the journals whose marks this core has itself.
    pub(in crate::destinations::pacing) fn load(&mut self, stored: &[AwaitedJournal], now: Now) {
        for entry in self
            .entries
            .values_mut()
            .filter(|it| it.source == Source::Status)
        {
            entry.source = Source::Named;
        }
        for journal in stored {
            let name = &journal.gateway;
            let key = match journal.log.as_deref().and_then(base::parse_journal_id) {
                Some(log) => Key::Journal(log),
                None if journal.stored => Key::Unserved(name.clone()),
                None => Key::Unheard(name.clone()),
            };
            let since = journal.silent_since.as_deref().and_then(parse_time);
            let silence = Silence::resume(since, now);
            let entry = self.entries.entry(key);
            let entry = entry.or_insert_with(|| Entry::new(name, silence, now.instant));
            if entry.source == Source::Marks {
                continue;
            }
            if silence.since < entry.silence.since && entry.presence != super::Presence::Served {
                entry.silence = silence;
            }
            (entry.source, entry.is_stored) = (Source::Status, journal.stored);
            entry.is_replaced |= journal.replaced;
            entry.held_lanes = journal.held_lanes.as_deref().and_then(parse_bitmap);
        }
    }
}

/// The first digit has lanes 0 to 3, with lane 0 as its lowest bit. Zeros at the end are left out.
fn to_bitmap(lanes: &BTreeSet<u16>) -> String {
    let digits = lanes.last().map_or(1, |last| last / LANES_PER_DIGIT + 1);
    let digit = |index: u16| {
        let bits =
            (0..LANES_PER_DIGIT).filter(|bit| lanes.contains(&(index * LANES_PER_DIGIT + bit)));
        char::from_digit(bits.map(|bit| 1_u32 << bit).sum(), 16)
    };
    (0..digits).filter_map(digit).collect()
}

/// `None`: it is malformed, so all lanes wait.
fn parse_bitmap(text: &str) -> Option<BTreeSet<u16>> {
    let mut lanes = BTreeSet::new();
    for (index, digit) in (0..LANES / LANES_PER_DIGIT).zip(text.chars()) {
        let value = digit.to_digit(16)?;
        let bits = (0..LANES_PER_DIGIT).filter(|bit| value & (1 << bit) != 0);
        lanes.extend(bits.map(|bit| index * LANES_PER_DIGIT + bit));
    }
    Some(lanes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_lanes_fit_into_the_status_and_come_back() {
        let all: BTreeSet<_> = (0..LANES).collect();
        assert_eq!(to_bitmap(&all).len(), 256);
        assert_eq!(to_bitmap(&[0, 7].into()), "18");
        for lanes in [[].into(), [0].into(), [3, 4, 1_023].into(), all] {
            assert_eq!(parse_bitmap(&to_bitmap(&lanes)), Some(lanes));
        }
        assert_eq!(parse_bitmap("1x"), None);
    }
}
