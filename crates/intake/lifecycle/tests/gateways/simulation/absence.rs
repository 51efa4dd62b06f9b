//! Keeps a gateway away for longer than any rolling update does.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    cluster::{BANK, HOOK},
    cost::with_fleet_of,
    fleet::Fleet,
};
use admin::history::Selection;
use config::{Bytes, Config};

const EVENTS: usize = 840;
const HISTORY_BYTES: u64 = 1_700_000;

pub(super) async fn kept_events(fleet: &Fleet) -> usize {
    let selection = Selection {
        ingestor: format!("{BANK}/{HOOK}"),
        ..Selection::default()
    };
    let mut count = 0;
    for journal in fleet.journals() {
        let history = journal.handle.history().unwrap();
        let mut cursor = Some(u64::MAX);
        while cursor.is_some() {
            let found = history.search(&selection, cursor, None).await.unwrap();
            count += found.events.len();
            cursor = found.progress.next;
        }
    }
    count
}

#[test]
#[ignore = "simulates many minutes: make test-long"]
fn a_long_adoption_costs_neither_history_an_event() {
    let mut config = Config::default();
    config.journal.history_bytes = Bytes(HISTORY_BYTES);
    // Padded bodies would shrink to nothing.
    config.store.compression = config::StoreCompression::Off;
    with_fleet_of(config, async |fleet| {
        for gateway in (0..3).cycle().take(EVENTS / 20) {
            join_all((0..20).map(|_| fleet.send(fleet.pod(gateway), (BANK, HOOK), 4_000))).await;
        }
        sleep(Duration::from_secs(5)).await;
        for pod in fleet.pods() {
            assert!(pod.own_journal().handle.history().unwrap().bytes() > HISTORY_BYTES / 2);
        }
        fleet.pod(2).terminate().await;
        fleet.remove_pod();
        sleep(Duration::from_mins(11)).await;
        assert_eq!(kept_events(fleet).await, EVENTS);
    });
}
