//! Runs the controllers of a core: a loop for each source, Destination and remediation rule in the buckets (shards)
//! that the core owns.
//!
//! They know the core only by its [`Context`]. Each loop keeps its progress in its object's status, from where the
//! bucket's next owner continues.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod conditions;
mod context;
pub mod destinations;
mod gateway_choice;
pub mod ingestors;
mod loops;
pub mod notification;
mod observations;
pub mod remediation;
pub mod rights;
pub mod sources;

pub use context::{Context, Gateway, Ownership};
