//! The commands for a namespace's events: `get events`, `describe`, `retry`, `resend`, `cancel`, `erase`,
//! `suspend` and `resume` (ADR 0050).
//!
//! ```text
//!  filter ─▶ find: histories, waiting events, dead letters ─┬─▶ list ─▶ get, and in pages the console
//!            lookup: the same for one id                    └─▶ plan ─▶ question ─▶ change
//! ```

pub mod change;
pub mod describe;
pub mod erase;
pub mod filter;
pub mod find;
pub mod get;
mod histories;
mod ingestors;
mod journals;
mod last_refusal;
mod list;
pub mod lookup;
mod merged;
mod newest;
mod newest_first;
pub mod paging;
mod plan;
mod print;
pub mod samples;
pub mod state;
pub mod suspend;

pub(crate) use self::filter::EventFlags;
use self::filter::{ObjectFlags, parse_name};
pub use crate::note::{Field, Note};

/// Returns the name in `namespace/name` or `name`.
fn name_of(object: &str) -> &str {
    object.split_once('/').map_or(object, |(_, name)| name)
}
