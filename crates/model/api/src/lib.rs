//! Defines the custom resources of the API group `zen.watcher.io` as pure data: users' specs, and their statuses.
//!
//! Nothing here does I/O. Doc comments on fields are what `kubectl explain` shows.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]
#![warn(missing_docs)]

pub mod annotations;
pub mod condition;
mod crds;
pub mod decision;
pub mod destination;
pub mod drill;
pub mod duration;
pub mod ingestor;
mod json_schema;
pub mod limits;
pub mod names;
pub mod observation;
pub mod owner;
pub mod paths;
pub mod receiver;
pub mod remediation;
pub mod rule;
mod schema;
pub mod session;
pub mod shardmap;
pub mod tenant;

/// The API group of every kind of this project.
pub const GROUP: &str = "zen.watcher.io";

pub use crds::{CrdFile, crd_files, crds};
pub use decision::DecisionSpec;
pub use destination::{Destination, DestinationSpec, DestinationStatus};
pub use ingestor::{Ingestor, IngestorSpec, IngestorStatus};
pub use json_schema::{OBSERVATION_SCHEMA, observation_schema};
pub use observation::{Observation, ObservationSpec, ObservationStatus};
pub use owner::Owner;
pub use remediation::{RemediationStatus, ZenAgentRemediation, ZenAgentRemediationSpec};
pub use rule::{RemediationRule, RemediationRuleSpec, RemediationRuleStatus};
pub use session::{EventSession, EventSessionSpec};
pub use shardmap::{ShardMap, ShardMapText};
