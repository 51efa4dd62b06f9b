//! Reads and extends an Observation's audience: the Destinations that have selected it while it was open (ADR 0103).
//!
//! It is an annotation with hashes, so that it outlasts cores and edits, and costs no write of its own.

use crate::notify::{Item, key_prefix::short_hash};

/// Maximum size of the annotation, in bytes: 227 Destinations.
pub const MAX_BYTES: usize = 2_048;

/// Two Destinations with one hash would hear each other's ends, but only of Observations that both may read.
const HASH_BYTES: usize = 4;

/// A hash and its comma.
const MEMBER_BYTES: usize = 2 * HASH_BYTES + 1;

/// Returns the hash that stands for a Destination. It is of the name, so it holds for one that is created again.
#[must_use]
pub fn member(namespace: &str, name: &str) -> String {
    short_hash(&format!("{namespace}/{name}"), HASH_BYTES)
}

#[must_use]
pub fn has(audience: &str, member: &str) -> bool {
    audience.split(',').any(|it| it == member)
}

#[must_use]
pub const fn is_full(audience: &str) -> bool {
    audience.len() + MEMBER_BYTES > MAX_BYTES
}

/// Adds a Destination that the audience lacks, unless it is full.
pub fn add(audience: &mut String, member: &str) {
    if is_full(audience) {
        return;
    }
    if !audience.is_empty() {
        audience.push(',');
    }
    audience.push_str(member);
}

pub fn retain(audience: &mut String, keeps: impl Fn(&str) -> bool) {
    let kept: Vec<_> = audience.split(',').filter(|it| keeps(it)).collect();
    *audience = kept.join(",");
}

impl Item {
    pub(super) fn audience(&self) -> &str {
        let audience = self.metadata.annotations.audience.as_deref();
        audience.unwrap_or_default()
    }

    /// Returns whether this is open, and its audience had no room for a Destination.
    #[must_use]
    pub fn lacks_room_for(&self, member: &str) -> bool {
        !self.is_resolved() && is_full(self.audience()) && !has(self.audience(), member)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::notify::sample_item;

    #[test]
    fn a_destinations_hash_never_changes() {
        // Another hash would lose the ends of all that is open.
        assert_eq!(member("team", "pager"), "1cf7dca3");
    }

    #[test]
    fn a_full_audience_keeps_its_members_and_shows_who_is_left_out() {
        let members: Vec<_> = (0..300).map(|it| member("a", &it.to_string())).collect();
        let mut audience = String::new();
        members.iter().for_each(|it| add(&mut audience, it));
        assert!(audience.len() <= MAX_BYTES);
        let item = sample_item(json!({ "/metadata/annotations": { "zen.io/audience": audience } }));
        for (index, member) in members.iter().enumerate() {
            assert_eq!(has(&audience, member), index < 227);
            assert_eq!(item.lacks_room_for(member), index >= 227);
        }
    }
}
