//! Serves the web UI for `zen-fabric ui`, `dev` and gateways. `web/` has what runs in the browser.
//!
//! ```text
//!  browser ─▶ guard ─▶ caller ─▶ a view's route ─▶ the commands' code ─┬─▶ API server
//!                                       │                              └─▶ gateways
//!                                       └─▶ answer: rows, their age, and what they lack
//! ```
//!
//! The scripts only show. Each filter, verb and judgement is that of a command.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod answer;
pub mod caller;
mod changes;
mod events;
mod files;
mod findings;
pub mod fleet;
mod guards;
pub mod hosted;
mod kept;
mod mapping;
mod me;
mod notes;
mod overview;
pub mod own;
pub mod pasted;
mod problems;
mod routes;
pub mod ui;
