//! Finds the field manager that has written a version of an object, by the entry of `managedFields` that differs.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use feed::{Manager, Object};
use serde::Deserialize;

/// A hash of each entry of an object's `managedFields`, apart from those for its status.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Stamps(Box<[u64]>);

#[derive(Deserialize)]
struct Scalable {
    spec: Replicas,
}

#[derive(Deserialize)]
struct Replicas {
    replicas: i64,
}

fn writers(object: &Object) -> impl Iterator<Item = &Manager> {
    let all = object.managers.iter();
    all.filter(|it| &*it.subresource != "status")
}

fn stamp(manager: &Manager, object: &Object) -> u64 {
    let mut hasher = DefaultHasher::new();
    manager.hash(&mut hasher);
    // The API server gives an entry for `scale` no time. But it removes the entry once anybody else changes the number,
    // so another number with the same entry is that manager's work.
    if &*manager.subresource == "scale" {
        let scalable = serde_json::from_slice::<Scalable>(&object.body).ok();
        scalable.map(|it| it.spec.replicas).hash(&mut hasher);
    }
    hasher.finish()
}

impl Stamps {
    pub(super) fn of(object: &Object) -> Self {
        Self(writers(object).map(|it| stamp(it, object)).collect())
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.0).next_multiple_of(16)
    }

    /// Returns the only manager that has written between the version of these stamps and `next`.
    pub(super) fn writer_of<'a>(&self, next: &'a Object) -> Option<&'a str> {
        let mut changed = writers(next).filter(|it| !self.0.contains(&stamp(it, next)));
        let name = &*changed.next()?.name;
        (changed.next().is_none() && !name.is_empty()).then_some(name)
    }
}
