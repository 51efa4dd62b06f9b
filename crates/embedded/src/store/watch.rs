//! Converts changes of objects to the events that a watch sends.

use std::sync::Arc;

use bytes::Bytes;

use super::{
    EventType, List, Store, Subresource, Target, WatchEvent, decode, encode,
    shelf::{Event, Stored},
    shown, viewed,
};
use crate::{kind::Kind, meta, refusal::Refusal, selector::Selector};

/// A watch: its resource, and the objects that it selects.
#[derive(Clone, Debug)]
pub struct Watch {
    kind: Arc<Kind>,
    target: Target,
    prefix: String,
    selector: Selector,
    /// The only object name that the selector can match; `None` if it doesn't select by name.
    only: Option<String>,
}

impl Watch {
    /// Returns the kind that is watched, as it was defined when the watch began.
    #[must_use]
    pub fn kind(&self) -> &Arc<Kind> {
        &self.kind
    }

    /// Returns the part of the resource that is watched, as a prefix of the objects' keys: empty for all objects, a
    /// namespace, or one object.
    #[must_use]
    pub(crate) fn scope(&self) -> String {
        let placed = self.kind.namespaced != self.prefix.is_empty();
        let only = self.only.as_deref().filter(|_| placed);
        format!("{}{}", self.prefix, only.unwrap_or_default())
    }

    /// Returns the watch event for a change of an object, or `None` if the watch doesn't select the object.
    fn event_for(&self, event: &Event) -> Option<WatchEvent> {
        let name = event.key.strip_prefix(&*self.prefix)?;
        let name = name.rsplit('/').next();
        if self.only.is_some() && self.only.as_deref() != name {
            // Of many watches of one object each, those of others don't read this one.
            return None;
        }
        let matches = |stored: &Stored| {
            self.selector.is_empty() || self.selector.matches(&decode(&stored.bytes))
        };
        let before = event.before.as_ref().filter(|before| matches(before));
        let now = !event.gone && matches(&event.after);
        let (what, object) = match (before, now) {
            (None, true) => (EventType::Added, shown(&self.kind, &event.after)),
            (Some(_), true) => (EventType::Modified, shown(&self.kind, &event.after)),
            (Some(_), false) if event.gone => (EventType::Deleted, shown(&self.kind, &event.after)),
            // The object no longer matches. It is shown as it was, with the version of this change.
            (Some(before), false) => {
                let mut object = viewed(&self.kind, before);
                meta::set(&mut object, "resourceVersion", event.revision.to_string());
                (EventType::Deleted, encode(&object))
            }
            (None, false) => return None,
        };
        Some(WatchEvent { what, object })
    }
}

impl Store {
    /// Prepares a watch. Its changes are read with [`Store::changes`].
    ///
    /// # Errors
    /// The resource is not served (404), the request is for a subresource (405), or a selector can't be understood
    /// (400).
    pub fn watch(&self, target: &Target, labels: &str, fields: &str) -> Result<Watch, Refusal> {
        let kind = self.kind(target)?;
        if target.part != Subresource::Whole {
            return Err(Refusal::method_not_allowed());
        }
        let selector = Selector::parse(&kind, target.name.as_deref(), labels, fields)?;
        Ok(Watch {
            kind,
            target: target.clone(),
            prefix: target.key_prefix(),
            only: selector.name().map(str::to_owned),
            selector,
        })
    }

    /// Returns whether the kind is still defined as it was when the watch began. If not, the watch must end, and
    /// its client begins anew.
    #[must_use]
    pub fn is_current(&self, watch: &Watch) -> bool {
        self.kind(&watch.target)
            .is_ok_and(|kind| kind.epoch == watch.kind.epoch)
    }

    /// Returns the objects that exist already, with the `resourceVersion` of that list. A watch that doesn't name a
    /// version begins with them.
    ///
    /// # Errors
    /// The objects can't be listed, for example because the history doesn't reach back to the `resourceVersion`
    /// that the client asks for (410).
    pub fn present(&self, watch: &Watch, list: &List) -> Result<(Vec<Bytes>, u64), Refusal> {
        let page = self
            .page(&watch.kind, &watch.target, list)?
            .encode(&watch.kind);
        Ok((page.items, page.version))
    }

    /// Returns at most `max` changes for a watch, after the `resourceVersion` `after` and up to `until`. Also
    /// returns the version up to which the changes are complete.
    ///
    /// # Errors
    /// The history of changes doesn't reach back to the `resourceVersion` `after` any more (410).
    pub fn changes(
        &self,
        watch: &Watch,
        after: u64,
        until: u64,
        max: usize,
    ) -> Result<(Vec<WatchEvent>, u64), Refusal> {
        let until = until.min(self.revision);
        let Some(objects) = self.shelves.get(&watch.kind.shelf) else {
            return if after < self.opened {
                Err(Refusal::too_old(after, self.opened))
            } else {
                Ok((Vec::new(), until.max(after)))
            };
        };
        if after < objects.floor() {
            return Err(Refusal::too_old(after, objects.floor()));
        }
        let mut seen = Vec::new();
        for event in objects.since(after) {
            if event.revision > until {
                break;
            }
            if seen.len() >= max {
                return Ok((seen, event.revision.saturating_sub(1)));
            }
            seen.extend(watch.event_for(event));
        }
        Ok((seen, until.max(after)))
    }
}
