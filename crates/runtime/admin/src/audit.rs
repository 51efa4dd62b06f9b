//! Logs who has read, sent again or given up which events.
//!
//! A line names events by their refs. A sender's id or a filter can be personal data, which can't be erased from a log.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};
use tracing::info;

use crate::{
    history::KeptRequest,
    wire::{Page, Whose},
};
use ops::telemetry::AUDIT_TARGET;

const MAX_REFS_PER_LINE: usize = 256;

/// Returns the first 16 hex digits of the SHA-256 of an event's id.
#[must_use]
pub fn ref_of(event_id: &str) -> String {
    base::text::hex_of_first(8, &Sha256::digest(event_id))
}

/// The refs of some events, by the `namespace/name` of their Ingestors.
#[derive(Debug, Default)]
pub struct Refs(BTreeMap<String, Vec<String>>);

impl Refs {
    pub fn of_requests<'a>(events: impl IntoIterator<Item = &'a KeptRequest>) -> Self {
        events
            .into_iter()
            .map(|it| (&it.ingestor, &it.event_id))
            .collect()
    }

    #[must_use]
    pub fn of_letters(page: &Page) -> Self {
        let name = |whose: &Whose| whose.name.as_ref().unwrap_or(&whose.uid).clone();
        page.items
            .iter()
            .map(|it| (name(&it.ingestor), &it.event_id))
            .collect()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Takes pairs of an Ingestor's `namespace/name` and an event's id.
impl<I: Into<String>, E: AsRef<str>> FromIterator<(I, E)> for Refs {
    fn from_iter<T: IntoIterator<Item = (I, E)>>(events: T) -> Self {
        let mut refs = BTreeMap::<_, Vec<_>>::new();
        for (ingestor, event_id) in events {
            let of_ingestor = refs.entry(ingestor.into()).or_default();
            of_ingestor.push(ref_of(event_id.as_ref()));
        }
        Self(refs)
    }
}

/// One request of a user.
#[derive(Clone, Copy, Debug)]
pub struct Access<'a> {
    pub user: &'a str,
    pub route: &'a str,
    /// `None` before a change, whose outcome isn't known yet.
    pub status: Option<u16>,
    /// True if the user has got bodies and headers, and not only a list.
    pub payloads: bool,
    /// The Destination that gets the events.
    pub to: Option<&'a str>,
}

impl<'a> Access<'a> {
    #[must_use]
    pub const fn before_change(user: &'a str, route: &'a str) -> Self {
        Self {
            user,
            route,
            status: None,
            payloads: false,
            to: None,
        }
    }

    #[must_use]
    pub const fn answered(user: &'a str, route: &'a str, status: u16) -> Self {
        Self {
            user,
            route,
            status: Some(status),
            payloads: false,
            to: None,
        }
    }

    #[must_use]
    pub const fn with_payloads(self, payloads: bool) -> Self {
        Self { payloads, ..self }
    }

    #[must_use]
    pub const fn sending_to(self, destination: &'a str) -> Self {
        Self {
            to: Some(destination),
            ..self
        }
    }

    pub fn log(&self, refs: &Refs) {
        for (ingestor, refs) in &refs.0 {
            let (namespace, name) = ingestor.split_once('/').unwrap_or(("", ingestor));
            for refs in refs.chunks(MAX_REFS_PER_LINE) {
                self.write(namespace, Some(name), refs.len(), Some(&refs.join(",")));
            }
        }
    }

    /// Logs a request that was refused or found nothing, or the outcome of a change.
    pub fn log_count(&self, namespace: &str, ingestor: Option<&str>, events: usize) {
        self.write(namespace, ingestor, events, None);
    }

    fn write(&self, namespace: &str, ingestor: Option<&str>, events: usize, refs: Option<&str>) {
        let Self {
            user,
            route,
            status,
            payloads,
            to,
        } = *self;
        let payloads = payloads.then_some(true);
        info!(
            target: AUDIT_TARGET,
            user,
            namespace, ingestor, route, to, events, status, payloads, refs, "access to events"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ref_is_what_sha256sum_prints_first() {
        assert_eq!(ref_of("abc"), "ba7816bf8f01cfea");
    }
}
