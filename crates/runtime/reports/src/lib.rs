//! What gateways and cores tell each other, beside the events themselves. None of it is stored.
//!
//! ```text
//!  gateway ──facts and counts of each Ingestor──▶ core: adds them up (`totals`), and writes the status
//!          ◀──Observations to send (`outgoing`), shares of rate limits and bounds of order (`pace`)──
//! ```
//!
//! A core reaches a gateway through a [`Source`]: [`Local`] in its own process, or the client of the crate `remote`.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod facts;
mod local;
pub mod outgoing;
pub mod pace;
mod source;
#[cfg(feature = "testing")]
pub mod testing;
pub mod totals;

pub use local::Local;
pub use source::{Deliveries, IngestorStates, News, NewsCursor, Queues, Source};
