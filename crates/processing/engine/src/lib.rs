//! Turns the events in the gateways' journals into Observations.
//!
//! ```text
//!  record + spec ──▶ explode ──▶ normalize ──▶ filter ──▶ dedup ──▶ items ──▶ writer ──▶ API
//!                    └───────────── pure: spec, pipeline ─────────────┘     └── async ──┘
//! ```
//!
//! A core works on the buckets that it owns (`owned`, `ownership`) in every attached journal (`follow`). A queue is the
//! task for one Ingestor in one journal (`worker`). An Ingestor's queues share its rate limit and backoffs.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod backlog;
mod closed_endpoints;
mod context;
mod exhausted_epochs;
mod follow;
mod load;
mod log;
pub mod metrics;
mod owned;
mod ownership;
mod presence;
pub mod queue;
pub mod redelivery;
mod report;
pub mod retention;
mod shared;
mod slots;
pub mod specs;
mod standby;
pub mod start;
pub mod status;
mod storage;
pub mod verdict;
mod watch;
mod worker;
pub mod writer;
