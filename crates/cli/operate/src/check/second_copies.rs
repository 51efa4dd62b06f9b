//! Judges on what a 2xx would rest in an outage of the store. Copies are made only then, so it judges the ring's
//! probes. It does no I/O.

use std::collections::BTreeMap;

use super::Finding;
use admin::{journals::StoreStatus, second_copies::SecondCopies};

const PROMISE: &str = "a 2xx means stored, delivered or on two volumes";

/// The gateways that have answered.
#[derive(Debug, Default)]
pub(super) struct CopyingGateways {
    without_store: Vec<String>,
    /// `None`: the gateway runs 0.7.0.
    with_store: Vec<(String, Option<SecondCopies>)>,
}

impl CopyingGateways {
    pub(super) fn add_without_store(&mut self, name: &str) {
        self.without_store.push(name.to_owned());
    }

    /// Takes an answer to `GET /journals`. The check of the store reports one that can't be read.
    pub(super) fn add(&mut self, name: &str, answer: &[u8]) {
        if let Ok(status) = serde_json::from_slice::<StoreStatus>(answer) {
            self.with_store
                .push((name.to_owned(), status.second_copies));
        }
    }

    /// Returns whether any gateway waits for second copies, so that exempt Ingestors are answered differently.
    pub(super) fn has_gate(&self) -> bool {
        let mut all = self.with_store.iter();
        all.any(|(_, it)| matches!(it, Some(SecondCopies::Made { .. })))
    }

    /// Returns findings and notes.
    pub(super) fn judge(&self) -> (Vec<Finding>, Vec<String>) {
        let count = self.without_store.len() + self.with_store.len();
        let (mut findings, mut by_note) = (Vec::new(), BTreeMap::<_, Vec<&str>>::new());
        let mut keeps_promise = count > 0 && self.without_store.is_empty();
        for name in &self.without_store {
            by_note.entry(Note::NoStore).or_default().push(name);
        }
        for (name, copies) in &self.with_store {
            let note = match copies {
                None => Note::OldRelease,
                Some(SecondCopies::NotNeeded) => continue,
                Some(SecondCopies::Draining) => Note::Draining,
                Some(SecondCopies::NoRing) => Note::NoRing,
                Some(SecondCopies::Made { peers }) if peers.is_empty() && count == 1 => Note::Alone,
                Some(made) if made.takers().next().is_none() => {
                    findings.push(no_taker(name, made));
                    keeps_promise = false;
                    continue;
                }
                Some(made) if made.takers().all(|it| it.is_on_same_node) => Note::SameNode,
                Some(SecondCopies::Made { .. }) => continue,
            };
            keeps_promise &= note == Note::SameNode;
            by_note.entry(note).or_default().push(name);
        }
        if keeps_promise {
            findings.push(Finding::passed(if self.has_gate() {
                PROMISE
            } else {
                "a 2xx means stored: in the mode require, senders get 503 while the store is away"
            }));
        }
        let notes = by_note.into_iter();
        let notes = notes.map(|(note, names)| note.text(&names.join(", ")));
        (findings, notes.collect())
    }
}

/// Says why no gateway would take second copies of the gateway `name`.
pub fn no_taker(name: &str, copies: &SecondCopies) -> Finding {
    let of_peers = copies.peers().iter().filter_map(|peer| {
        let problem = peer.problem.as_ref()?;
        Some(format!("{}: {problem}", peer.gateway))
    });
    let mut why = of_peers.collect::<Vec<_>>().join("; ");
    if why.is_empty() {
        "its --ring names no other gateway".clone_into(&mut why);
    }
    Finding::failed(format!(
        "no gateway would take second copies of {name} ({why}), so without the store its undelivered events get 503. Gateways must reach each other on the ring's port, by default 8088: check your network policies"
    ))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Note {
    NoStore,
    NoRing,
    Draining,
    OldRelease,
    Alone,
    SameNode,
}

impl Note {
    fn text(self, gateways: &str) -> String {
        match self {
            Self::NoStore => format!(
                "each accepted event is on one volume, and is lost with it: there is no store at {gateways} (docs/store.md)"
            ),
            Self::NoRing => format!(
                "without the store, each accepted event is on one volume: there is no --ring at {gateways}, so a 2xx waits for no second copy"
            ),
            Self::Draining => format!(
                "each accepted event is on one volume, and gets no second copy: the store's mode is drain at {gateways}"
            ),
            Self::OldRelease => format!(
                "without the store, an accepted event may be on one volume: 0.7.0 makes no second copies, and runs at {gateways}"
            ),
            Self::Alone => format!(
                "without the store, undelivered events get 503: {gateways} is the only gateway, so none can take a second copy"
            ),
            Self::SameNode => format!(
                "second copies are on the same node, and may be lost with it: only gateways on their own node would take those of {gateways}"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn made(peers: &[(bool, Option<&str>)]) -> Value {
        let peer = |(is_on_same_node, problem): &(bool, Option<&str>)| json!({ "gateway": "peer", "isOnSameNode": is_on_same_node, "problem": problem });
        json!({ "state": "Made", "peers": Vec::from_iter(peers.iter().map(peer)) })
    }

    fn lines(gateways: &CopyingGateways) -> Vec<String> {
        let (findings, notes) = gateways.judge();
        let line = |it: Finding| format!("{} {}", if it.ok { "ok" } else { "FAIL" }, it.text);
        let notes = notes.into_iter().map(|it| format!("note {it}"));
        findings.into_iter().map(line).chain(notes).collect()
    }

    #[test]
    fn each_set_up_gets_its_line() {
        let state = |name: &str| json!({ "state": name });
        let (well, near) = (made(&[(false, None)]), made(&[(true, None)]));
        let promise = "ok a 2xx means stored, delivered or on two volumes";
        let closed = "FAIL no gateway would take second copies of gw-1 (peer: timed out)";
        for (answers, expected) in [
            (vec![], vec![]),
            (vec![well.clone(), state("NotNeeded")], vec![promise]),
            (
                vec![made(&[(true, None), (false, None), (false, Some("no"))])],
                vec![promise],
            ),
            (
                vec![well.clone(), made(&[(false, Some("timed out"))])],
                vec![closed],
            ),
            (
                vec![well.clone(), made(&[])],
                vec!["FAIL no gateway would take second copies of gw-1 (its --ring"],
            ),
            (
                vec![made(&[])],
                vec!["note without the store, undelivered events get 503"],
            ),
            (
                vec![near.clone(), near],
                vec![promise, "note second copies are on the same node"],
            ),
            (
                vec![state("NotNeeded")],
                vec!["ok a 2xx means stored: in the mode require"],
            ),
            (
                vec![well.clone(), state("NoRing")],
                vec!["note without the store, each accepted event is on one"],
            ),
            (
                vec![state("Draining")],
                vec!["note each accepted event is on one volume, and gets no"],
            ),
            (
                vec![well, Value::Null],
                vec!["note without the store, an accepted event may be"],
            ),
        ] {
            let mut gateways = CopyingGateways::default();
            for (number, copies) in answers.iter().enumerate() {
                let status = json!({ "available": true, "localWaiting": 0, "journals": [], "secondCopies": copies });
                gateways.add(&format!("gw-{number}"), status.to_string().as_bytes());
            }
            let lines = lines(&gateways);
            assert_eq!(lines.len(), expected.len(), "{lines:?}");
            for (line, start) in lines.iter().zip(expected) {
                assert!(line.starts_with(start), "{line}");
            }
        }
    }

    #[test]
    fn gateways_without_a_store_share_one_note() {
        let mut gateways = CopyingGateways::default();
        gateways.add_without_store("gw-0");
        gateways.add_without_store("gw-1");
        let [line] = &lines(&gateways)[..] else {
            panic!("not one line");
        };
        assert!(line.starts_with("note each accepted event is on one volume"));
        assert!(line.contains("gw-0, gw-1") && !gateways.has_gate());
    }
}
