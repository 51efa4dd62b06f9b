//! Defines and loads the settings of all processes: defaults, then `ZEN_FABRIC_*` from the environment, then flags.
//!
//! ```text
//!  Config::default() ◀── environment ◀── flags      one table (settings.rs) names every value:
//!         └── relations checked ──▶ Config           its flag, its variable, its help, its place
//! ```
//!
//! This is plain data, which `roles` maps to each crate's options. All errors are reported at once, before any start.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod bounds;
mod duration;
pub mod flags;
mod layers;
mod origins;
mod relations;
mod settings;
mod store;
#[cfg(test)]
mod tests;
mod value;

use std::{path::PathBuf, time::Duration};

use base::with_defaults;

pub use self::{
    layers::{ENV_PREFIX, Effective, Invalid, LoadedConfig, Origin, Problem, environment},
    origins::{Origins, WebOrigin},
    settings::{
        Admin, ApiServer, CORE_ROLE, CORES_DIR, DEV_ROLE, Engine, Fleet, GATEWAY_ROLE, Gateway,
        Journal, Purge, Ring, Roles, SETTINGS, Setting, Store, Telemetry,
    },
    store::{StoreCompression, StoreMode},
    value::{Bytes, HostPorts, SyncMode, Value},
};

with_defaults! {
    /// All settings of a process.
    #[derive(Clone, Debug)]
    pub struct Config {
        /// Folder for this process's files: the journal, the embedded API's store, the kubeconfig and the admin token.
        pub data_dir: PathBuf = PathBuf::from(".zen-fabric/dev"),
        /// File that the process writes when it is ready for its work. It has the process's addresses as JSON.
        pub ready_file: Option<PathBuf> = None,
        pub gateway: Gateway = Gateway::default(),
        pub admin: Admin = Admin::default(),
        pub api: ApiServer = ApiServer::default(),
        pub journal: Journal = Journal::default(),
        pub purge: Purge = Purge::default(),
        pub store: Store = Store::default(),
        pub ring: Ring = Ring::default(),
        pub fleet: Fleet = Fleet::default(),
        pub engine: Engine = Engine::default(),
        pub telemetry: Telemetry = Telemetry::default(),
        /// True if the kernel may write core dumps of this process, and debuggers may attach to it. Both see secrets.
        pub core_dumps: bool = false,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object per line.
    Json,
    Human,
}

impl Gateway {
    /// Returns how long the gateway accepts new requests after SIGTERM. This is `shutdown_delay`, or less if
    /// `body_timeout` would not fit into the rest of `drain_timeout`: even the last request must have enough time
    /// to send its body.
    #[must_use]
    pub fn effective_shutdown_delay(&self) -> Duration {
        let max_delay = self.drain_timeout.saturating_sub(self.body_timeout);
        self.shutdown_delay.min(max_delay)
    }

    /// Returns the longest time that a request may take from the end of its header to its answer.
    #[must_use]
    pub fn longest_request(&self) -> Duration {
        self.body_timeout.saturating_add(self.max_wait)
    }
}

impl Fleet {
    /// Returns the availability zone of this replica; `local` if the setting is empty, as on a node without a zone.
    #[must_use]
    pub fn zone(&self) -> &str {
        if self.zone.is_empty() {
            settings::NO_ZONE
        } else {
            &self.zone
        }
    }
}

impl Config {
    #[must_use]
    pub fn journal_dir(&self) -> PathBuf {
        self.journal
            .dir
            .clone()
            .unwrap_or_else(|| self.data_dir.join("journal"))
    }

    /// Returns the folder of the history. It is on the journal's volume, also if that has a folder of its own.
    #[must_use]
    pub fn history_dir(&self) -> PathBuf {
        let parent = self.journal.dir.as_ref().unwrap_or(&self.data_dir);
        parent.join("history")
    }

    /// Returns the name of this process's Pod, or of the machine if no Pod is configured: in a Pod they are the same.
    #[must_use]
    pub fn pod_name(&self) -> String {
        self.fleet.pod_name.clone().unwrap_or_else(|| {
            let host = std::fs::read_to_string("/proc/sys/kernel/hostname");
            host.map_or_else(|_| "unnamed".to_owned(), |host| host.trim().to_owned())
        })
    }

    /// Returns the folder of the stored journals' caches. It is on the journal's volume, as the history is.
    #[must_use]
    pub fn store_cache_dir(&self) -> PathBuf {
        self.history_dir().with_file_name("store")
    }

    /// Returns the maximum number of bytes that one accepted request takes in the journal.
    #[must_use]
    pub fn largest_record(&self) -> Bytes {
        let gateway = &self.gateway;
        // Headers count four times: each byte that isn't UTF-8 is stored as three, and one header may be stored again
        // as the event's id.
        let headers = gateway.max_header_bytes.0.saturating_mul(4);
        // The overhead is the URL's path and query (8 KiB at most), and digests, timestamps and length fields.
        let overhead = Bytes::kib(16).0;
        let body = gateway.max_body_bytes.0;
        Bytes(body.saturating_add(headers).saturating_add(overhead))
    }

    /// Returns the per-Ingestor quota: how many bytes one Ingestor's unprocessed events may take in the journal. The
    /// default is a quarter of the journal's total size.
    #[must_use]
    pub fn journal_share(&self) -> Bytes {
        self.journal
            .share_bytes
            .unwrap_or(Bytes(self.journal.total_bytes.0 / 4))
    }

    /// Returns the path of the kubeconfig for the Kubernetes API that this process uses.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.api
            .kubeconfig
            .clone()
            .unwrap_or_else(|| self.data_dir.join("kubeconfig"))
    }
}
