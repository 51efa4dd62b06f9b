//! Zen Fabric: a webhook gateway for Kubernetes, which can also turn webhooks and cluster events into Observations.
//!
//! ```text
//!  sender ──▶ gateway ──append──▶ journal ──▶ a queue for each Destination ──▶ service, Kafka, NATS
//!             verify, limit;      durable        shape, sign, retry
//!             2xx only after         │
//!             the append             └──subscribe──▶ engine ──▶ Observations in the Kubernetes API
//! ```
//!
//! This crate is the program: [`cli`] has its commands, and [`roles`] puts the other crates together. [`api`] has the
//! kinds. Any release can change any path of this library.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod cli;
pub mod roles;

pub use api;
