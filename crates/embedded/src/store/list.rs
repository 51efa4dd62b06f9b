//! Lists objects page by page, as they were at one `resourceVersion`. The cost of a page depends on the objects
//! that it shows, not on those behind them.

use std::{cmp::Ordering, collections::BTreeMap};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};

use super::{AsOf, List, Page, Store, Target, shelf::Stored, shown, storage_form};
use crate::{kind::Kind, refusal::Refusal, selector::Selector};

/// Content of a continue token: the `resourceVersion` of the list, and the key of the next page's first object.
#[derive(Debug, Serialize, Deserialize)]
struct Token {
    rv: u64,
    start: String,
    /// Number of objects from `start` on. They are counted for the first page, and each page subtracts its own.
    /// `None`: no page was read yet, or a selector makes the number unknown.
    left: Option<usize>,
}

impl Token {
    fn parse(text: &str) -> Result<Self, Refusal> {
        URL_SAFE_NO_PAD
            .decode(text)
            .ok()
            .and_then(|bytes| serde_json::from_slice(&bytes).ok())
            .ok_or_else(|| {
                Refusal::bad_request("continue key is not valid: it was not made by this server")
            })
    }

    fn text(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).unwrap_or_default())
    }
}

impl Store {
    /// Returns one page of the objects that a list request selects. Each object has its key in the store, which is
    /// `namespace/name`, or `name` for cluster-wide kinds.
    pub(super) fn page(
        &self,
        kind: &Kind,
        target: &Target,
        list: &List,
    ) -> Result<Found<'_>, Refusal> {
        let selector = Selector::parse(kind, target.name.as_deref(), &list.labels, &list.fields)?;
        let from = self.snapshot_of(list)?;
        let version = from.rv;
        let prefix = target.key_prefix();
        let Some(objects) = self.shelves.get(&kind.shelf) else {
            return Ok(Found {
                version,
                ..Found::default()
            });
        };
        if version < self.revision && version < objects.floor() {
            return Err(if list.token.is_some() {
                Refusal::continue_expired()
            } else {
                Refusal::too_old(version, objects.floor())
            });
        }
        // A list of one name in the present needs only that key, if the request says in which namespace.
        if let Some(name) = selector.name()
            && version >= self.revision
            && prefix.is_empty() != kind.namespaced
        {
            let key = format!("{prefix}{name}");
            let first = objects.range(&key, &from.start).take(1);
            let named = first.filter(|(first_key, _)| *first_key == key);
            return Ok(take_page(kind, &selector, list.limit, from, named));
        }
        let now = objects.range(&prefix, &from.start);
        if version >= self.revision {
            return Ok(take_page(kind, &selector, list.limit, from, now));
        }
        let mut then = objects.undo(version);
        then.retain(|key, _| key.starts_with(&prefix) && *key >= &*from.start);
        let as_was = objects_at(now, then);
        Ok(take_page(kind, &selector, list.limit, from, as_was))
    }

    /// Returns where a page begins: the list's continue token, or the start of the list at the requested version.
    fn snapshot_of(&self, list: &List) -> Result<Token, Refusal> {
        let first = |rv| Token {
            rv,
            start: String::new(),
            left: None,
        };
        if let Some(token) = list.token.as_deref().filter(|token| !token.is_empty()) {
            if list.as_of != AsOf::Newest && list.as_of != AsOf::NotOlderThan(0) {
                return Err(Refusal::bad_request(
                    "specifying resource version is not allowed when using continue",
                ));
            }
            let token = Token::parse(token)?;
            return Ok(Token {
                rv: token.rv.min(self.revision),
                ..token
            });
        }
        match list.as_of {
            AsOf::NotOlderThan(version) | AsOf::Exactly(version) if version > self.revision => {
                Err(Refusal::too_large(version, self.revision))
            }
            AsOf::Newest | AsOf::NotOlderThan(_) => Ok(first(self.revision)),
            AsOf::Exactly(version) => Ok(first(version)),
        }
    }
}

/// A page of a list whose objects are not yet encoded for the client.
#[derive(Debug, Default)]
pub(super) struct Found<'s> {
    pub(super) items: Vec<(&'s str, &'s Stored)>,
    pub(super) version: u64,
    pub(super) next: Option<String>,
    pub(super) remaining: Option<usize>,
}

impl Found<'_> {
    /// Encodes the objects as JSON in the API version of `kind`.
    pub(super) fn encode(self, kind: &Kind) -> Page {
        let items = self.items.iter().map(|(_, stored)| shown(kind, stored));
        Page {
            items: items.collect(),
            version: self.version,
            next: self.next,
            remaining: self.remaining,
        }
    }
}

/// Returns the objects of a list as they were at an earlier `resourceVersion`: those of `now`, but with the states
/// in `then` for objects that have changed since.
fn objects_at<'s>(
    now: impl Iterator<Item = (&'s str, &'s Stored)>,
    then: BTreeMap<&'s str, Option<&'s Stored>>,
) -> impl Iterator<Item = (&'s str, &'s Stored)> {
    let (mut now, mut then) = (now.peekable(), then.into_iter().peekable());
    std::iter::from_fn(move || {
        loop {
            let order = match (now.peek(), then.peek()) {
                (None, None) => return None,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((now, _)), Some((then, _))) => now.cmp(then),
            };
            if order == Ordering::Less {
                return now.next();
            }
            if order == Ordering::Equal {
                now.next();
            }
            if let Some((key, Some(before))) = then.next() {
                return Some((key, before));
            }
        }
    })
}

/// Takes up to `limit` objects that `selector` matches; 0 means no limit. If more follow, adds a continue token.
fn take_page<'s>(
    kind: &Kind,
    selector: &Selector,
    limit: usize,
    from: Token,
    mut objects: impl Iterator<Item = (&'s str, &'s Stored)>,
) -> Found<'s> {
    let mut found = Found {
        version: from.rv,
        ..Found::default()
    };
    while let Some((key, stored)) = objects.next() {
        if limit > 0 && found.items.len() >= limit {
            // A selector leaves the number unknown.
            found.remaining = selector.is_empty().then(|| {
                let shown = found.items.len();
                let left = from.left.map(|left| left.saturating_sub(shown));
                left.unwrap_or_else(|| objects.count().saturating_add(1))
            });
            let next = Token {
                rv: from.rv,
                start: key.to_owned(),
                left: found.remaining,
            };
            found.next = Some(next.text());
            break;
        }
        if selector.is_empty() || selector.matches(&storage_form(kind, stored)) {
            found.items.push((key, stored));
        }
    }
    found
}
