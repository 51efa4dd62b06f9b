//! Checks the invariants I5 and I6 of `docs/dev/algorithms.md` for every assignment of buckets that a replica computes:
//! the leader's for the next ShardMap, and each replica's to know the buckets that it would take over.
//!
//! The cores take the assignment as a function; this one is the product's, looked at from outside.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use coordination::{
    assign::{accounts, assign},
    layout::{Layout, Wanted},
};

thread_local! {
    /// Assignments of buckets that this simulation run has computed: the hash of each input, with the hash of its
    /// result. They show whether equal inputs give equal results. The last violation that was found is here, too.
    static SEEN: RefCell<Answers> = RefCell::default();
}

#[derive(Default)]
struct Answers {
    answers: BTreeMap<u64, u64>,
    broken: Option<(&'static str, String)>,
}

/// Forgets all checked assignments of buckets, because a new simulation run starts on this thread.
pub(crate) fn forget() {
    SEEN.take();
}

/// Returns the invariant that an assignment of buckets has violated since the last call, with a description.
/// `None`: there is no violation.
pub(crate) fn broken() -> Option<(&'static str, String)> {
    SEEN.with_borrow_mut(|seen| seen.broken.take())
}

fn hash_of(of: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::default();
    of.hash(&mut hasher);
    hasher.finish()
}

/// Calls the product's function that assigns buckets to replicas, and checks its result.
pub(crate) fn checked(wanted: &Wanted) -> Layout {
    let layout = assign(wanted);
    let (question, answer) = (hash_of(wanted), hash_of(&layout));
    SEEN.with_borrow_mut(|seen| {
        let known = seen.answers.insert(question, answer);
        if known.is_some_and(|known| known != answer) {
            let what = format!("equal inputs, two assignments: {wanted:?}");
            seen.broken = Some(("I6", what));
        } else if known.is_none()
            && let Some(what) = wrong_move(wanted, &layout)
        {
            seen.broken = Some(("I5", what));
        }
    });
    layout
}

/// Describes a wrong move of a bucket that has load (invariant I5), or returns `None`. A bucket must not leave a
/// Pod whose load is within its limit, and must not go to a Pod whose load is above it.
fn wrong_move(wanted: &Wanted, layout: &Layout) -> Option<String> {
    let before = accounts(wanted);
    let mut after: BTreeMap<_, u64> = BTreeMap::new();
    let load = |bucket| u64::from(wanted.loads.get(bucket).copied().unwrap_or(0));
    for (bucket, place) in layout {
        *after.entry(&place.owner).or_default() += load(bucket);
    }
    for (bucket, place) in layout.iter().filter(|(bucket, _)| load(bucket) > 0) {
        let Some(from) = wanted
            .current
            .get(bucket)
            .filter(|from| **from != place.owner)
        else {
            continue;
        };
        let stays = before
            .get(from)
            .and_then(|one| Some((one.load, one.bound?)));
        if let Some((carries, bound)) = stays.filter(|(carries, bound)| carries <= bound) {
            return Some(format!(
                "bucket {} leaves {from}, which carries {carries} of {bound}",
                bucket.0
            ));
        }
        let bound = before.get(&place.owner).and_then(|one| one.bound);
        let carries = after.get(&place.owner).copied().unwrap_or_default();
        if bound.is_none_or(|bound| carries > bound) {
            return Some(format!(
                "bucket {} goes to {}, which then carries {carries} of {bound:?}",
                bucket.0, place.owner
            ));
        }
    }
    None
}
