//! Serves the web UI, on a gateway's admin port and for `zen-fabric ui`. `web/` has what runs in the browser.
//!
//! ```text
//!  browser ─┬─▶ ui ───────────────────────▶ the user, and the statuses of a namespace
//!           ├─▶ (proxy, in `ui`) ─▶ team ─▶ traffic, history, dead letters, taps
//!           └─▶ server, on admin ports ───▶ trial (Mapping), health (Objects), fleet
//! ```
//!
//! The page writes no object of the cluster.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod letters;
pub mod proxy;
mod server;
mod team;
mod traffic;
pub mod ui;

pub use server::{PageServer, ServerState, add_security_headers, static_files};
pub use team::{GatewayParts, TeamServer, journal_routes_for_teams};

#[cfg(test)]
mod tests;
