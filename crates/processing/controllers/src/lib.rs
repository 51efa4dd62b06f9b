//! Runs a core's controllers: a loop for each source, Destination and remediation rule in the buckets (shards) it owns.
//!
//! They know the core only by its [`Context`]. Each keeps its progress in a status, from which the next owner resumes.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod conditions;
mod context;
pub mod destinations;
pub mod events;
mod gateway_choice;
pub mod ingestors;
mod journal_role;
pub mod kstatus;
pub mod loops;
pub mod lost_gateways;
pub mod mistakes;
pub mod notification;
mod observations;
pub mod remediation;
pub mod rights;
pub mod sessions;
pub mod sources;
pub mod watched;

pub use context::{
    Context, Gateway, JournalLink, KnownJournal, ObservationRoom, Ownership, RecentGateway,
};
pub use journal_role::{JournalRole, LOCAL_SUFFIX, replicas_including};
