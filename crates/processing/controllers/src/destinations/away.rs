//! Computes `status.awaySubscribers`, from which a gateway with an empty journal learns whom to await. It does no I/O.

use std::collections::HashMap;

use crate::conditions::{parse_time, to_timestamp};
use api::{
    DestinationStatus,
    destination::{AWAY_FOR, AwaySubscriber, MAX_LISTED_SUBSCRIBERS, SUBSCRIBERS_PER_NAMESPACE},
};
use base::Millis;

/// Returns those of the `stored` status that aren't `ready`, the latest first. `ready` is sorted.
pub(super) fn away_subscribers(
    stored: &DestinationStatus,
    ready: &[String],
    still_subscribes: impl Fn(&str) -> bool,
    now: Millis,
) -> Vec<AwaySubscriber> {
    let is_away = |name: &String| ready.binary_search(name).is_err();
    let new = stored
        .subscribers
        .iter()
        .filter(|it| is_away(it))
        .map(|name| {
            let mut away = AwaySubscriber::default();
            away.name.clone_from(name);
            away.since = to_timestamp(now).to_string();
            away
        });
    let earlier = stored.away_subscribers.iter().filter(|it| {
        let is_recent = parse_time(&it.since).is_some_and(|since| now.since(since) < AWAY_FOR);
        // While the owner admits nobody, the hour doesn't run.
        is_away(&it.name) && (is_recent || ready.is_empty() && still_subscribes(&it.name))
    });
    let mut counts = HashMap::<String, usize>::new();
    let is_within_limit = |it: &AwaySubscriber| {
        let (namespace, _) = it.name.split_once('/').unwrap_or_default();
        let count = counts.entry(namespace.to_owned()).or_default();
        *count += 1;
        *count <= SUBSCRIBERS_PER_NAMESPACE
    };
    let all = new.chain(earlier.cloned()).filter(is_within_limit);
    all.take(MAX_LISTED_SUBSCRIBERS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscriber_is_away_until_it_returns_or_its_hour_ends() {
        let mut status = DestinationStatus::default();
        let mut at_minute = |minute: i64, ready: &[&str]| {
            let ready: Vec<_> = ready.iter().map(|it| it.to_string()).collect();
            let now = Millis(minute * 60_000);
            status.away_subscribers =
                away_subscribers(&status, &ready, |it| it != "c/deleted", now);
            status.subscribers = ready;
            Vec::from_iter(status.away_subscribers.iter().map(|it| it.name.clone())).join(" ")
        };
        assert_eq!(at_minute(0, &["a/x", "b/x", "c/deleted"]), "");
        assert_eq!(at_minute(1, &["a/x"]), "b/x c/deleted");
        assert_eq!(at_minute(60, &[]), "a/x b/x c/deleted");
        assert_eq!(at_minute(200, &[]), "a/x b/x");
        assert_eq!(at_minute(201, &["a/1", "a/2", "a/3", "a/4", "a/x"]), "");
        assert_eq!(at_minute(202, &["a/x"]), "a/1 a/2 a/3 a/4");
        assert_eq!(at_minute(203, &[]), "a/x a/1 a/2 a/3");
    }
}
