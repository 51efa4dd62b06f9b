//! Defines the header `zen-owed`, by which a publisher's event names the teams that lack it (ADR 0059).
//!
//! ```text
//!  zen-owed: shop/github:9f2c41d07be3:c,search/github:51aa07c3e2d8:uf
//! ```
//!
//! Each name has a hash of its Namespace's UID, a letter for its [`Certainty`], and one for its [`Cause`] if it is given
//! up. This is format 1. Another format needs another header.

use std::{fmt, str::FromStr, sync::Arc};

use serde::{Deserialize, Serialize};

use super::header;
use crate::names;
use base::Event;

pub const OWED_HEADER: &str = "zen-owed";

/// Has the time of a resend that keeps the `webhook-id`, so that subscribers don't drop it as a repeat (ADR 0059).
pub const HANDOVER_HEADER: &str = "zen-handover";

/// Stands in statuses where other Destinations have their receiver's host. No host has such a name.
pub const RECEIVER_NAME: &str = "subscribers";

/// A team that lacks an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Debt {
    /// `namespace/name` of the subscriber.
    pub team: Arc<str>,
    /// `None`: any Namespace of that name is meant which is older than the event.
    pub namespace: Option<NamespaceHash>,
    pub certainty: Certainty,
    pub given_up: Option<Cause>,
}

/// 48 bits of the hash of a UID, which no team can choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NamespaceHash(u64);

/// How sure it is that the event is meant for the team.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// The owner's `when` was true.
    Chosen,
    /// `when` hasn't answered.
    Unsure,
    /// Nobody knew whether the team was admitted at all.
    Applicant,
    /// Release 0.4.0 has passed the event on, so the team lacks it only if `when` fails.
    Offered,
}

/// Why a team is no longer awaited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Away,
    WhenFailed,
    WhenDenies,
    /// It is final.
    NamespaceGone,
}

/// The state of an event for one team. Of two at the same time, the later one in this list counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TeamState {
    Unsure,
    Owed,
    Away,
    WhenFailed,
    WhenDenies,
    NamespaceGone,
    Dropped,
    NotMeant,
    Stored,
    #[serde(other)]
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the names of the teams that lack the event can't be read")]
pub struct UnreadableNames;

const CERTAINTIES: [(char, Certainty); 4] = [
    ('c', Certainty::Chosen),
    ('u', Certainty::Unsure),
    ('a', Certainty::Applicant),
    ('o', Certainty::Offered),
];
const CAUSES: [(char, Cause); 4] = [
    ('a', Cause::Away),
    ('f', Cause::WhenFailed),
    ('d', Cause::WhenDenies),
    ('g', Cause::NamespaceGone),
];

impl NamespaceHash {
    #[must_use]
    pub fn of(uid: &str) -> Self {
        let digest = names::digest(&[uid.as_bytes()]);
        Self(u64::from_be_bytes(digest.first_chunk().copied().unwrap_or_default()) >> 16)
    }
}

impl Debt {
    #[must_use]
    pub const fn unsure(team: Arc<str>) -> Self {
        Self {
            team,
            namespace: None,
            certainty: Certainty::Unsure,
            given_up: None,
        }
    }

    #[must_use]
    pub fn namespace_name(&self) -> &str {
        self.team.split_once('/').unwrap_or_default().0
    }

    /// Returns whether the name just goes if its team isn't admitted, since nothing was promised to it.
    #[must_use]
    pub const fn is_tentative(&self) -> bool {
        matches!(self.certainty, Certainty::Applicant | Certainty::Offered)
    }

    #[must_use]
    pub const fn state(&self) -> TeamState {
        match (self.given_up, self.certainty) {
            (Some(Cause::Away), _) => TeamState::Away,
            (Some(Cause::WhenFailed), _) => TeamState::WhenFailed,
            (Some(Cause::WhenDenies), _) => TeamState::WhenDenies,
            (Some(Cause::NamespaceGone), _) => TeamState::NamespaceGone,
            (None, Certainty::Chosen) => TeamState::Owed,
            (None, _) => TeamState::Unsure,
        }
    }
}

impl TeamState {
    /// Returns a heading for the teams in this state.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Unsure => "Owed, if subscribers.when allows it",
            Self::Owed => "Still owed",
            Self::Away => "Given up (deleted, disabled or not admitted)",
            Self::WhenFailed => "Given up (subscribers.when failed)",
            Self::WhenDenies => "Given up (subscribers.when no longer allows it)",
            Self::NamespaceGone => "Given up (the namespace was deleted)",
            Self::Dropped => "Dropped (no room for a dead letter)",
            Self::NotMeant => "Not meant",
            Self::Stored => "Got it",
            Self::Unknown => "Unknown",
        }
    }

    #[must_use]
    pub const fn is_lacking(self) -> bool {
        !matches!(self, Self::NotMeant | Self::Stored)
    }
}

impl fmt::Display for Debt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.namespace {
            Some(NamespaceHash(hash)) => write!(f, "{}:{hash:x}:", self.team)?,
            None => write!(f, "{}::", self.team)?,
        }
        let certainty = CERTAINTIES.iter().filter(|it| it.1 == self.certainty);
        let cause = CAUSES.iter().filter(|it| Some(it.1) == self.given_up);
        let mut letters = certainty.map(|it| it.0).chain(cause.map(|it| it.0));
        letters.try_for_each(|letter| write!(f, "{letter}"))
    }
}

fn by_letter<T: Copy>(table: &[(char, T)], letter: char) -> Result<T, UnreadableNames> {
    let found = table.iter().find(|it| it.0 == letter);
    found.map(|it| it.1).ok_or(UnreadableNames)
}

impl FromStr for Debt {
    type Err = UnreadableNames;

    fn from_str(text: &str) -> Result<Self, UnreadableNames> {
        let (team, rest) = text.split_once(':').ok_or(UnreadableNames)?;
        let (hash, letters) = rest.split_once(':').ok_or(UnreadableNames)?;
        if letters.len() > 2 || !team.contains('/') {
            return Err(UnreadableNames);
        }
        let hash = (!hash.is_empty()).then(|| u64::from_str_radix(hash, 16).map(NamespaceHash));
        let mut letters = letters.chars();
        Ok(Self {
            team: team.into(),
            namespace: hash.transpose().map_err(|_not_hex| UnreadableNames)?,
            certainty: by_letter(&CERTAINTIES, letters.next().ok_or(UnreadableNames)?)?,
            given_up: letters
                .next()
                .map(|it| by_letter(&CAUSES, it))
                .transpose()?,
        })
    }
}

/// `None`: the event hasn't been judged.
pub fn debts_of(copy: &Event) -> Option<Result<Vec<Debt>, UnreadableNames>> {
    header(copy, OWED_HEADER).map(|names| names.split(',').map(str::parse).collect())
}

/// Returns the event with these names instead of its own. Without any, it has no such header.
pub fn with_debts(copy: &Event, debts: &[Debt]) -> Event {
    let names = debts
        .iter()
        .map(Debt::to_string)
        .collect::<Vec<_>>()
        .join(",");
    let own = (!debts.is_empty()).then_some((OWED_HEADER, &*names));
    let others = copy
        .headers
        .pairs()
        .filter(|(name, _)| *name != OWED_HEADER);
    copy.with_headers(others.chain(own).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_their_stored_form() {
        for (text, state) in [
            ("shop/github:9f2c41d07be3:c", TeamState::Owed),
            ("shop/a.b::u", TeamState::Unsure),
            ("a/b::a", TeamState::Unsure),
            ("a/b:1:o", TeamState::Unsure),
            ("a/b:1:ca", TeamState::Away),
            ("a/b:1:uf", TeamState::WhenFailed),
            ("a/b:1:cd", TeamState::WhenDenies),
            ("a/b:1:cg", TeamState::NamespaceGone),
        ] {
            let debt: Debt = text.parse().unwrap();
            assert_eq!((&*debt.to_string(), debt.state()), (text, state));
        }
        for text in [
            "", "a/b", "a::c", "a/b::", "a/b:x:c", "a/b::z", "a/b::cz", "a/b::caa",
        ] {
            assert_eq!(text.parse::<Debt>(), Err(UnreadableNames), "{text}");
        }
    }
}
