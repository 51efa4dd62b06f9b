//! Closes an endpoint with `handshake: x` while an Ingestor without that handshake uses its key.
//!
//! The handshake gives anybody the HMAC of a token. Its own endpoint accepts no body that could be a token, but another
//! may sign anything, such as a header, so no check of bodies would protect it.

use super::{Catalog, Entry, Name};
use crate::catalog::secrets::KeySource;
use api::ingestor::SecretRef;
use reports::facts::SecretState;
use verify::Source;

impl Catalog {
    /// Returns why an Ingestor with `handshake: x` must not use its Secret. `None`: it may, or has no such handshake.
    pub(super) fn x_key_conflict(&self, name: &Name) -> Option<SecretState> {
        let (namespace, _) = self.x_ingestors.get(name)?;
        let own = self.entries.get(name)?.secret_refs().next()?;
        let references = &self.key_objects.get(KeySource::Secret).references;
        let other = references.users(namespace, &own.name).find(|user| {
            let entry = self.entries.get(&(namespace.clone(), (*user).clone()));
            entry.is_some_and(|entry| {
                !entry.has_x_handshake() && entry.secret_refs().any(|it| may_share_key(own, it))
            })
        })?;
        Some(SecretState::Unfit {
            name: own.name.clone(),
            why: format!(
                "the Ingestor {other} uses it too, and the handshake x would let anybody sign requests to that one: give {other} a new key in another Secret"
            ),
        })
    }

    /// Marks the Ingestors with `handshake: x` as dirty whose conflict a change of this Ingestor may begin or end.
    pub(super) fn recheck_x_keys(&mut self, changed: &Name) {
        let (namespace, _) = changed;
        if self
            .entries
            .get(changed)
            .is_some_and(Entry::has_x_handshake)
        {
            self.x_ingestors.insert(changed.clone());
        } else {
            self.x_ingestors.remove(changed);
        }
        let from = self.x_ingestors.range((namespace.clone(), String::new())..);
        self.dirty
            .extend(from.take_while(|(its, _)| its == namespace).cloned());
    }
}

/// A reference without `key` may use every value of its Secret.
fn may_share_key(one: &SecretRef, other: &SecretRef) -> bool {
    let keys = Source::Secret(one).key().zip(Source::Secret(other).key());
    one.name == other.name
        && keys.is_none_or(|(ones, others)| ones.iter().any(|key| others.contains(key)))
}
