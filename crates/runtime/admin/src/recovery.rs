//! Defines the messages by which `zen-fabric recover` drives one gateway, on its admin port (ADR 0057).
//!
//! The command repeats its [`Request`] several times a second, and gets the [`Progress`] each time.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use api::names::is_subdomain;
use base::text::hex;

/// Route that needs the admin token, and a caller on the gateway's machine.
pub const PATH: &str = "/recovery";

/// Route for anybody, which takes only a request that the fleet's `ConfigMap` announces.
pub const ANNOUNCED_PATH: &str = "/recovery/announced";

/// Returns the name of the `ConfigMap`, beside the fleet's `ShardMap`, in which commands announce their requests.
#[must_use]
pub fn config_map_name(fleet: &str) -> String {
    format!("{fleet}-recovery")
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Request {
    /// Random, and known only to the command and its gateway.
    pub id: String,
    pub source: Source,
    /// Empty: all queues are selected.
    pub only: Vec<Selector>,
    pub ignore_placement: bool,
    pub dead_letters: bool,
    pub step: Step,
}

impl Request {
    /// Returns the key and the value that announce this request. Nobody can derive the request from them.
    #[must_use]
    pub fn announcement(&self) -> (String, String) {
        let whole = serde_json::to_vec(self).unwrap_or_default();
        (hex(&Sha256::digest(&self.id)), hex(&Sha256::digest(whole)))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Source {
    /// The name of an external store.
    External(String),
    /// The name of a cache that the gateway has set aside.
    Cache(String),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::External(name) => f.write_str(name),
            Self::Cache(name) => write!(f, "the cache {name}"),
        }
    }
}

/// Selects the queues of a namespace, or of one of its Ingestors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    pub namespace: String,
    pub ingestor: Option<String>,
}

impl FromStr for Selector {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (namespace, ingestor) = match text.split_once('/') {
            Some((namespace, ingestor)) => (namespace, Some(ingestor)),
            None => (text, None),
        };
        if !(is_subdomain(namespace) && ingestor.is_none_or(is_subdomain)) {
            return Err("want NAMESPACE or NAMESPACE/INGESTOR");
        }
        Ok(Self {
            namespace: namespace.to_owned(),
            ingestor: ingestor.map(str::to_owned),
        })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.ingestor {
            Some(ingestor) => write!(f, "{}/{ingestor}", self.namespace),
            None => f.write_str(&self.namespace),
        }
    }
}

/// How far the command wants the gateway to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    /// Open the journals, and say what would move. Only this step begins a recovery.
    Plan,
    Move,
    /// Move no more, and release the journals.
    End,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    /// The gateway waits until the heads have been unchanged for 10 s.
    #[default]
    Waiting,
    Downloading,
    Planned,
    Moving,
    /// The journals are released.
    Ended,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    pub phase: Phase,
    /// Number of journals that were opened.
    pub journals: usize,
    /// The selected queues that had events or dead letters when the plan was made.
    pub queues: Vec<QueueProgress>,
    /// Selected events that no core has made an Observation of yet. They never move.
    pub awaiting_observation: u64,
    /// A sentence for each journal, or part of one, that can't be read.
    pub left_out: Vec<String>,
    /// Why the recovery has ended early.
    pub problem: Option<String>,
}

impl Progress {
    /// Returns the answer to a request for which nothing was done.
    #[must_use]
    pub fn refused(why: String) -> Self {
        Self {
            phase: Phase::Ended,
            problem: Some(why),
            ..Self::default()
        }
    }
}

/// The queues of one Ingestor and Destination in all journals of the source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueProgress {
    /// `NAMESPACE/NAME`.
    pub ingestor: String,
    pub destination: String,
    /// Events that still wait in the source.
    pub waiting: u64,
    /// Dead letters in the source, without those that were retried, cancelled or have expired.
    pub dead_letters: u64,
    pub moved: u64,
    /// Why its events don't move. `None`: they do.
    pub stay: Option<String>,
    /// True if `ignore_placement` would let them move.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stays_by_placement: bool,
}
