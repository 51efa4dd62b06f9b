//! Splits the requests of a trial as a gateway does, which remembers the entries of earlier requests.

use std::{collections::HashSet, sync::Arc};

use crate::judge::{self, SplitRequest};
use api::Ingestor;
use base::Event;
use decide::forward::set_unsplit;
use endpoint::routes::Endpoint;

pub(super) struct Splitter {
    /// `None`: the Ingestor has no webhook.
    endpoint: Option<Endpoint>,
    known_ids: HashSet<Arc<str>>,
}

/// What a gateway would store of one request.
pub(super) struct NewEvents {
    /// Each may have a heading.
    pub(super) events: Vec<(Option<String>, Event)>,
    /// Ids of the entries that are dropped, since they have come before.
    pub(super) repeats: Vec<Arc<str>>,
}

impl Splitter {
    pub(super) fn new(ingestor: &Ingestor) -> Self {
        Self {
            endpoint: Endpoint::of(ingestor).ok(),
            known_ids: HashSet::new(),
        }
    }

    /// Returns the events of a request, or why its batch is refused.
    pub(super) fn split(&mut self, mut request: Event) -> Result<NewEvents, String> {
        let split = self.endpoint.as_ref().map(|it| judge::split(it, &request));
        let split = split
            .transpose()
            .map_err(|it| it.explained().1.to_owned())?;
        let parts = match split.flatten() {
            None => return Ok(NewEvents::whole(None, request)),
            Some(SplitRequest::Whole(why)) => {
                return Ok(NewEvents::whole(Some(why.to_owned()), request));
            }
            Some(SplitRequest::Unsplit(why)) => {
                set_unsplit(&mut request, true);
                return Ok(NewEvents::whole(Some(why.to_owned()), request));
            }
            Some(SplitRequest::Parts(parts)) => parts,
        };
        let (mut events, mut repeats) = (Vec::new(), parts.repeats);
        let count = parts.events.len();
        for (number, part) in (1..).zip(parts.events) {
            let id = Arc::clone(&part.event_id);
            if self.known_ids.insert(Arc::clone(&id)) {
                // An event of a history may be a part already, whose heading has its id.
                let is_new_id = id != request.event_id;
                let heading = is_new_id.then(|| format!("entry {number} of {count}, {id}"));
                events.push((heading, part));
            } else {
                repeats.push(id);
            }
        }
        Ok(NewEvents { events, repeats })
    }
}

impl NewEvents {
    fn whole(heading: Option<String>, request: Event) -> Self {
        Self {
            events: vec![(heading, request)],
            repeats: Vec::new(),
        }
    }
}
