//! Turns a stored Observation into the message of its creation, or of its last change (ADR 0103).
//!
//! The core rewrites the JSON, so that `when`, `webhook.body` and every format see one kind of end: `ended: true`.

use api::observation::{Lifecycle, State};
use jiff::Timestamp;
use serde_json::{Map, Value};

use crate::notify::Item;

/// Annotation on a message, never stored: the Destination doesn't select this end, but was told of its beginning.
const UNSELECTED: &str = "zen.io/unselected";

type Object = Map<String, Value>;

impl Item {
    pub(super) fn lifecycle(&self) -> Option<&Lifecycle> {
        self.spec.lifecycle.as_deref()
    }

    /// Returns the time of the change of which this tells. `None`: it tells of a creation.
    #[must_use]
    pub fn changed_at(&self) -> Option<Timestamp> {
        Some(self.lifecycle()?.changed_at.as_ref()?.0)
    }

    /// Returns the time of the creation or change. A core's clock dates a change, which must not precede the creation.
    pub(super) fn news_time(&self) -> Option<Timestamp> {
        self.changed_at().max(self.metadata.creation_timestamp)
    }

    /// Returns when the Observation was created or has last changed, in Unix milliseconds.
    #[must_use]
    pub fn news_millis(&self) -> i64 {
        self.news_time().map_or(0, Timestamp::as_millisecond)
    }

    /// Returns what tells this message from all others, and is the same in its repeats.
    #[must_use]
    pub fn news_id(&self) -> String {
        let uid = &self.metadata.uid;
        self.changed_at()
            .map_or_else(|| uid.to_string(), |at| format!("{uid}/{at:.6}"))
    }

    /// Returns whether it has an end that is no news, as an alert's beginning has once a later Observation tells of it.
    #[must_use]
    pub fn has_untold_end(&self) -> bool {
        self.is_marked_ended()
            && self.lifecycle().is_some_and(|it| {
                let ended_at = it.ended_at.as_ref().map(|at| at.0);
                self.changed_at().is_none_or(|at| Some(at) < ended_at)
            })
    }

    /// Returns whether it was created open, and has ended since.
    fn is_marked_ended(&self) -> bool {
        let has_ended = self.lifecycle().is_some_and(|it| !it.is_open());
        has_ended && !self.is_resolved() && !self.is_late_beginning()
    }

    /// Returns whether this is an alert's beginning that was written after its successor, and so was never open.
    pub(super) fn is_late_beginning(&self) -> bool {
        let has_ended = self.lifecycle().is_some_and(|it| !it.is_open());
        has_ended && self.spec.ended == Some(false) && self.metadata.generation == Some(1)
    }

    /// Returns whether this is the message of a finding's or a proposal's end.
    pub(super) fn is_end_by_change(&self) -> bool {
        self.is_resolved() && self.changed_at().is_some()
    }

    pub(super) fn is_unreported(&self) -> bool {
        self.is_resolved() && self.lifecycle().is_some_and(|it| it.is(State::Unreported))
    }

    /// Returns whether this end is sent only because its beginning was.
    pub(super) const fn is_unselected_end(&self) -> bool {
        self.metadata.annotations.unselected.is_some()
    }

    /// Returns the message of the Observation's last news, or with `only_new` that of its creation.
    ///
    /// An untold end is undone. Only a list brings one, and its message must say what the watch would have said.
    #[must_use]
    pub fn into_news(self, only_new: bool) -> Self {
        if only_new && self.changed_at().is_some() {
            self.rewritten("/spec/lifecycle", |it| drop(it.remove("changedAt")))
        } else if self.has_untold_end() {
            self.rewritten("/spec/lifecycle", |lifecycle| {
                lifecycle.insert("state".to_owned(), State::Open.as_str().into());
                lifecycle.retain(|name, _| name != "endedAt" && name != "by");
            })
        } else if self.is_marked_ended() {
            self.rewritten("/spec", |it| drop(it.insert("ended".into(), true.into())))
        } else {
            self
        }
    }

    /// Marks an end that no present filter has selected, and that so must bring no `details`. PagerDuty's key may need
    /// them, so `keeps_details` leaves their removal to the gateway.
    pub(super) fn into_unselected_end(self, keeps_details: bool) -> Self {
        let marked = self.rewritten("/metadata/annotations", |annotations| {
            annotations.insert(UNSELECTED.to_owned(), "true".into());
        });
        if keeps_details {
            return marked;
        }
        marked.rewritten("/spec", |spec| drop(spec.remove("details")))
    }

    /// Edits the object at a JSON pointer. The JSON was parsed before, and each caller has read from that object.
    fn rewritten(self, pointer: &str, edit: impl FnOnce(&mut Object)) -> Self {
        let rewrite = || {
            let mut json: Value = serde_json::from_slice(&self.body).ok()?;
            edit(json.pointer_mut(pointer)?.as_object_mut()?);
            Self::parse(json.to_string().into()).ok()
        };
        rewrite().unwrap_or(self)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;
    use crate::notify::sample_item;

    pub(in crate::notify) const ENDED_AT: &str = "2026-01-02T00:00:00Z";
    pub(in crate::notify) const CHANGED_AT: &str = "2026-01-02T00:00:00.250000Z";

    /// Returns a stored finding whose audience has the Destination `me`.
    pub(in crate::notify) fn finding(state: &str, changed_at: Option<&str>) -> Item {
        sample_item(json!({
            "/metadata/annotations": { "zen.io/until-absent-for": "48h", "zen.io/audience": "other,me" },
            "/spec/details": { "summary": "CVE-1 in libc" },
            "/spec/lifecycle": {
                "id": "7k2", "state": state, "openedAt": "2026-01-01T00:00:01Z",
                "endedAt": (state != "Open").then_some(ENDED_AT), "changedAt": changed_at,
            },
        }))
    }

    #[test]
    fn a_message_says_what_its_last_news_was() {
        let earlier = "2026-01-01T12:00:00.000000Z";
        for (state, changed_at, only_new, expected) in [
            ("Open", None, false, ("Open", None, None)),
            ("Open", Some(earlier), false, ("Open", None, Some(earlier))),
            (
                "Fixed",
                Some(CHANGED_AT),
                false,
                ("Fixed", Some(true), Some(CHANGED_AT)),
            ),
            (
                "Later",
                Some(CHANGED_AT),
                false,
                ("Later", Some(true), Some(CHANGED_AT)),
            ),
            ("Resolved", None, false, ("Open", None, None)),
            (
                "Unreported",
                Some(earlier),
                false,
                ("Open", None, Some(earlier)),
            ),
            ("Fixed", Some(CHANGED_AT), true, ("Fixed", None, None)),
        ] {
            let news = finding(state, changed_at).into_news(only_new);
            let spec = news.observation().unwrap().spec;
            let lifecycle = spec.lifecycle.unwrap();
            assert_eq!((&*lifecycle.state, spec.ended), (expected.0, expected.1));
            assert_eq!(lifecycle.ended_at.is_none(), lifecycle.is_open());
            let id = expected.2.map_or("u1".to_owned(), |at| format!("u1/{at}"));
            assert_eq!(news.news_id(), id, "{state}");
        }
    }

    #[test]
    fn what_was_never_open_is_sent_as_it_was_created() {
        for (state, ended, generation) in [
            ("Resolved", true, 1),
            ("Resolved", true, 2),
            ("Resolved", false, 1),
            ("Replaced", false, 1),
        ] {
            let mut alert = finding(state, None);
            (alert.spec.ended, alert.metadata.generation) = (Some(ended), Some(generation));
            assert_eq!(alert.clone().into_news(false), alert);
        }
    }

    #[test]
    fn a_slow_clock_dates_no_change_before_its_creation() {
        let changed = finding("Open", Some("2026-01-01T00:00:00.000000Z"));
        assert_eq!(changed.news_millis(), changed.created_millis());
    }
}
