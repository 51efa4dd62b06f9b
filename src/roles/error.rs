//! Defines the errors of a process that could not start, or did not stop as asked.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use super::dev::{sample, trial};
use config::Bytes;
use engine::start as engine;
use journal::wal;
use ops::{admin_port, kube::client, shutdown::Aborted, telemetry};

/// Reason why the process could not start, or did not stop as asked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot write {}", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot start logs and traces")]
    Telemetry(#[from] telemetry::Error),
    #[error(transparent)]
    Embedded(#[from] embedded::Error),
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error(transparent)]
    Sample(#[from] sample::Error),
    #[error(transparent)]
    Trial(#[from] Box<trial::Error>),
    #[error("cannot open the journal in {}", path.display())]
    Journal {
        path: PathBuf,
        #[source]
        source: wal::OpenError,
    },
    /// The journal's volume is too small: the journal would accept a few events there, and then none.
    #[error(
        "the volume of the journal in {} has {size}, and needs at least {needed}: three segments (--journal-segment-bytes). For all of --journal-total-bytes it needs {wanted}",
        path.display()
    )]
    SmallVolume {
        path: PathBuf,
        size: Bytes,
        needed: Bytes,
        /// Volume size that is enough for the journal's size limit, and for the extra space that the journal needs
        /// while it removes finished events.
        wanted: Bytes,
    },
    #[error(transparent)]
    Gateway(#[from] gateway::Error),
    #[error(transparent)]
    Regions(#[from] region::Error),
    #[error(transparent)]
    Engine(#[from] engine::Error),
    #[error(transparent)]
    Admin(#[from] admin_port::BindError),
    #[error(transparent)]
    Token(#[from] admin::token::FileError),
    #[error("cannot register metrics")]
    Metrics(#[from] prometheus::Error),
    /// An operation of the process itself failed, such as receiving signals or writing to standard output.
    #[error("cannot use the process's signals or output")]
    Io(#[from] io::Error),
    #[error(
        "the task `{0}` panicked; the log above says where. The process stopped to be restarted"
    )]
    Panicked(&'static str),
    #[error("the engine stopped: the journal closed")]
    EngineStopped,
    #[error("the embedded API can't write its objects: {0}. Repair the disk and start again")]
    ApiFailed(String),
    #[error("the process that started this one is gone")]
    Orphaned,
    /// A port for other processes of the fleet could not be opened.
    #[error("cannot listen on {address} for {what}; another --{setting} may be free")]
    Listen {
        /// Description of the processes for which the port should be opened, such as `cores`.
        what: &'static str,
        address: SocketAddr,
        setting: &'static str,
        #[source]
        source: io::Error,
    },
    #[error("cannot prepare connections to other processes of the fleet")]
    Peer(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("cannot use the store")]
    Store(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The process was asked to stop, and ended before its work was finished.
    #[error("cannot stop in order")]
    Aborted(#[from] Aborted),
}

/// Returns a function that makes an [`Error::Write`] for this path.
pub(super) fn write_failed(path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Write { path, source }
}

pub(super) fn store_failed(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Store(source.into())
}

pub(super) fn peer_failed(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Peer(source.into())
}
