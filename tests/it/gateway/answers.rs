//! Tests the gateway's answers for webhook senders that need another status or body than most.

use serde_json::json;

use super::{
    schemes::{SLACK, endpoint, post, post_v0, scheme, signed},
    world::{BODY, SECRET, World, github_with, loopback, request},
};

#[tokio::test(flavor = "multi_thread")]
async fn limit_is_503_for_some_senders() {
    let (world, _) = World::frozen(loopback()).await;
    let mut webhook = github_with("rateLimit", json!({ "requestsPerSecond": 1, "burst": 1 }));
    world.serve("github", webhook.clone()).await;
    webhook["handshake"] = json!("okta");
    world.serve("okta", webhook).await;
    let send = async |name: &str, sender: (&str, &str)| {
        let path = format!("/hooks/team/{name}");
        world.post_signed(&path, &[sender], BODY).await
    };
    let plain = ("Accept", "*/*");
    assert_eq!(send("github", plain).await.status, 202);
    assert_eq!(send("okta", plain).await.status, 200);
    for (name, sender, status) in [
        ("github", plain, 429),
        ("github", ("X-Amz-Sns-Message-Type", "Notification"), 503),
        ("github", ("X-Hook-UUID", "4f5c"), 503),
        ("okta", plain, 503),
    ] {
        let answer = send(name, sender).await;
        answer.is_problem(status);
        assert_eq!(answer.header("retry-after"), Some("1"), "{sender:?}");
        assert_eq!(answer.json()["status"], status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn visible_answers_are_empty() {
    let world = World::new().await;
    let twiml = r#"<?xml version="1.0" encoding="UTF-8"?><Response/>"#;
    for (name, content_type, body) in [("slack", None, ""), ("twilio", Some("text/xml"), twiml)] {
        let scheme = scheme(name);
        let (_, path, _) = endpoint(&world, scheme).await;
        let headers = signed(&world, scheme, &path, "delivery-1-of-the-test");
        for _ in 0..2 {
            let answer = post(&world, &path, &headers).await;
            assert_eq!(answer.status, 200, "{name}");
            assert_eq!(answer.header("content-type"), content_type);
            assert_eq!(answer.body, body.as_bytes());
        }
    }
    // An event of Slack comes as JSON, and is answered as all others are.
    let event = r#"{"type":"event_callback","event_id":"Ev1"}"#;
    let answer = post_v0(
        &world,
        "/hooks/team/slack",
        SLACK,
        "a-secret-of-the-test",
        event,
    )
    .await;
    assert_eq!(answer.status, 202);
    assert_eq!(answer.json()["id"], "slack/Ev1");
}

#[tokio::test(flavor = "multi_thread")]
async fn event_grid_and_cloudevents_subscribe() {
    let world = World::new().await;
    for name in ["cloudEvents", "eventGrid"] {
        let mut webhook = github_with("handshake", json!(name));
        webhook["rateLimit"] = json!({ "requestsPerSecond": 2 });
        let path = name.to_ascii_lowercase();
        world.serve(&path, webhook).await;
        let path = format!("/hooks/team/{path}");
        let asks = [
            ("WebHook-Request-Origin", "eventgrid.example.com"),
            ("WebHook-Request-Rate", "1000"),
        ];
        let answer = world.raw(&request("OPTIONS", &path, &asks, b"")).await;
        assert_eq!(answer.status, 200);
        for (header, value) in [
            ("webhook-allowed-origin", "eventgrid.example.com"),
            ("webhook-allowed-rate", "120"),
            ("allow", "POST"),
        ] {
            assert_eq!(answer.header(header), Some(value), "{name}");
        }
        let other = world.raw(&request("OPTIONS", &path, &[], b"")).await;
        other.is_problem(405);
        let event = br#"{"specversion":"1.0","id":"1","source":"/a","type":"b"}"#;
        let kind = "application/cloudevents+json; charset=utf-8";
        let headers = [("Content-Type", kind)];
        let answer = world.post_signed(&path, &headers, event).await;
        assert_eq!(answer.status, 202);
    }
    let question = br#"[{"id":"1","eventType":"Microsoft.EventGrid.SubscriptionValidationEvent",
        "subject":"","data":{"validationCode":"512d38b6","validationUrl":"https://a.test"}}]"#;
    let asks = [("aeg-event-type", "SubscriptionValidation")];
    let answer = world.post("/hooks/team/eventgrid", &asks, question).await;
    let code = json!({ "validationResponse": "512d38b6" });
    assert_eq!((answer.status, answer.json()), (200, code));
    let event = [("aeg-event-type", "Notification")];
    let answer = world.post("/hooks/team/eventgrid", &event, question).await;
    answer.is_problem(401);
    let elsewhere = world.post("/hooks/team/cloudevents", &asks, question).await;
    elsewhere.is_problem(401);
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_secret_is_not_stored() {
    let world = World::new().await;
    let uid = world.github().await;
    let bearer = format!("Bearer {SECRET}");
    let base64 = "aXQncyBhIHNlY3JldCB0byBldmVyeWJvZHk=";
    let headers = [
        ("X-Webhook-Secret", SECRET),
        ("X-Forwarded-Authorization", bearer.as_str()),
        ("X-GitHub-Encoded-Secret", base64),
        ("X-Kept", "something that is no secret to anybody"),
    ];
    let path = "/hooks/team/github?a=b%20c&token=it%27s+a+secret+to+everybody&d=e";
    let answer = world.post_signed(path, &headers, BODY).await;
    assert_eq!(answer.status, 202);
    let event = &world.records(&uid).await[0].event;
    assert_eq!(&*event.query, "a=b%20c&d=e");
    for (name, _) in headers {
        let mut stored = event.headers.iter();
        let is_stored = stored.any(|(stored, _)| stored.eq_ignore_ascii_case(name));
        assert_eq!(is_stored, name == "X-Kept", "{name}");
    }
}
