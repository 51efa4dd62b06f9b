//! Raises the process's limit of open files. Under containerd 2 it often starts at 1,024, and a Pod can't set it.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// Open files beside the connections of senders: the journal, watches, peers, and the 512 requests to services that
/// one namespace may have under way.
const OTHER_FILES: u64 = 1_024;

/// Raises the soft limit to the hard one, and warns if that is too low for so many connections of senders.
pub(super) fn raise_limit(sender_connections: usize) {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    ) {
        warn!(%error, "cannot raise the soft limit of open files to the hard one: set it with `ulimit -n`, or LimitNOFILE of the container runtime");
    }
    let needed = OTHER_FILES.saturating_add(sender_connections as u64);
    // `None` means no limit.
    if let Some(limit) = getrlimit(Resource::Nofile).current
        && limit < needed
    {
        warn!(
            limit,
            needed,
            "the limit of open files is too low, so the process may stop answering under load: raise `ulimit -Hn` or LimitNOFILE of the container runtime, or lower a gateway's --max-connections"
        );
    }
}
