//! Tests a shared webhook whose sender batches the events of several teams.

use super::*;

#[tokio::test]
async fn each_team_gets_only_its_entries_of_a_batch() {
    let shop = Shop::start(1).await;
    let when = "body[0].team == subscriber.namespace";
    shop.share(json!({ "namespaces": ["hr", "lab"], "when": when }))
        .await;
    let webhook =
        json!({ "auth": [{ "none": {} }], "split": {}, "idempotency": { "byContent": true } });
    shop.ingestor_with(webhook, json!([{ "name": "teams" }]))
        .await;
    let teams = shop.ready_teams(["hr", "lab"]).await;

    let entry = |team: &str, number: u32| json!({ "team": team, "number": number });
    let first = json!([
        entry("hr", 1),
        entry("lab", 1),
        entry("sales", 1),
        entry("hr", 2)
    ]);
    let regrouped = json!([entry("lab", 1), entry("hr", 2), entry("lab", 2)]);
    for batch in [first, regrouped] {
        shop.post("", &[], &batch.to_string()).await;
    }
    let published = shop.until_entry("teams", |it| it.sent >= 5).await;
    assert_eq!(published.queued, 5);
    for team in &teams {
        team.service.until_it_has(2).await;
        let part = |number| Bytes::from(json!([entry(team.name, number)]).to_string());
        assert_eq!(team.service.bodies(), BTreeSet::from([1, 2].map(part)));
    }
}
