//! Reads the lines of `zen-fabric history list --payloads` as events. Does no I/O.

use crate::judge::trial_event;
use admin::history::KeptRequest;
use api::Ingestor;
use base::Event;

/// An event of a history, with its id and its Ingestor's `namespace/name`.
pub(super) struct KeptSample {
    pub(super) id: String,
    pub(super) ingestor: String,
    pub(super) event: Event,
}

/// Returns the events, the oldest first. `None`: the text doesn't come from `zen-fabric history`.
pub(super) fn read(text: &str) -> Option<Result<Vec<KeptSample>, String>> {
    let requests = KeptRequest::parse_lines(text)?;
    Some(requests.and_then(|requests| requests.into_iter().map(to_sample).collect()))
}

fn to_sample(request: KeptRequest) -> Result<KeptSample, String> {
    let kept = request.to_event()?;
    let event = Event {
        event_id: kept.event_id,
        accepted_at: kept.accepted_at,
        query: kept.query,
        ..trial_event(kept.headers, kept.body.to_vec())
    };
    Ok(KeptSample {
        id: request.id,
        ingestor: request.ingestor,
        event,
    })
}

impl KeptSample {
    /// Returns whether the event came to this Ingestor, whose file may leave the namespace to `kubectl apply`.
    pub(super) fn is_of(&self, ingestor: &Ingestor) -> bool {
        let (namespace, name) = self.ingestor.split_once('/').unwrap_or_default();
        let meta = &ingestor.metadata;
        meta.name.as_deref() == Some(name)
            && meta.namespace.as_deref().is_none_or(|it| it == namespace)
    }
}
