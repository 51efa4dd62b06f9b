//! Finds the objects that were deleted while no watch was open. It compares an earlier list of the objects with
//! today's, page by page.
//!
//! Servers list objects in the order of their keys. So what comes in one list, and not at its place in the
//! other, is only in the one. In memory are one page of earlier objects, and the keys of one of today's.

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

#[derive(Debug)]
pub(crate) struct Sweep {
    /// `resourceVersion` of the earlier list. Objects that are in it and not in the current list were deleted.
    pub(crate) version: Version,
    earlier: VecDeque<Object>,
    earlier_remaining: Remaining,
    current: VecDeque<KeyAndUid>,
    current_remaining: Remaining,
}

impl Remaining {
    fn from_token(next: Option<Box<str>>) -> Self {
        next.map_or(Self::Nothing, Self::After)
    }
}

impl Sweep {
    pub(crate) fn new(version: Version) -> Self {
        Self {
            version,
            earlier: VecDeque::new(),
            earlier_remaining: Remaining::All,
            current: VecDeque::new(),
            current_remaining: Remaining::All,
        }
    }

    /// Returns whether the next page of the earlier list of objects is needed. Objects that are in that list and
    /// not in the current one were deleted.
    pub(crate) fn needs_earlier_page(&self) -> bool {
        self.earlier.is_empty() && self.earlier_remaining != Remaining::Nothing
    }

    /// Returns the API server's token for the next page of the earlier list of objects, which is read to find those
    /// that were deleted since; `None` for the first page.
    pub(crate) fn earlier_token(&self) -> Option<Box<str>> {
        match &self.earlier_remaining {
            Remaining::After(token) => Some(token.clone()),
            Remaining::All | Remaining::Nothing => None,
        }
    }

    /// Returns whether the earlier list of objects is fully compared with the current one, so that all objects are
    /// known that were deleted in between.
    pub(crate) fn is_done(&self) -> bool {
        self.earlier.is_empty() && self.earlier_remaining == Remaining::Nothing
    }

    /// Adds a page of the earlier list of objects. Returns the objects in it that aren't in the current list, and
    /// so were deleted, as far as the pages read so far show it.
    pub(crate) fn add_earlier_page(&mut self, page: Page) -> Vec<Object> {
        self.earlier = page.objects.into();
        self.earlier_remaining = Remaining::from_token(page.next);
        self.take_deleted()
    }

    /// Adds a page of the current list of objects. Returns the objects of the earlier list that are now known to be
    /// missing in the current one, and so were deleted.
    pub(crate) fn add_current_page(&mut self, page: &Page) -> Vec<Object> {
        let objects = page.objects.iter();
        self.current
            .extend(objects.map(|object| (object.key.clone(), object.uid.clone())));
        self.current_remaining = Remaining::from_token(page.next.clone());
        self.take_deleted()
    }

    fn take_deleted(&mut self) -> Vec<Object> {
        let mut deleted = Vec::new();
        while let Some(object) = self.earlier.front() {
            while self
                .current
                .front()
                .is_some_and(|(key, _)| *key < object.key)
            {
                self.current.pop_front();
            }
            let still_exists = match self.current.front() {
                // An object of the same name but another uid was made after this one had gone.
                Some((key, uid)) => *key == object.key && *uid == object.uid,
                None if self.current_remaining == Remaining::Nothing => false,
                None => return deleted,
            };
            if let Some(object) = self.earlier.pop_front()
                && !still_exists
            {
                deleted.push(object);
            }
        }
        deleted
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;

    fn object(key: &str, uid: u32) -> Object {
        Object {
            key: key.into(),
            uid: uid.to_string().into(),
            version: 1,
            body: bytes::Bytes::new(),
            gone: false,
        }
    }

    /// Returns a list as pages of random lengths.
    fn pages(random: &mut StdRng, all: &BTreeMap<String, u32>) -> VecDeque<Page> {
        let mut all: VecDeque<Object> = all.iter().map(|(key, uid)| object(key, *uid)).collect();
        let mut pages = VecDeque::new();
        loop {
            let length = random.random_range(0..5).min(all.len());
            let objects: Vec<Object> = all.drain(..length).collect();
            let next = (!all.is_empty()).then(|| "more".into());
            let last = next.is_none();
            pages.push_back(Page {
                objects,
                version: 1,
                next,
            });
            if last {
                return pages;
            }
        }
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
