//! Tests the alarm for a sender that has stopped sending.

use std::time::Duration;

use base::time::Clock as _;
use serde_json::json;
use tokio::time::sleep;

use super::rig::Rig;

/// Returns for each Observation about a silent sender whether it says that the silence is over.
async fn silences(rig: &Rig) -> Vec<bool> {
    let all = rig.observations().await.into_iter();
    let about = all.filter(|one| one.spec.event_type == "sender_silent");
    about.filter_map(|one| one.spec.ended).collect()
}

#[tokio::test(start_paused = true)]
async fn silence_and_return_are_observed() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({ "silentAfter": "1m" })).await;
    let engine = rig.engine().await;
    for number in 0..4 {
        rig.push(&uid, spec, &format!("e{number}")).await;
        sleep(Duration::from_secs(30)).await;
    }
    assert!(silences(&rig).await.is_empty());

    let last = rig.clock.now().0 - 30_000;
    let is_silent = async || !silences(&rig).await.is_empty();
    rig.until("it is silent", is_silent).await;
    let after = rig.clock.now().0 - last;
    assert!((60_000..65_000).contains(&after), "{after} ms");

    // Another core goes on.
    engine.stopped().cancel();
    let engine = rig.engine().await;
    sleep(Duration::from_mins(3)).await;
    assert_eq!(silences(&rig).await, [false]);
    rig.push(&uid, spec, "back").await;
    let back = rig.clock.now().0;
    rig.until("it is back", || async { silences(&rig).await.len() > 1 })
        .await;
    assert!(rig.clock.now().0 - back < 5_000);

    // Nobody runs for some minutes, and the sender is back soon after that.
    engine.stopped().cancel();
    sleep(Duration::from_mins(5)).await;
    let _engine = rig.engine().await;
    sleep(Duration::from_secs(50)).await;
    rig.push(&uid, spec, "again").await;
    sleep(Duration::from_secs(50)).await;
    assert_eq!(silences(&rig).await.len(), 2);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn deleting_a_silent_ingestor_ends_its_alarm() {
    let (mut rig, _, _) = Rig::with_ingestor(json!({ "silentAfter": "1m" })).await;
    rig.accepting("weekly", json!({ "silentAfter": "7d" }))
        .await;
    let _engine = rig.engine().await;
    rig.until("it is silent", async || silences(&rig).await == [false])
        .await;
    for name in ["weekly", "github"] {
        rig.ingestors()
            .delete(name, &Default::default())
            .await
            .unwrap();
    }
    rig.until("the alarm ends", async || {
        silences(&rig).await.contains(&true)
    })
    .await;
    sleep(Duration::from_mins(2)).await;
    assert_eq!(silences(&rig).await.len(), 2);
    rig.close().await;
}
