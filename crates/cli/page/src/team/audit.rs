//! Logs who has read payloads, sent events again, or cancelled them.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;

use super::route::{Call, Done, Object, Route};
use admin::{audit::Access, erasure::PurgeRequest, undelivered::ListRequest};
use api::session::Level;
use base::Millis;
use ops::admin_port::ErrorResponse;

/// The life of a session. A listener with the admin token is logged again after that time.
const LISTENER_LOGGED_FOR: Duration = Duration::from_mins(5);

/// Takes the place of an Ingestor's name for the lists of a whole namespace.
const ALL_INGESTORS: &str = "*";

/// A session's name, if there is one, with the namespace and the name of the Ingestor that it listens to.
type Listener = (Option<String>, String, String);

/// Remembers when each listener was logged, since it calls five times a second.
#[derive(Debug, Default)]
pub(super) struct Audit(Mutex<HashMap<Listener, Millis>>);

impl Audit {
    /// Logs a request if it needs more than the level `events`, or gets more.
    pub(super) fn log(&self, call: &Call, result: &Result<Done, ErrorResponse>, now: Millis) {
        let shows_messages =
            matches!(call.route, Route::Letters | Route::Undelivered) && call.scope.has_payloads();
        if call.route.level() == Level::Events && !shows_messages {
            return;
        }
        if result
            .as_ref()
            .is_ok_and(|done| self.is_mere_step(call, done, now))
        {
            return;
        }
        let (status, events, owner) = match result {
            Ok(done) => (done.status, done.events, done.owner.as_deref()),
            Err(ErrorResponse(status, _)) => (*status, 0, None),
        };
        let ingestor = match &call.object {
            Object::Ingestor(name) => Some(name.as_str()),
            Object::Namespace | Object::Letter(_) => owner,
        };
        let is_empty_poll = call.route == Route::Live && result.is_ok() && events == 0;
        let listens_to = ingestor.filter(|_| is_empty_poll);
        if listens_to.is_some_and(|ingestor| !self.is_new_listener(call, ingestor, now)) {
            return;
        }
        // `get events --watch` and the web UI repeat such a list every few seconds.
        let is_plain = |it: ListRequest| !it.payloads && !it.searches_payloads();
        let is_plain_list =
            call.route == Route::Undelivered && result.is_ok() && call.json().is_ok_and(is_plain);
        if is_plain_list && (events == 0 || !self.is_new_listener(call, ALL_INGESTORS, now)) {
            return;
        }
        let access = Access::answered(&call.scope.user, call.route.name(), status.as_u16());
        match result {
            Ok(done) if !done.shown.is_empty() => {
                access.with_payloads(done.has_payloads).log(&done.shown);
            }
            Ok(_) | Err(_) => access.log_count(&call.scope.namespace, ingestor, events),
        }
    }

    /// Returns whether a request is part of an erasure or a purge that has a line of its own.
    fn is_mere_step(&self, call: &Call, done: &Done, now: Millis) -> bool {
        let Some(segment) = done.purged_up_to else {
            return call.route.level() == Level::Erase && done.events == 0;
        };
        let is_new = self.is_new_listener(call, &format!("purge {segment}"), now);
        !is_new && call.json().is_ok_and(|it: PurgeRequest| it.up_to.is_some())
    }

    fn is_new_listener(&self, call: &Call, ingestor: &str, now: Millis) -> bool {
        let (session, namespace) = (call.session.clone(), call.scope.namespace.clone());
        let listener = (session, namespace, ingestor.to_owned());
        let is_recent = |logged_at: &Millis| now.since(*logged_at) < LISTENER_LOGGED_FOR;
        let mut logged = self.0.lock();
        if logged.get(&listener).is_some_and(is_recent) {
            return false;
        }
        logged.retain(|_, logged_at| is_recent(logged_at));
        logged.insert(listener, now);
        true
    }
}
