//! Lists objects page by page, as they were at one `resourceVersion`. A page's cost doesn't depend on later objects.

use std::{cmp::Ordering, collections::BTreeMap};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};

use super::{
    AsOf, ListOptions, Page, Store, Target, collection::StoredObject, decode_stored,
    encode_for_client,
};
use crate::{kind::Kind, refusal::Refusal, selector::Selector};

/// Content of a continue token: the `resourceVersion` of the list, and the key of the next page's first object.
#[derive(Debug, Serialize, Deserialize)]
struct ContinueToken {
    rv: u64,
    start: String,
    /// Number of objects from `start` on. They are counted for the first page, and each page subtracts its own.
    /// `None`: no page was read yet, or a selector makes the number unknown.
    left: Option<usize>,
}

impl ContinueToken {
    fn parse(text: &str) -> Result<Self, Refusal> {
        URL_SAFE_NO_PAD
            .decode(text)
            .ok()
            .and_then(|bytes| serde_json::from_slice(&bytes).ok())
            .ok_or_else(|| {
                Refusal::bad_request("continue key is not valid: it was not made by this server")
            })
    }

    fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).unwrap_or_default())
    }
}

impl Store {
    /// Returns one page of the objects that a list request selects. Each object has its key in the store, which is
    /// `namespace/name`, or `name` for cluster-wide kinds.
    pub(super) fn list_page(
        &self,
        kind: &Kind,
        target: &Target,
        options: &ListOptions,
    ) -> Result<StoredPage<'_>, Refusal> {
        let selector = Selector::parse(
            kind,
            target.name.as_deref(),
            &options.labels,
            &options.fields,
        )?;
        let cursor = self.page_start(options)?;
        let version = cursor.rv;
        let prefix = target.key_prefix();
        let resource = &kind.shelf;
        let Some(objects) = self.collections.get(resource) else {
            return Ok(StoredPage {
                version,
                ..StoredPage::default()
            });
        };
        let is_forgotten = version < self.revision && version < objects.history_start();
        if is_forgotten && options.token.is_none() {
            return Err(Refusal::too_old(version, objects.history_start()));
        }
        // Fast path: at the newest version, a selector on `metadata.name` needs only one lookup.
        // The name is unique if the kind is cluster-wide, or if the request names a namespace.
        let is_name_unique = prefix.is_empty() != kind.namespaced;
        if let Some(name) = selector.required_name()
            && version >= self.revision
            && is_name_unique
        {
            let key = format!("{prefix}{name}");
            let first = objects.range(&key, &cursor.start).take(1);
            let named = first.filter(|(first_key, _)| *first_key == key);
            return Ok(take_page(kind, &selector, options.limit, cursor, named));
        }
        let current = objects.candidates(&selector, &prefix, &cursor.start);
        // Under load the history covers only a second, so later pages may have to show newer states. They keep the
        // list's version, from which a watch gets 410: no informer relies on such a list.
        if version >= self.revision || is_forgotten {
            return Ok(take_page(kind, &selector, options.limit, cursor, current));
        }
        let mut earlier = objects.states_at(version);
        earlier.retain(|key, _| key.starts_with(&prefix) && *key >= &*cursor.start);
        let objects_at_version = objects_at(current, earlier);
        Ok(take_page(
            kind,
            &selector,
            options.limit,
            cursor,
            objects_at_version,
        ))
    }

    /// Returns where a page begins: the list's continue token, or the start of the list at the requested version.
    fn page_start(&self, options: &ListOptions) -> Result<ContinueToken, Refusal> {
        let first_page = |rv| ContinueToken {
            rv,
            start: String::new(),
            left: None,
        };
        if let Some(token) = options.token.as_deref().filter(|token| !token.is_empty()) {
            if options.as_of != AsOf::Newest && options.as_of != AsOf::NotOlderThan(0) {
                return Err(Refusal::bad_request(
                    "specifying resource version is not allowed when using continue",
                ));
            }
            let token = ContinueToken::parse(token)?;
            return Ok(ContinueToken {
                rv: token.rv.min(self.revision),
                ..token
            });
        }
        match options.as_of {
            AsOf::NotOlderThan(version) | AsOf::Exactly(version) if version > self.revision => {
                Err(Refusal::version_too_large(version, self.revision))
            }
            AsOf::Newest | AsOf::NotOlderThan(_) => Ok(first_page(self.revision)),
            AsOf::Exactly(version) => Ok(first_page(version)),
        }
    }
}

/// A page of a list whose objects are not yet encoded for the client.
#[derive(Debug, Default)]
pub(super) struct StoredPage<'s> {
    pub(super) items: Vec<(&'s str, &'s StoredObject)>,
    pub(super) version: u64,
    pub(super) next: Option<String>,
    pub(super) remaining: Option<usize>,
}

impl StoredPage<'_> {
    /// Encodes the objects as JSON in the API version of `kind`.
    pub(super) fn encode(self, kind: &Kind) -> Page {
        let items = self
            .items
            .iter()
            .map(|(_, stored)| encode_for_client(kind, stored));
        Page {
            items: items.collect(),
            version: self.version,
            next: self.next,
            remaining: self.remaining,
        }
    }
}

/// Rebuilds a list as it was at an earlier `resourceVersion`, by merging two sequences that are sorted by key.
/// `earlier` has the old state of each object that has changed since, or `None` if the object didn't exist yet.
fn objects_at<'s>(
    current: impl Iterator<Item = (&'s str, &'s StoredObject)>,
    earlier: BTreeMap<&'s str, Option<&'s StoredObject>>,
) -> impl Iterator<Item = (&'s str, &'s StoredObject)> {
    let (mut current, mut earlier) = (current.peekable(), earlier.into_iter().peekable());
    std::iter::from_fn(move || {
        loop {
            let order = match (current.peek(), earlier.peek()) {
                (None, None) => return None,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((current, _)), Some((earlier, _))) => current.cmp(earlier),
            };
            if order == Ordering::Less {
                return current.next();
            }
            if order == Ordering::Equal {
                current.next();
            }
            if let Some((key, Some(before))) = earlier.next() {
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
    cursor: ContinueToken,
    mut objects: impl Iterator<Item = (&'s str, &'s StoredObject)>,
) -> StoredPage<'s> {
    let mut page = StoredPage {
        version: cursor.rv,
        ..StoredPage::default()
    };
    while let Some((key, stored)) = objects.next() {
        if limit > 0 && page.items.len() >= limit {
            // Count the remaining objects only without a selector. Later pages take the count from their token.
            page.remaining = selector.is_empty().then(|| {
                let on_page = page.items.len();
                let left = cursor.left.map(|left| left.saturating_sub(on_page));
                left.unwrap_or_else(|| objects.count().saturating_add(1))
            });
            let next = ContinueToken {
                rv: cursor.rv,
                start: key.to_owned(),
                left: page.remaining,
            };
            page.next = Some(next.encode());
            break;
        }
        if selector.is_empty() || selector.matches(&decode_stored(kind, stored)) {
            page.items.push((key, stored));
        }
    }
    page
}
