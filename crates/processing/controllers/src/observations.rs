//! Holds what Destinations and remediation rules share: they watch new Observations, and keep a position in a status.

mod watch_clock;

use std::time::Duration;

use feed::{Feed, FeedSettings, Initial, Progress, Scope, WatchEvent, WatchPosition};
use informer::InformerEvent;
use kube::core::ObjectMeta;
use resources::objects::ObjectSelector;

pub(crate) use self::watch_clock::WatchClock;

/// How often an idle status is written. Its `resourceVersion` must stay recent: API servers forget changes after 75 s.
pub(crate) const IDLE_STATUS_INTERVAL: Duration = Duration::from_mins(1);

/// Longest time from an Observation's creation timestamp until lists show it. Validating webhooks take 30 s at most.
pub(crate) const MAX_VISIBILITY_DELAY_MS: i64 = 60_000;

/// Builds the description of what to list and watch: the Observations with a field selector, in a namespace or in all.
pub(crate) fn selector(namespace: Option<String>, field_selector: String) -> ObjectSelector {
    ObjectSelector {
        group: "zen.watcher.io".to_owned(),
        version: "v1".to_owned(),
        resource: "observations".to_owned(),
        namespace,
        labels: String::new(),
        fields: field_selector,
    }
}

/// Creates a list/watch state machine that resumes from `progress`, and skips existing objects and deletions.
pub(crate) fn feed(scope: Scope, progress: Progress) -> Feed {
    let settings = FeedSettings {
        initial: Initial::Skip,
        scope,
        deletions: false,
    };
    Feed::new(settings, progress)
}

/// Returns an object's `resourceVersion` as a watch position. A new Destination or rule begins to watch there.
pub(crate) fn position_of(meta: &ObjectMeta) -> Option<WatchPosition> {
    let version = meta.resource_version.as_ref()?;
    version.parse().ok().map(WatchPosition::After)
}

/// Returns whether the watch confirms its position with this event, and brings no new Observation.
pub(crate) const fn is_bookmark(event: &InformerEvent) -> bool {
    matches!(event, InformerEvent::Change(WatchEvent::Bookmark(_)))
}
