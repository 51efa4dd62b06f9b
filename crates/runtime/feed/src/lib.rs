//! Follows the objects of one kind: decides the next API request, what goes to the journal, and where a core resumes.
//!
//! ```text
//!            ask ──▶ look, page, watch ──▶ API server ──▶ objects
//!  Feed ─────┤                                              │
//!            └ batch ◀─────────────── gathered ◀────────────┘
//!                └──▶ journal ──stored──▶ the position from which another core goes on
//! ```
//!
//! Nothing here does I/O or reads a clock. `object` parses the API server's answers, `position` is how far a source is,
//! and `feed` decides. `tails` does the same for log lines, whose Pods come from a `Feed`.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

use std::time::Duration;

use base::backoff::doubled;

mod ask;
mod feed;
pub mod object;
mod pod;
mod position;
mod sweep;
pub mod tails;

pub use ask::{ApiRequest, Failure, FeedState, KindDiscovery, SourceError};
pub use feed::{Feed, MAX_BATCH_BYTES, MAX_BATCH_OBJECTS, MAX_PAGE_BYTES, WATCH_TIMEOUT};
pub use object::{Manager, Object, Page, Unreadable, WatchEvent};
pub use position::{
    FeedSettings, Gap, GapCause, Initial, ListPosition, Now, Progress, Scope, WatchPosition,
};

/// Number of successive refusals of the journal from which the status reports them. One mostly ends by itself.
const REPORT_AFTER_REFUSALS: u32 = 2;

/// Returns the exponential backoff after `failures` in a row. `jitter` (0 to 1) spreads retries: it cuts up to 25 %.
fn backoff(failures: u32, (min, max): (Duration, Duration), jitter: f64) -> Duration {
    doubled(min, failures.saturating_sub(1), max).mul_f64(0.75 + 0.25 * jitter)
}

/// A `resourceVersion`, by which Kubernetes numbers all changes of a kind.
pub type Version = u64;
