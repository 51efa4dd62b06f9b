//! Finds the objects that were deleted while no watch was open, by comparing an old snapshot with the current list.
//!
//! Both lists are sorted by key, so they are merged page by page. Memory holds one old page and one page of keys.

use std::collections::VecDeque;

use crate::{Object, Page, Version};

/// The part of a list of objects that wasn't read yet.
#[derive(Debug, Default, PartialEq, Eq)]
enum Remaining {
    #[default]
    All,
    /// The pages of the list from this token on.
    After(Box<str>),
    Nothing,
}

/// Namespace and name of an object in the current list, as one text, and its UID.
type KeyAndUid = (Box<str>, Box<str>);

#[derive(Debug, Default)]
pub(crate) struct Sweep {
    /// `resourceVersion` of the old snapshot.
    pub(crate) version: Version,
    earlier: VecDeque<Object>,
    earlier_remaining: Remaining,
    current: VecDeque<KeyAndUid>,
    current_remaining: Remaining,
}

impl Remaining {
    fn from_token(continue_token: Option<Box<str>>) -> Self {
        continue_token.map_or(Self::Nothing, Self::After)
    }
}

impl Sweep {
    /// Starts a search for the objects that existed at `snapshot_version` and are missing from the current list.
    pub(crate) fn new(version: Version) -> Self {
        Self {
            version,
            ..Self::default()
        }
    }

    pub(crate) fn needs_earlier_page(&self) -> bool {
        self.earlier.is_empty() && self.earlier_remaining != Remaining::Nothing
    }

    /// Returns the continue token for the old snapshot's next page; `None` before the first page and after the last.
    pub(crate) fn earlier_token(&self) -> Option<Box<str>> {
        match &self.earlier_remaining {
            Remaining::After(token) => Some(token.clone()),
            Remaining::All | Remaining::Nothing => None,
        }
    }

    /// Returns whether the old snapshot is fully compared with the current list.
    pub(crate) fn is_done(&self) -> bool {
        self.earlier.is_empty() && self.earlier_remaining == Remaining::Nothing
    }

    /// Adds a page of the old snapshot. Returns the objects that the current list is now known to lack: deleted ones.
    pub(crate) fn add_earlier_page(&mut self, page: Page) -> Vec<Object> {
        self.earlier = page.objects.into();
        self.earlier_remaining = Remaining::from_token(page.next);
        self.take_deleted()
    }

    /// Adds a page of the current list. Returns the objects that are now known to be deleted.
    pub(crate) fn add_current_page(&mut self, page: &Page) -> Vec<Object> {
        let objects = page.objects.iter();
        self.current
            .extend(objects.map(|object| (object.key.clone(), object.uid.clone())));
        self.current_remaining = Remaining::from_token(page.next.clone());
        self.take_deleted()
    }

    /// Merges the old snapshot and the current list by key, as far as both were read. Returns the deleted objects.
    fn take_deleted(&mut self) -> Vec<Object> {
        let mut deleted = Vec::new();
        while let Some(object) = self.earlier.front() {
            let is_before = |(key, _): &mut KeyAndUid| *key < object.key;
            while self.current.pop_front_if(is_before).is_some() {}
            let still_exists = match self.current.front() {
                // The same key with another UID means that the object was deleted and created again.
                Some((key, uid)) => *key == object.key && *uid == object.uid,
                None if self.current_remaining == Remaining::Nothing => false,
                None => return deleted,
            };
            let object = self.earlier.pop_front();
            deleted.extend(object.filter(|_| !still_exists));
        }
        deleted
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;
    use crate::feed::tests::object;

    /// Returns a list as pages of random lengths.
    fn pages(random: &mut StdRng, all: &BTreeMap<String, u32>) -> VecDeque<Page> {
        let keyed = |(key, uid): (&String, &u32)| Object {
            key: key.as_str().into(),
            ..object(&uid.to_string(), 1)
        };
        let mut all: VecDeque<Object> = all.iter().map(keyed).collect();
        let mut pages = VecDeque::new();
        while pages.is_empty() || !all.is_empty() {
            let length = random.random_range(0..5).min(all.len());
            pages.push_back(Page {
                objects: all.drain(..length).collect(),
                version: 1,
                next: (!all.is_empty()).then(|| "more".into()),
            });
        }
        pages
    }

    #[test]
    fn deletions_are_found_in_any_paging() {
        for seed in 0..2_000 {
            let mut random = StdRng::seed_from_u64(seed);
            let mut list = || -> BTreeMap<String, u32> {
                let count = random.random_range(0..14);
                let one = |_| {
                    let key = format!("n/{}", random.random_range(0..20));
                    // Some names are taken again by other objects.
                    (key, random.random_range(0..2))
                };
                (0..count).map(one).collect()
            };
            let (earlier, current) = (list(), list());
            let mut earlier_pages = pages(&mut random, &earlier);
            let mut current_pages = pages(&mut random, &current);
            let mut sweep = Sweep::new(1);
            let mut deleted = Vec::new();
            while !sweep.is_done() {
                if sweep.needs_earlier_page() {
                    deleted.extend(sweep.add_earlier_page(earlier_pages.pop_front().unwrap()));
                } else {
                    deleted.extend(sweep.add_current_page(&current_pages.pop_front().unwrap()));
                }
            }
            let deleted: BTreeMap<String, u32> = deleted
                .iter()
                .map(|object| (object.key.to_string(), object.uid.parse().unwrap()))
                .collect();
            let mut expected = earlier;
            expected.retain(|key, uid| current.get(key) != Some(uid));
            assert_eq!(deleted, expected, "seed {seed}");
        }
    }
}
