//! Reads which events a user means, from a command's flags or from the console's JSON.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    history::time::{Time, parse_time},
    note::{Field, Note},
};
use admin::{
    history::{Outcome, Selection},
    search_terms::{TypeFilter, parse_event_id, trimmed},
};
use base::time::{Clock as _, SystemClock};
use command::{Failure, Streams, connection::split_kind};

/// Time by which this machine's clock may be behind the one that a user has read a time from.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(5);

/// Chooses events. An event must meet all conditions.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// Any ids of events. Empty: any event.
    pub ids: Vec<String>,
    /// `NAME`, or on a command line also `NAMESPACE/NAME`. So is `destination`.
    pub ingestor: Option<String>,
    pub destination: Option<String>,
    pub event_type: Option<TypeFilter>,
    /// Has only the times, the expression and the text. The times are fixed, so that each gateway gets the same.
    pub selection: Selection,
    /// Empty: any.
    pub outcomes: Vec<Outcome>,
    /// How the input was understood, as far as the user hasn't been told.
    pub notes: Vec<Note>,
}

/// A filter as the console's form has it. Each text is read like the flag of that name, and an empty one is unset.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FilterJson {
    pub id: String,
    pub ingestor: String,
    pub destination: String,
    #[serde(rename = "type")]
    pub event_type: String,
    pub since: String,
    pub until: String,
    #[serde(rename = "where")]
    pub condition: String,
    pub contains: String,
    pub outcomes: Vec<Outcome>,
}

/// Flags that narrow a search, or tell events with the same id apart.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct ObjectFlags {
    /// Only events of this Ingestor
    #[arg(long, value_name = "NAME", value_parser = |text: &str| parse_name("ingestor", text))]
    pub(super) ingestor: Option<String>,
    /// Only deliveries to this Destination, or to `observations`
    #[arg(long, value_name = "NAME", value_parser = |text: &str| parse_name("destination", text))]
    pub(super) destination: Option<String>,
    /// Only events of these types, such as `invoice.paid`, `invoice.*` or `push,release`
    #[arg(long = "type", value_name = "TYPE", value_parser = TypeFilter::parse)]
    pub(super) event_type: Option<TypeFilter>,
}

/// Flags that choose events by their time and content.
#[derive(clap::Args, Debug)]
pub(crate) struct EventFlags {
    /// Only events accepted at or after this time: 2h or 1w ago, `today`, `14:00`, `yesterday 14:00`, or `2026-03-01 14:00`, which is UTC without an offset
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    pub(crate) since: Option<Time>,
    /// Only events accepted before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    until: Option<Time>,
    /// Only events for which this CEL over `body`, `headers` and `query` is true
    #[arg(long = "where", value_name = "CEL")]
    pub(crate) condition: Option<String>,
    /// Only events with this text in their body, query, event id, request id or webhook-id, or as a header's whole value
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    contains: Option<String>,
}

// === impl Filter ===

impl Filter {
    /// Reads the console's form. Every failure is one of usage, and names the field.
    pub fn from_json(json: &FilterJson, now: Timestamp) -> Result<Self, Failure> {
        let own_name = |kind, text: &str| match parse_name(kind, text)? {
            name if name.contains('/') => Err("give only the name".to_owned()),
            name => Ok(name),
        };
        let objects = ObjectFlags {
            ingestor: read("Ingestor", &json.ingestor, |it| own_name("ingestor", it))?,
            destination: read("Destination", &json.destination, |it| {
                own_name("destination", it)
            })?,
            event_type: read(Field::Type.label(), &json.event_type, TypeFilter::parse)?,
        };
        let text = |text: &String| Some(text.clone()).filter(|it| !trimmed(it).is_empty());
        let events = EventFlags {
            since: read(Field::Since.label(), &json.since, parse_time)?,
            until: read(Field::Until.label(), &json.until, parse_time)?,
            condition: text(&json.condition),
            contains: text(&json.contains),
        };
        let mut filter = Self::of_objects(&objects);
        filter.selection = events.read(now, Field::label, &mut filter.notes)?;
        filter.ids.extend(read("Id", &json.id, parse_event_id)?);
        filter.outcomes.clone_from(&json.outcomes);
        if !filter.ids.is_empty() && filter.selection != Selection::default() {
            return Err(Failure::usage(
                "an id names one event, so it takes no time, text or expression: clear those, or the id",
            ));
        }
        Ok(filter)
    }

    /// Reads the flags, and prints how they were understood.
    pub(super) fn from_flags(
        objects: &ObjectFlags,
        events: &EventFlags,
        streams: &mut Streams<'_>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            selection: events.selection(streams)?,
            ..Self::of_objects(objects)
        })
    }

    pub(super) fn of_objects(objects: &ObjectFlags) -> Self {
        Self {
            ingestor: objects.ingestor.clone(),
            destination: objects.destination.clone(),
            event_type: objects.event_type.clone(),
            ..Self::default()
        }
    }

    /// Returns the Ingestor and the Destination, as far as they are named.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.ingestor.iter().chain(&self.destination)
    }
}

/// Parses a field of the form, unless it is empty.
fn read<T, E: std::fmt::Display>(
    label: &str,
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, Failure> {
    let text = Some(text).filter(|it| !trimmed(it).is_empty());
    let value = text.map(parse).transpose();
    value.map_err(|why| Failure::usage(format!("{label}: {why}")))
}

// === impl ObjectFlags ===

impl ObjectFlags {
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.ingestor.iter().chain(&self.destination)
    }
}

/// Returns `NAME` or `NAMESPACE/NAME` of an object, which may have been written with its kind.
pub(super) fn parse_name(kind: &str, text: &str) -> Result<String, String> {
    match split_kind(text) {
        (Some(other), _) if other != kind => Err(format!(
            "it names the kind {other}: write {kind}/NAME, or only the name"
        )),
        (_, "") => Err("a name is required".to_owned()),
        (_, name) => Ok(name.to_owned()),
    }
}

// === impl EventFlags ===

impl EventFlags {
    /// Returns the selection as of now, and prints how the flags were understood.
    pub(crate) fn selection(&self, streams: &mut Streams<'_>) -> Result<Selection, Failure> {
        let now = Timestamp::from_millisecond(SystemClock.now().0)?;
        let mut notes = Vec::new();
        let selection = self.read(now, Field::flag, &mut notes);
        Note::print_all(&notes, streams)?;
        selection
    }

    /// `name_of` says what an error calls a field.
    fn read(
        &self,
        now: Timestamp,
        name_of: fn(Field) -> &'static str,
        notes: &mut Vec<Note>,
    ) -> Result<Selection, Failure> {
        for (field, time) in [(Field::Since, self.since), (Field::Until, self.until)] {
            if let Some(time) = time.filter(|time| time.assumes_utc()) {
                let at = time.at(now);
                notes.push(Note::About(
                    field,
                    format!(
                        "is taken as UTC, {at}. For another zone, write a time with an offset such as +01:00"
                    ),
                ));
            }
        }
        let [since, until] = [self.since, self.until].map(|time| time.map(|time| time.at(now)));
        let [since_name, until_name] = [Field::Since, Field::Until].map(name_of);
        if let Some(since) = since.filter(|since| *since > now + CLOCK_TOLERANCE) {
            return Err(Failure::usage(format!(
                "{since_name} is {since}, which is in the future: it is {now:.0} now"
            )));
        }
        if let Some((since, until)) = since.zip(until).filter(|(since, until)| since >= until) {
            return Err(Failure::usage(format!(
                "{since_name} is {since}, which isn't before {until_name}, {until}"
            )));
        }
        let contains = self.contains.as_deref().map(trimmed);
        if contains != self.contains.as_deref() {
            let text = "is taken without the white space and invisible marks at its ends";
            notes.push(Note::About(Field::Contains, text.to_owned()));
        }
        Ok(Selection {
            since,
            until,
            condition: self.condition.clone(),
            contains: contains.map(str::to_owned),
            ..Selection::default()
        })
    }
}
