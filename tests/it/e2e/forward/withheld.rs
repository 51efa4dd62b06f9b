//! Tests that only a `when` that is true sends, also when a dead letter is sent again.

use kube::api::{Patch, PatchParams};

use super::*;

const CARELESS: &str = "body.partner == 'acme'";

impl Shop {
    async fn with_partner(when: &str) -> (Self, Service) {
        let (shop, partner) = (Self::start(1).await, Service::start(None));
        shop.destination("partner", json!({ "url": partner.url }))
            .await;
        let output =
            json!({ "destinations": [{ "name": "partner", "when": when }], "keepFor": "1h" });
        let manifest = ingestor_manifest(
            "shop",
            "hook",
            json!({ "normalize": null, "output": output }),
        );
        shop.api::<Ingestor>().await.create_from(manifest).await;
        eventually("the endpoint serves", async || {
            let probe = shop.try_post(
                "",
                &[("idempotency-key", "probe")],
                r#"{"partner":"nobody"}"#,
            );
            probe.await.status == 202
        })
        .await;
        (shop, partner)
    }

    async fn set_when(&self, when: &str) {
        let patch = json!({ "spec": { "output": { "destinations": [{ "name": "partner", "when": when }] } } });
        let ingestors = self.api::<Ingestor>().await;
        let patched = ingestors
            .patch("hook", &PatchParams::default(), &Patch::Merge(patch))
            .await;
        let generation = patched.unwrap().metadata.generation;
        self.until_status("the new `when` applies", |status| {
            let mut conditions = status.conditions.into_iter();
            conditions.find(|it| {
                it.type_ == "Ready" && it.status == "True" && it.observed_generation == generation
            })
        })
        .await;
    }

    pub(super) async fn post_as(&self, id: &str, body: &str) {
        self.post("", &[("idempotency-key", id)], body).await;
    }
}

#[tokio::test]
async fn no_way_of_sending_again_passes_the_present_when_by() {
    let (shop, partner) = Shop::with_partner(CARELESS).await;
    let (direct, nested, named) = (r#"{"n":1}"#, r#"{"n":2,"old":"acme"}"#, r#"{"n":3}"#);
    for (id, body) in [("direct", direct), ("nested", nested), ("named", named)] {
        shop.post_as(id, body).await;
    }
    let letter = shop.until_dead_letter("WhenFailed").await;
    let message = shop.until_condition("Degraded=True ExpressionErrors").await;
    assert_contains(&message, "body.?partner.orValue('')");
    let entry = shop
        .until_entry("partner", |it| it.dead_lettered == 3)
        .await;
    assert_eq!((entry.sent, entry.backlog), (0, 0));
    shop.zen("describe event direct -n shop")
        .await
        .prints(0, "WhenFailed");

    for retry in ["retry -n shop --failed --yes", "retry -n shop direct"] {
        shop.zen(retry).await.complains(1, "still fails");
    }
    for replay in ["--all", letter["id"].as_str().unwrap()] {
        shop.events(&format!("replay {replay}"))
            .await
            .complains(1, "still fails");
    }
    shop.zen("resend -n shop --failed --yes")
        .await
        .complains(0, "or fails");
    shop.post_as("direct", direct).await;
    // A cancellation replaces the reason, but not the need for an answer.
    shop.zen("cancel -n shop --failed named").await.ok();
    shop.zen("resend -n shop --failed --yes")
        .await
        .complains(0, "1 event left out: already cancelled");
    shop.zen("retry -n shop --cancelled --yes")
        .await
        .complains(1, "still fails");
    shop.zen("retry -n shop --all --ignore-when")
        .await
        .complains(2, "needs the id");
    shop.until_entry("partner", |it| it.queued == 3).await;

    shop.set_when("body.?partner.or(body.?old).orValue('') == 'acme'")
        .await;
    shop.zen("retry -n shop --failed --yes")
        .await
        .complains(0, "`when` is false now");
    shop.until_status("all are handled", |it| {
        it.unhandled_dead_letters.is_none().then_some(())
    })
    .await;
    let (headers, body) = partner.until_it_has(1).await.remove(0);
    assert!(body == nested && !headers.contains_key("zen-withheld"));
    shop.zen("retry -n shop named --ignore-when").await.ok();
    partner.until_it_has(2).await;
    assert_eq!(
        partner.bodies(),
        BTreeSet::from([nested.into(), named.into()])
    );
}

#[tokio::test]
async fn a_typo_sends_nothing_until_it_is_corrected() {
    let (shop, partner) = Shop::with_partner("body.partner = 'acme'").await;
    let message = shop
        .until_condition("Accepted=False InvalidExpression")
        .await;
    assert_contains(&message, "partner gets no events");
    let [acme, redelivered] = [r#"{"partner":"acme"}"#, r#"{"partner":"acme","n":2}"#];
    shop.post_as("acme", acme).await;
    shop.post_as("redelivered", redelivered).await;
    shop.post_as("rival", r#"{"partner":"rival"}"#).await;
    shop.until_dead_letter("WhenInvalid").await;
    shop.zen("retry -n shop --failed --yes")
        .await
        .complains(1, "doesn't compile");
    assert!(partner.accepted().is_empty());

    shop.set_when(CARELESS).await;
    shop.post_as("redelivered", redelivered).await;
    partner.until_it_has(1).await;
    shop.zen("retry -n shop --failed --yes").await.ok();
    shop.until_entry("partner", |it| it.sent == 2 && it.backlog == 0)
        .await;
    assert_eq!(
        partner.bodies(),
        BTreeSet::from([acme.into(), redelivered.into()])
    );
}

#[tokio::test]
async fn a_careless_when_refuses_no_sender_and_says_what_it_drops() {
    let flags = [
        "--journal-share-bytes=2MiB",
        "--journal-letter-bytes=1MiB",
        "--max-body-bytes=256KiB",
    ];
    let (shop, partner) = (Shop::start_with(&flags).await, Service::start(None));
    shop.destination("partner", json!({ "url": partner.url }))
        .await;
    shop.ingestor(json!([{ "name": "partner", "when": CARELESS }]))
        .await;
    // Three times the share.
    for n in 0..60 {
        shop.post(
            "",
            &[],
            &format!(r#"{{"n":{n},"pad":"{}"}}"#, common::filler(100_000)),
        )
        .await;
    }
    shop.post_as("acme", r#"{"partner":"acme"}"#).await;
    assert_eq!(partner.until_it_has(1).await.len(), 1);
    shop.until_status("each is kept or counted as dropped", |status| {
        let (entry, lost) = (
            status.destinations.first()?,
            status.evicted_dead_letters?.count,
        );
        (entry.dropped == lost && lost + status.unhandled_dead_letters? == 60).then_some(())
    })
    .await;
    shop.until_condition("Degraded=True EventsDropped").await;
    shop.dev.run("check", "").await.prints(1, "EventsDropped");
    shop.until_metric(r#"evicted_timestamp_seconds{ingestor="hook",namespace="shop"}"#)
        .await;
}

#[tokio::test]
async fn another_destinations_when_cancels_nothing() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    for name in ["partner", "other"] {
        shop.destination(name, json!({ "url": service.url })).await;
    }
    let entries =
        json!([{ "name": "partner", "when": CARELESS }, { "name": "other", "when": "false" }]);
    shop.ingestor(entries).await;
    shop.post_as("direct", "{}").await;
    shop.zen("retry -n shop direct --to other")
        .await
        .complains(1, "`when` of other is false");
    assert_eq!(shop.dead_letters().await[0]["reason"], "WhenFailed");
}

#[tokio::test]
async fn a_waiting_sender_is_answered_as_if_when_were_false() {
    let (shop, partner) = (Shop::start(1).await, Service::start(None));
    shop.destination("partner", json!({ "url": partner.url }))
        .await;
    let webhook = json!({ "auth": [{ "none": {} }], "response": { "after": "partner" } });
    shop.ingestor_with(webhook, json!([{ "name": "partner", "when": CARELESS }]))
        .await;
    let is_false = shop.try_post("", &[], r#"{"partner":"rival"}"#).await;
    let fails = shop.try_post("", &[], "{}").await;
    assert!(fails.status < 300 && fails.status == is_false.status);
    shop.until_dead_letter("WhenFailed").await;
    assert!(partner.accepted().is_empty());
}
