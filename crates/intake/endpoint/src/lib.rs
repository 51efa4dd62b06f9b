//! The rules of a webhook endpoint: which requests it accepts, how many, which of them are repeated deliveries, and
//! how it refuses the others. Does no I/O: gateways apply the rules to sockets, and commands to files.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod address;
pub mod challenge;
pub mod encoding;
pub mod event_type;
pub mod handshake;
pub mod identity;
pub mod limits;
pub mod media;
pub mod prefer;
pub mod problem;
pub mod replay;
pub mod routes;
pub mod split;
pub mod tenant;

/// Maximum length of a request's path and query, in bytes.
pub const MAX_TARGET_BYTES: usize = 8 * 1_024;
