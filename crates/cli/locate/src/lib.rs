//! Finds gateways, cores and journals for all commands, and carries their requests there.
//!
//! ```text
//!  flags ─▶ data directory │ port for teams │ kubectl exec ─▶ gateways ─▶ survey ─▶ a client for each journal
//! ```

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod admin_pods;
pub mod fleet;
pub mod following;
pub mod gateway_views;
pub mod gateways;
pub mod http;
pub mod journals;
pub mod namespace;
pub mod process;
pub mod relay;
pub mod replicas;
pub mod session;
pub mod team;
pub mod teams_port;
