//! What commands and the web UI exchange with a running process: the JSON of its routes, the tokens and sessions that
//! open them, and the audit of their use. The crates that do the work serve most of these routes.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod audit;
pub mod erasure;
pub mod fleet;
pub mod gateway;
pub mod histories;
pub mod history;
pub mod journals;
pub mod last_refusals;
pub mod queue_requests;
pub mod recovery;
pub mod regions;
pub mod retire;
pub mod search_terms;
pub mod second_copies;
pub mod sessions;
pub mod token;
pub mod traffic;
pub mod undelivered;
pub mod wire;
