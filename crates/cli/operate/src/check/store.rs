//! Checks that gateways can use the store, and that each journal in it is served. It does no I/O.

use bytes::Bytes;

use super::Finding;
use crate::journals::{Asked, Lists};
use ops::admin::journals::{JournalState, StoreStatus};

/// Judges the answers to `GET /journals` of the gateways with a store, each with the gateway's name.
pub(super) fn check(answers: Vec<(&str, Result<Bytes, String>)>, asked: Asked) -> Vec<Finding> {
    let (mut findings, mut lists) = (Vec::new(), Vec::new());
    for (gateway, answer) in answers {
        let parse = |body: Bytes| serde_json::from_slice(&body).map_err(|it| it.to_string());
        let list: Result<StoreStatus, _> = answer.and_then(parse);
        let complaint = match &list {
            Ok(list) => list.problem.as_ref().map(|it| ("can't use the store", it)),
            Err(why) => Some(("doesn't list its journals", why)),
        };
        if let Some((what, why)) = complaint {
            findings.push(Finding::failed(format!("gateway {gateway} {what}: {why}")));
        }
        for journal in list.iter().flat_map(|list| &list.journals) {
            let is_served = matches!(journal.state, JournalState::Own | JournalState::Adopted);
            if let Some(why) = journal.problem.as_ref().filter(|_| is_served) {
                let name = &journal.name;
                let text = format!("gateway {gateway} serves journal {name}, but {why}");
                findings.push(Finding::failed(text));
            }
        }
        lists.push(list.ok());
    }
    let lists = Lists(lists);
    let unserved = lists.unserved(asked);
    let count = lists.names().len();
    if unserved.is_empty() && count > 0 {
        let text = format!("all {count} journals in the store are served");
        findings.push(Finding::passed(text));
    }
    findings.extend(unserved.into_iter().map(Finding::failed));
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the list of a gateway, from the state and the epoch of the journals `a` and `b`.
    fn list(problem: Option<&str>, journals: [(&str, u64); 2]) -> Result<Bytes, String> {
        let entry = |(name, (state, epoch))| json!({ "name": name, "holder": "gw", "epoch": epoch, "waiting": 0, "state": state });
        let journals = Vec::from_iter(["a", "b"].into_iter().zip(journals).map(entry));
        let list = json!({ "available": true, "problem": problem, "localWaiting": 0, "journals": journals });
        Ok(list.to_string().into())
    }

    #[test]
    fn each_journal_needs_a_gateway_that_serves_it() {
        let served = [Finding::passed("all 2 journals in the store are served")];
        let first = || ("a", list(None, [("Own", 1), ("Elsewhere", 2)]));
        let second = |state, epoch| ("b", list(None, [("Elsewhere", 1), (state, epoch)]));
        assert_eq!(check(vec![first(), second("Own", 2)], Asked::All), served);
        assert_eq!(check(vec![first()], Asked::Some), served);
        assert_eq!(check(Vec::new(), Asked::All), []);
        for (answers, asked) in [
            (vec![first()], Asked::All),
            (vec![first(), second("Restoring", 2)], Asked::Some),
            (vec![first(), second("Unserved", 2)], Asked::All),
            // It hasn't noticed that it was replaced.
            (vec![first(), second("Own", 1)], Asked::All),
        ] {
            let [Finding { ok, text }] = &check(answers, asked)[..] else {
                panic!("not one finding");
            };
            assert!(!ok && text.starts_with("journal b is not served: "));
        }
    }

    #[test]
    fn a_gateway_without_the_store_is_named() {
        let answer = list(Some("no answer"), [("Own", 1), ("Adopted", 2)]);
        let findings = check(vec![("gw", answer)], Asked::All);
        let expected = Finding::failed("gateway gw can't use the store: no answer");
        assert_eq!(findings[0], expected);
    }
}
