//! Reads the Observations that share a `lifecycle.id`, a *series*, and derives their states: only the last accepted
//! one can be open (ADR 0103).
//!
//! The states follow from the order alone, so whoever finds them wrong can correct them: the writer after each
//! creation, and the sweep after a takeover or a write of 0.7.0.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::observations::{Aging, Observations, time};
use api::{
    Observation,
    annotations::{ALERT_ID_LABEL, ALERT_LABEL, AUDIENCE, RECEIVED_AT, RECORD, record_numbers},
    observation::{Lifecycle, State},
};
use base::Millis;
use kube::core::ObjectMeta;
use ops::kube::{call::percent, failure::Failure};

/// An Observation has up to 64 KiB of details, and mostly 2 KiB.
const PAGE_SIZE: u32 = 100;

/// Number of ids in one label selector, which then has 1 KiB.
const IDS_PER_LIST: usize = 50;

/// Leaves out an alert's repeats, which may be hundreds. None of them is the last.
const NOT_REPLACED: &str = "spec.lifecycle.state!=Replaced";

/// An end has the same state whatever has ended before, and some senders report each success as an end.
const NOT_ENDED: &str = "spec.lifecycle.state!=Replaced,spec.lifecycle.state!=Resolved";

/// An Observation's place in its series. The fields are compared in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    accepted_at: Millis,
    /// The event's position in its journal, and the item's in the event. The items of one request have one time.
    record: (u64, u32),
    is_end: bool,
}

impl Rank {
    #[must_use]
    pub fn of(metadata: &ObjectMeta, ended: Option<bool>) -> Self {
        let annotation = |name| metadata.annotations.as_ref()?.get(name);
        let received = annotation(RECEIVED_AT).and_then(|it| it.parse::<Timestamp>().ok());
        let created = metadata.creation_timestamp.as_ref().map(|it| it.0);
        let record = annotation(RECORD).and_then(|record| record_numbers(record));
        Self {
            accepted_at: Millis(received.or(created).map_or(0, Timestamp::as_millisecond)),
            record: record.unwrap_or_default(),
            is_end: ended == Some(true),
        }
    }
}

#[derive(Clone, Debug)]
struct Member {
    name: String,
    rank: Rank,
    /// `None`: it isn't stored yet, or 0.7.0 has written it.
    lifecycle: Option<Lifecycle>,
    audience: Option<String>,
}

impl Member {
    fn new(metadata: &ObjectMeta, ended: Option<bool>, lifecycle: Option<Lifecycle>) -> Self {
        let annotations = metadata.annotations.as_ref();
        Self {
            name: metadata.name.clone().unwrap_or_default(),
            rank: Rank::of(metadata, ended),
            lifecycle,
            audience: annotations.and_then(|it| it.get(AUDIENCE)).cloned(),
        }
    }

    /// Returns whether it is open unless a later one follows.
    fn may_be_open(&self) -> bool {
        let lifecycle = self.lifecycle.as_ref();
        lifecycle.map_or(!self.rank.is_end, Lifecycle::is_open)
    }
}

/// The Observations of one `lifecycle.id` in a namespace, the last accepted last.
#[derive(Clone, Debug)]
pub struct Series {
    id: String,
    members: Vec<Member>,
}

impl Series {
    #[must_use]
    pub const fn new(id: String) -> Self {
        Self {
            id,
            members: Vec::new(),
        }
    }

    fn add(&mut self, Aging { metadata, spec }: Aging) {
        self.insert(Member::new(&metadata, spec.ended, spec.lifecycle));
    }

    /// Returns the member's index. Equal ranks are ordered by name, so that all cores agree.
    fn insert(&mut self, member: Member) -> usize {
        let is_earlier = |it: &Member| (it.rank, &it.name) < (member.rank, &member.name);
        let index = self.members.partition_point(is_earlier);
        self.members.insert(index, member);
        index
    }

    #[must_use]
    pub fn last_accepted_at(&self) -> Option<Millis> {
        self.members.last().map(|it| it.rank.accepted_at)
    }

    /// Returns the name of the Observation that is open.
    #[must_use]
    pub fn open_name(&self) -> Option<&str> {
        let last = self.members.last().filter(|it| it.may_be_open());
        last.map(|it| it.name.as_str())
    }

    /// Returns whether a series that was read for an Observation with this `ended` has to be read in full, once that
    /// Observation turns out to exist: the list for an end leaves out all ends, and so that very one.
    #[must_use]
    pub fn may_lack_its_end(&self, ended: Option<bool>) -> bool {
        ended == Some(true) && self.open_name().is_some()
    }

    /// Returns whether an end has something to end. A late one from another gateway must not end a newer beginning.
    /// One that is stored already counts too, since the answer to its write may have been lost.
    #[must_use]
    pub fn needs(&self, end: &Observation) -> bool {
        let rank = Rank::of(&end.metadata, end.spec.ended);
        let last = self.members.last();
        last.is_some_and(|it| it.rank == rank || (it.may_be_open() && it.rank < rank))
    }

    /// Gives an Observation that is to be created its `lifecycle` and its label, with the `openedAt` and the audience
    /// of an open predecessor. Returns the series as it is once the Observation exists.
    #[must_use]
    pub fn admit(&self, new: &mut Observation) -> Self {
        let mut series = self.clone();
        let index = series.insert(Member::new(&new.metadata, new.spec.ended, None));
        new.spec.lifecycle = series.lifecycles().into_iter().nth(index);
        if let Some(member) = series.members.get_mut(index) {
            member.lifecycle.clone_from(&new.spec.lifecycle);
        }
        let labels = new.metadata.labels.get_or_insert_default();
        labels.insert(ALERT_ID_LABEL.to_owned(), self.id.clone());
        let predecessor = index.checked_sub(1).and_then(|it| self.members.get(it));
        let open = predecessor.filter(|it| it.may_be_open());
        if let Some(audience) = open.and_then(|it| it.audience.clone()) {
            let annotations = new.metadata.annotations.get_or_insert_default();
            annotations.insert(AUDIENCE.to_owned(), audience);
        }
        series
    }

    /// Returns the name and the right `lifecycle` of each Observation that has another. No such change is news, since
    /// the successor tells it.
    #[must_use]
    pub fn corrections(&self) -> Vec<(String, Lifecycle)> {
        let all = self.members.iter().zip(self.lifecycles());
        let wrong = all.filter(|(member, right)| member.lifecycle.as_ref() != Some(right));
        wrong.map(|(it, right)| (it.name.clone(), right)).collect()
    }

    /// Returns the right `lifecycle` of each member. One that has ended keeps its own.
    fn lifecycles(&self) -> Vec<Lifecycle> {
        let mut all = Vec::with_capacity(self.members.len());
        let mut open_since = None;
        for (index, member) in self.members.iter().enumerate() {
            let at = whole_seconds(member.rank.accepted_at);
            let opened_at = open_since.take().unwrap_or_else(|| time(at));
            let stored = member.lifecycle.clone();
            let lifecycle = stored.unwrap_or_else(|| Lifecycle::open(self.id.clone(), opened_at));
            open_since = member.may_be_open().then(|| lifecycle.opened_at.clone());
            all.push(match self.members.get(index + 1) {
                _ if !lifecycle.is_open() => lifecycle,
                _ if member.rank.is_end => lifecycle.ended(State::Resolved, time(at)),
                None => lifecycle,
                Some(next) => {
                    let state = if next.rank.is_end {
                        State::Resolved
                    } else {
                        State::Replaced
                    };
                    lifecycle.ended(state, time(whole_seconds(next.rank.accepted_at)))
                }
            });
        }
        all
    }
}

const fn whole_seconds(at: Millis) -> Millis {
    Millis(at.0 - at.0.rem_euclid(1_000))
}

/// Applies one of [`Series::corrections`] to an Observation that was read later. Returns whether it needs a write.
pub fn correct(stored: &mut Observation, right: Lifecycle) -> bool {
    let is_due = match &stored.spec.lifecycle {
        None => true,
        Some(lifecycle) => lifecycle.is_open() && !right.is_open(),
    };
    if is_due {
        stored.spec.lifecycle = Some(right);
    }
    is_due
}

impl Observations {
    /// Reads as much of a series as decides the state of a new Observation with this value of `ended`.
    pub async fn series(
        &self,
        namespace: &str,
        id: &str,
        ended: Option<bool>,
    ) -> Result<Series, Failure> {
        let fields = if ended == Some(true) {
            NOT_ENDED
        } else {
            NOT_REPLACED
        };
        self.read_series(namespace, (ALERT_ID_LABEL, id), fields)
            .await
    }

    /// Reads the part of a series that was written with `dedup.requireBeginning`. Every release has given those their
    /// own label, while `zen.io/alert-id` is missing in older ones that may still be firing.
    pub async fn required_series(&self, namespace: &str, id: &str) -> Result<Series, Failure> {
        self.read_series(namespace, (ALERT_LABEL, id), NOT_REPLACED)
            .await
    }

    async fn read_series(
        &self,
        namespace: &str,
        (label, id): (&str, &str),
        fields: &str,
    ) -> Result<Series, Failure> {
        let mut series = Series::new(id.to_owned());
        let labels = format!("{label}={id}");
        self.visit(namespace, &labels, fields, |it| series.add(it))
            .await?;
        Ok(series)
    }

    /// Returns the state of each id that has an Observation: that of the last accepted one.
    pub async fn states(
        &self,
        namespace: &str,
        ids: &[String],
    ) -> Result<BTreeMap<String, String>, Failure> {
        let mut last = BTreeMap::<String, (Rank, String)>::new();
        for ids in ids.chunks(IDS_PER_LIST) {
            let labels = format!("{ALERT_ID_LABEL} in ({})", ids.join(","));
            let note = |object: Aging| {
                let id = object.label(ALERT_ID_LABEL).unwrap_or_default();
                let entry = last.entry(id.to_owned()).or_default();
                let rank = Rank::of(&object.metadata, object.spec.ended);
                if rank >= entry.0 {
                    *entry = (rank, own_state(&object).to_owned());
                }
            };
            self.visit(namespace, &labels, "", note).await?;
        }
        Ok(last.into_iter().map(|(id, it)| (id, it.1)).collect())
    }

    async fn visit(
        &self,
        namespace: &str,
        labels: &str,
        fields: &str,
        mut visit: impl FnMut(Aging) + Send,
    ) -> Result<(), Failure> {
        let [labels, fields] =
            [labels, fields].map(|it| it.bytes().map(percent).collect::<String>());
        let query = format!("&labelSelector={labels}&fieldSelector={fields}");
        let mut token = None::<String>;
        loop {
            let listing = self.selected(Some(namespace), &query, PAGE_SIZE, token.as_deref());
            let page = listing.await?;
            token = page.next().map(str::to_owned);
            page.items.into_iter().for_each(&mut visit);
            if token.is_none() {
                return Ok(());
            }
        }
    }
}

/// Returns the state of an Observation that has no successor. Those that 0.7.0 has written lack `lifecycle`.
fn own_state(object: &Aging) -> &str {
    match &object.spec.lifecycle {
        Some(lifecycle) => &lifecycle.state,
        None if object.spec.ended == Some(true) => State::Resolved.as_str(),
        None if object.is_finding() && !object.is_open_finding() => State::Unreported.as_str(),
        None => State::Open.as_str(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// An item that was accepted at a second. Items of one second come from one request.
    fn item(index: usize, (second, ended): (i64, bool)) -> Observation {
        let annotations = json!({
            RECEIVED_AT: time(Millis(second * 1_000)), RECORD: format!("00000001/{second}/{index}"),
        });
        let spec = json!({
            "source": "s", "category": "security", "severity": "high", "eventType": "e",
            "detectedAt": time(Millis(0)), "ended": ended,
        });
        let metadata = json!({ "name": format!("n{}", 9 - index), "annotations": annotations });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    fn series_of(stored: &[Observation]) -> Series {
        let mut series = Series::new("id".to_owned());
        for it in stored {
            series.add(serde_json::from_value(json!(it)).unwrap());
        }
        series
    }

    fn apply(stored: &mut [Observation], series: &Series) {
        for (name, right) in series.corrections() {
            let mut all = stored.iter_mut();
            let wrong = all.find(|it| it.metadata.name.as_ref() == Some(&name));
            assert!(correct(wrong.unwrap(), right));
        }
    }

    fn write(stored: &mut Vec<Observation>, mut new: Observation) {
        let series = series_of(stored).admit(&mut new);
        stored.push(new);
        apply(stored, &series);
    }

    /// Returns the state, `openedAt` and `endedAt` of each, in seconds.
    fn states(stored: &[Observation]) -> Vec<(&str, i64, Option<i64>)> {
        let all = stored.iter().map(|it| it.spec.lifecycle.as_ref().unwrap());
        all.map(|it| {
            assert_eq!(it.changed_at, None, "no news");
            let ended_at = it.ended_at.as_ref().map(|it| it.0.as_second());
            (it.state.as_str(), it.opened_at.0.as_second(), ended_at)
        })
        .collect()
    }

    const STORY: [(i64, bool); 5] = [(1, false), (2, false), (3, true), (3, false), (5, false)];

    #[test]
    fn repeats_keep_the_age_and_an_end_resolves() {
        let expected = [
            ("Replaced", 1, Some(2)),
            ("Resolved", 1, Some(3)),
            ("Resolved", 1, Some(3)),
            ("Replaced", 3, Some(5)),
            ("Open", 3, None),
        ];
        let items = || STORY.into_iter().enumerate().map(|(at, it)| item(at, it));
        let mut stored = Vec::new();
        items().for_each(|it| write(&mut stored, it));
        assert_eq!(states(&stored), expected);

        let mut without_lifecycle: Vec<_> = items().collect();
        let series = series_of(&without_lifecycle);
        apply(&mut without_lifecycle, &series);
        assert_eq!(states(&without_lifecycle), expected);
    }

    #[test]
    fn only_the_last_accepted_is_open_in_any_order_of_writes() {
        for length in 1..=STORY.len() {
            for mut permutation in 0..(1..=length).product::<usize>() {
                let (mut left, mut stored) = (Vec::from_iter(0..length), Vec::new());
                while !left.is_empty() {
                    let choices = left.len();
                    let index = left.remove(permutation % choices);
                    permutation /= choices;
                    write(&mut stored, item(index, STORY[index]));
                }
                let is_open = |it: &&Observation| it.spec.lifecycle.as_ref().unwrap().is_open();
                let open = stored.iter().filter(is_open).map(|it| &it.metadata.name);
                let last = item(length - 1, STORY[length - 1]);
                let expected = (last.spec.ended == Some(false)).then_some(&last.metadata.name);
                assert_eq!(Vec::from_iter(open), Vec::from_iter(expected));
                assert!(series_of(&stored).corrections().is_empty());
            }
        }
    }

    #[test]
    fn only_an_open_predecessor_passes_its_audience_on() {
        let mut stored = Vec::new();
        for (index, it) in STORY.into_iter().enumerate() {
            let mut new = item(index, it);
            if index == 0 {
                let annotations = new.metadata.annotations.get_or_insert_default();
                annotations.insert(AUDIENCE.to_owned(), "pager".to_owned());
            }
            write(&mut stored, new);
        }
        let annotations = stored.iter().flat_map(|it| &it.metadata.annotations);
        let has_audience: Vec<_> = annotations.map(|it| it.contains_key(AUDIENCE)).collect();
        assert_eq!(has_audience, [true, true, true, false, false]);
    }

    #[test]
    fn a_correction_never_changes_an_end() {
        let mut stored = item(0, STORY[0]);
        let open = Lifecycle::open("id".to_owned(), time(Millis(0)));
        let ended = |state| open.clone().ended(state, time(Millis(0)));
        stored.spec.lifecycle = Some(ended(State::Decided));
        assert!(!correct(&mut stored, open.clone()));
        assert!(!correct(&mut stored, ended(State::Replaced)));
    }
}
