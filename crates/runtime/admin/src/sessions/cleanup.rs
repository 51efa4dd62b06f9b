//! Deletes the sessions whose time is over.

use std::time::Duration;

use kube::{
    Client, Resource as _,
    core::{ObjectList, PartialObjectMeta},
};
use ops::kube::{
    call::{self, Call},
    failure::{Failure, Verb},
};

use super::{PAGE_SIZE, created_at, key_of};
use api::EventSession;
use base::Millis;

/// Age at which a session is deleted: twice its lifetime, so that no difference between clocks ends one early.
const DELETE_AFTER: Duration = Duration::from_mins(10);

/// Deletes the sessions of all namespaces that are ten minutes old at `now`. One that can't be deleted stops no other.
pub async fn delete_old(client: &Client, now: Millis) -> Result<(), Failure> {
    let all = EventSession::url_path(&(), None);
    let (mut next_page, mut outcome) = (String::new(), Ok(()));
    loop {
        let uri = format!("{all}?limit={PAGE_SIZE}&continue={next_page}");
        let page: ObjectList<PartialObjectMeta<EventSession>> =
            call::send_for(client, Call::new(Verb::List, "EventSessions", uri)).await?;
        for metadata in page.items.iter().map(|session| &session.metadata) {
            if created_at(metadata).is_none_or(|at| now < at.plus(DELETE_AFTER)) {
                continue;
            }
            let (namespace, name) = key_of(metadata);
            let uri = format!("{}/{name}", EventSession::url_path(&(), Some(namespace)));
            let object = format!("EventSession {namespace}/{name}");
            match call::send(client, Call::new(Verb::Delete, object, uri)).await {
                Err(failure) if failure.cause.code().is_none() => return Err(failure),
                Err(failure) if !failure.cause.is_object_missing() => outcome = Err(failure),
                Ok(_) | Err(_) => {}
            }
        }
        let token = page.metadata.continue_.unwrap_or_default();
        if token.is_empty() {
            return outcome;
        }
        next_page = token.bytes().map(call::percent).collect();
    }
}
