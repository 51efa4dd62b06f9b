//! The commands for a namespace's events: `get events`, `describe`, `retry`, `resend`, `cancel`, `erase`,
//! `suspend` and `resume` (ADR 0050).
//!
//! ```text
//!  connect ─▶ find: histories, waiting events, dead letters ─┬─▶ get, describe
//!             lookup: the same for one id                    └─▶ plan ─▶ question ─▶ change
//! ```

pub mod change;
pub mod describe;
pub mod erase;
mod find;
pub mod get;
mod histories;
mod ingestors;
mod journals;
mod last_refusal;
mod lookup;
mod merged;
mod newest_first;
mod plan;
mod print;
pub mod suspend;

use admin::search_terms::TypeFilter;
use command::connection::split_kind;

/// Flags that narrow a search, or tell events with the same id apart.
#[derive(clap::Args, Clone, Debug)]
struct ObjectFlags {
    /// Only events of this Ingestor
    #[arg(long, value_name = "NAME", value_parser = |text: &str| parse_name("ingestor", text))]
    ingestor: Option<String>,
    /// Only deliveries to this Destination, or to `observations`
    #[arg(long, value_name = "NAME", value_parser = |text: &str| parse_name("destination", text))]
    destination: Option<String>,
    /// Only events of these types, such as `invoice.paid`, `invoice.*` or `push,release`
    #[arg(long = "type", value_name = "TYPE", value_parser = TypeFilter::parse)]
    event_type: Option<TypeFilter>,
}

impl ObjectFlags {
    fn names(&self) -> impl Iterator<Item = &String> {
        self.ingestor.iter().chain(&self.destination)
    }
}

/// Returns `NAME` or `NAMESPACE/NAME` of an object, which may have been written with its kind.
fn parse_name(kind: &str, text: &str) -> Result<String, String> {
    match split_kind(text) {
        (Some(other), _) if other != kind => Err(format!(
            "it names the kind {other}: write {kind}/NAME, or only the name"
        )),
        (_, "") => Err("a name is required".to_owned()),
        (_, name) => Ok(name.to_owned()),
    }
}

/// Returns the name in `namespace/name` or `name`.
fn name_of(object: &str) -> &str {
    object.split_once('/').map_or(object, |(_, name)| name)
}
