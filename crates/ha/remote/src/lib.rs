//! Gives cores access to a gateway's journal, a [`Source`], over the network. `proto/journal.proto` defines the calls.
//!
//! ```text
//!  core                                            gateway
//!  Remote ── Watch ───────────────────────────────▶ state_feed    tallies, facts: snapshot, changes
//!    └─ Link ── Follow: claim, fetch, commit … ──▶ session ──▶ Subscription of the log
//!                  ◀── ready, lost, records … ────    └─ MapView: who the map says holds a bucket
//! ```
//!
//! - `codec` converts between messages and the journal's types, and refuses what is malformed. It
//!   does no I/O.
//! - `server` serves a source. Everything that a core can make it hold is bounded, per session.
//!   `server::journals` serves the several journals of a gateway with a store, and lists them.
//! - `client` is a source that connects again by itself. It claims again under the same epochs, so
//!   callers notice a break only by calls that fail as unreachable.
//! - `resolve` follows the addresses of gateways, which appear and leave, and the journals that each lists.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod client;
pub mod codec;
pub mod contacts;
pub mod gateway_ring;
pub mod limit;
pub mod lookup;
pub mod metrics;
pub mod resolve;
pub mod server;
mod split;
pub mod view;

use proto::journal as pb;

#[cfg(doc)]
use reports::Source;

/// Maximum size of a message from a core to a gateway, in bytes. Each connection can make the gateway hold one such
/// message in memory before the request counts towards the limit `MAX_CALLS`.
pub const MAX_REQUEST_BYTES: usize = 1024 * 1024;

/// Maximum size of a message from a gateway to a core, in bytes. The largest content is a decision spec.
pub const MAX_RESPONSE_BYTES: usize = 2 * 1024 * 1024;

/// Key of the metadata by which a call names a stored journal.
const JOURNAL_METADATA: &str = "zen-journal";

/// Key of the metadata by which a call of `Pace` says whose marks it expects: the journal's id, in decimal.
const LOG_METADATA: &str = "zen-log";

/// Maximum size of a decision spec that a gateway sends, in bytes: above the 1.5 MiB that the API server stores.
const MAX_SPEC: usize = 1792 * 1024;

/// Chunk size of large answers, in bytes: large beside a message's overhead, yet other answers needn't wait long.
const CHUNK_BYTES: usize = 256 * 1024;

/// Maximum number of one core's fetches in progress at a gateway. It keeps the connection busy, and limits the
/// memory for small events. The journal limits that for large ones.
const MAX_FETCHES: usize = 8;

/// Maximum number of requests that one core has in progress at a gateway. A core works on about a hundred Ingestors
/// at a time, and the gateway stores the results for all of them by one disk write.
const MAX_CALLS: usize = 128;

/// Maximum size of all event bodies in one answer, in bytes. A core that asks for more gets only this much.
const FETCH_BYTES: usize = 4 * 1024 * 1024;

/// Maximum number of events in one answer to a core.
const FETCH_RECORDS: u32 = 4_096;

/// Maximum size of an event's body that cores and gateways exchange, in bytes: above the limit of the journal.
const MAX_BODY: usize = 32 * 1024 * 1024;

/// TEMPORARY: returns whether `ZEN_OFF` has this letter.
#[allow(
    clippy::disallowed_methods,
    clippy::allow_attributes,
    reason = "temporary"
)]
fn is_off(letter: char) -> bool {
    static OFF: std::sync::LazyLock<String> =
        std::sync::LazyLock::new(|| std::env::var("ZEN_OFF").unwrap_or_default());
    OFF.contains(letter)
}
