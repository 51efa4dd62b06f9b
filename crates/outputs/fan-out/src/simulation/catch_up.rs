//! Checks that the batches of a team that was full grow again once it has room.

use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use tokio::time::sleep;

use super::{
    gateway::shared_copy,
    run,
    site::{LARGE, Site},
};
use base::IngestorUid;
use journal::port::Log as _;

#[test]
fn a_team_whose_batches_have_shrunk_to_one_event_catches_up_in_a_few_turns() {
    run(&[], async {
        let mut site = Site::start().await;
        site.stalled.insert("b");
        site.send(16, LARGE).await;
        let (numbers, body) = (16..416, json!({}));
        let append = async |number| {
            let copy = shared_copy(number, &body, site.now()).into();
            site.gateway.wal.append(&copy, None).await.unwrap();
        };
        join_all(numbers.clone().map(append)).await;
        site.rest().await;

        let queue = IngestorUid("b.1".into()).forward_queue("service");
        let stored = site.waiting_in(&queue).await;
        let stored = Vec::from_iter(stored.into_iter().map(|(position, _)| position));
        assert!(stored.len() < numbers.start, "the team is full");
        let marking = site.gateway.queues.mark_sent(&queue, &stored);
        marking.await.unwrap();
        // A turn takes a commit of 15 ms, so that batches of four events would be too small.
        sleep(Duration::from_millis(1_200)).await;
        let caught_up = site.waiting_in(&queue).await.len();
        assert_eq!(stored.len() + caught_up, numbers.end);
    });
}
