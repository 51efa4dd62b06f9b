//! Services that every process needs: logs, metrics, readiness, shutdown, the admin port and the Kubernetes client.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod admin_port;
pub mod clock;
pub mod delivery_span;
pub mod escaped;
pub mod kube;
pub mod memory;
pub mod metrics;
pub mod printer;
pub mod process;
pub mod ready;
pub mod samples;
pub mod shutdown;
pub mod telemetry;
pub mod threads;
pub mod trial;
