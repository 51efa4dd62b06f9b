//! Services that every process needs: clock, disk, tasks, output, metrics, telemetry and the admin server.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod admin;
pub mod audit;
pub mod clock;
pub mod delivery_span;
pub mod erasure;
pub mod escaped;
pub mod histories;
pub mod kube;
pub mod last_refusals;
pub mod memory;
pub mod metrics;
pub mod printer;
pub mod process;
pub mod queue_requests;
pub mod ready;
pub mod recent;
pub mod recovery;
pub mod samples;
pub mod search_terms;
pub mod shutdown;
pub mod tap;
pub mod telemetry;
pub mod threads;
pub mod traffic;
pub mod trial;
pub mod undelivered;
