//! Stands in for the names that a task compares, which take far more memory.

use std::{
    hash::{DefaultHasher, Hash, Hasher as _},
    num::NonZeroU64,
};

/// The hash of a finding's name, a report's UID, a scope, a workload or a container. Its `Option` takes no more room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Key(NonZeroU64);

impl Key {
    pub(super) fn of(value: &(impl Hash + ?Sized)) -> Self {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Self(NonZeroU64::new(hasher.finish()).unwrap_or(NonZeroU64::MIN))
    }
}
