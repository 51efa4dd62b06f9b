//! Finds the journals that the statuses miss, and says from when `abandon` gives each up. `check` asks the same.

use std::time::Duration;

use jiff::Timestamp;
use kube::{Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::fleet::{list_destinations, list_ingestors};
use api::{Destination, Ingestor};
use base::time::SystemClock;
use ops::kube::{date, failure::Failure};
use resources::deadlines::ABANDON_AFTER;

/// The objects whose statuses name journals.
#[derive(Debug, Default)]
pub(crate) struct Statuses {
    /// Those with events that wait in gateways.
    pub(crate) ingestors: Vec<Ingestor>,
    /// Those with ordered events.
    pub(crate) destinations: Vec<Destination>,
}

/// A silent journal, as one status has it.
#[derive(Clone, Debug)]
pub(crate) struct Absence {
    pub(crate) gateway: String,
    pub(crate) log: Option<String>,
    pub(crate) since: Timestamp,
    pub(crate) is_replaced: bool,
    /// `None`: an Ingestor's status doesn't say whether it is in a store.
    pub(crate) is_stored: Option<bool>,
    pub(crate) consequence: Consequence,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Consequence {
    /// This number of an Ingestor's events wait in it.
    HasEvents(i64),
    /// The ordered events of the Destination `namespace/name` wait for it.
    HoldsUpOrder(String),
}

impl Absence {
    /// Returns when the journal has been silent for `time`. One that is replaced won't answer, so that is at once.
    pub(crate) fn silent_for(&self, time: Duration) -> Timestamp {
        if self.is_replaced {
            return Timestamp::MIN;
        }
        self.since.saturating_add(time).unwrap_or(Timestamp::MAX)
    }

    pub(crate) fn abandonable_from(&self) -> Timestamp {
        self.silent_for(ABANDON_AFTER)
    }
}

impl Statuses {
    pub(crate) async fn read(client: &Client) -> Result<Self, Failure> {
        let ingestors =
            list_ingestors(client, |it| parse_if_listing(it, "/status/waiting")).await?;
        let listed =
            list_destinations(client, |it| parse_if_listing(it, "/status/awaitedJournals"));
        let destinations = match listed.await {
            // Cores also take the word of an Ingestor's status.
            Err(failure) if failure.cause.code() == Some(403) => Vec::new(),
            listed => listed?,
        };
        Ok(Self {
            ingestors,
            destinations,
        })
    }

    pub(crate) fn without_drills(mut self) -> Self {
        self.ingestors
            .retain(|it| !api::drill::has_drill_label(it.labels()));
        self.destinations
            .retain(|it| !api::drill::has_drill_label(it.labels()));
        self
    }

    pub(crate) fn absences(&self) -> Vec<Absence> {
        let statuses = self.ingestors.iter().flat_map(|it| &it.status);
        let with_events = statuses.flat_map(|status| {
            status.waiting.iter().filter_map(|waiting| {
                let mut journals = status.journals.iter();
                Some(Absence {
                    gateway: waiting.gateway.clone(),
                    log: Some(waiting.log.clone()),
                    since: waiting.missing_since.as_ref()?.parse().ok()?,
                    is_replaced: journals.any(|it| it.log == waiting.log && it.replaced),
                    is_stored: None,
                    consequence: Consequence::HasEvents(waiting.events),
                })
            })
        });
        with_events
            .chain(self.destinations.iter().flat_map(awaited_by))
            .collect()
    }
}

/// Returns the silent journals for which a Destination's ordered events wait.
pub(crate) fn awaited_by(destination: &Destination) -> impl Iterator<Item = Absence> {
    let journals = destination
        .status
        .iter()
        .flat_map(|it| &it.awaited_journals);
    journals
        .filter(|it| it.holds_events_up())
        .filter_map(|journal| {
            Some(Absence {
                gateway: journal.gateway.clone(),
                log: journal.log.clone(),
                since: journal.silent_since.as_ref()?.parse().ok()?,
                is_replaced: journal.replaced,
                is_stored: Some(journal.stored),
                consequence: Consequence::HoldsUpOrder(full_name(destination)),
            })
        })
}

/// Returns the API server's time, which the fleet uses, and from which this machine's may differ.
pub(crate) async fn server_time(client: &Client) -> Option<Timestamp> {
    let reading = date::ask(client, &SystemClock).await?;
    Timestamp::from_millisecond(reading.server.0).ok()
}

pub(crate) fn full_name(object: &impl Resource) -> String {
    let namespace = object.namespace().unwrap_or_default();
    format!("{namespace}/{}", object.name_any())
}

/// Skips an object that can't be parsed: it is from another release, whose statuses name no gateway.
fn parse_if_listing<K: DeserializeOwned>(object: &Value, list: &str) -> Option<K> {
    object.pointer(list)?.as_array()?.first()?;
    serde_json::from_value(object.clone()).ok()
}
