//! Defines the requests of a source to the API server, the possible failures, and the state of the source.

use std::time::Duration;

#[cfg(doc)]
use crate::Feed;
use crate::Version;

/// A request of a source to the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiRequest {
    /// Asks for any one object, to learn the current `resourceVersion`. The answer goes to [`Feed::on_current_version`].
    Look,
    /// Asks for a page of the list of objects. The answer goes to [`Feed::on_page`].
    Page {
        limit: usize,
        token: Option<Box<str>>,
    },
    /// Asks for a page of the list as it was at an earlier version. The answer goes to [`Feed::on_snapshot_page`].
    Past {
        version: Version,
        limit: usize,
        token: Option<Box<str>>,
    },
    /// Asks for a watch of the changes after a `resourceVersion`. [`Feed::on_watch_opened`] reports its start.
    Watch(Version),
    /// Asks whether the API server has the kind of the followed objects at all. The answer goes to [`Feed::on_discovery`].
    Find,
}

/// Why a source got no usable answer from the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// 410: the API server has dropped the requested version or list. A list may go on with the `token`.
    Forgotten { token: Option<Box<str>> },
    /// 403: the right or the kind is missing; API servers say the same for both. `missing` is the denied verb.
    Denied { missing: &'static str },
    /// The answer is longer than [`MAX_PAGE_BYTES`](crate::MAX_PAGE_BYTES), and was not read to its end.
    TooLong,
    /// The API server refuses the request, such as one with a selector that it doesn't support.
    Refused(String),
    /// The API server didn't answer, or asked to try again.
    Lost {
        message: String,
        /// How long the API server asks to wait.
        wait: Option<Duration>,
    },
}

/// Result of looking up the followed kind in the API server's discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KindDiscovery {
    /// The API server has no such kind.
    Nothing,
    /// The API server serves the kind, but can't list or watch it.
    Unwatchable,
    Kind {
        namespaced: bool,
    },
}

/// Why a source makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceError {
    /// The right for this verb is missing. The verb `get` is only needed for logs.
    Forbidden(&'static str),
    NoKind,
    Unwatchable,
    /// The kind's objects are in no namespace, but the source asks for those of one namespace.
    NoNamespace,
    Refused(String),
    Lost(String),
    Full(String),
    /// No gateway accepts events from the source at present.
    NoGateway(String),
    /// The gateways don't have the Ingestor's current mapping yet.
    NoMapping(String),
    /// The watch works, but the objects can't be listed again, as `dedup.untilAbsentFor` needs.
    RoundFailed(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedState {
    /// The API server hasn't answered yet since this core began to follow the Ingestor's objects or logs.
    Begins,
    /// The source is up to date, and follows the changes as they happen.
    Follows,
    /// The source reads a list, or recovers from a failure.
    CatchesUp,
    Stands(SourceError),
}
