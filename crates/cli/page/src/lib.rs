//! Serves the routes by which commands and the web UI ask a gateway about the events of one namespace.
//!
//! ```text
//!  port for teams, with a session ─┬─▶ team ─▶ traffic, history, dead letters, taps
//!  admin port, with a token ───────┘
//! ```

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod headers;
mod team;
mod traffic;

pub use headers::add_security_headers;
pub use team::{GatewayParts, TeamServer, journal_routes_for_teams};
