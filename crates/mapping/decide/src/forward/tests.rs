use base::{Millis, Origin, PayloadDigest};

use super::*;

fn queue_of(uid: &str, name: &str, when: Option<&str>, key: Option<&str>) -> CompiledQueue {
    let ingestor = Identity {
        uid: uid.into(),
        namespace: "shop".into(),
        namespace_uid: uid.into(),
        name: "stripe".into(),
    };
    let entry = QueueEntry {
        destination: name.into(),
        when: when.map(str::to_owned),
        key: key.map(str::to_owned),
    };
    CompiledQueue::new(ingestor, entry).unwrap()
}

fn event(id: &str, body: &str, headers: &[(&str, &str)]) -> Event {
    let headers = [("content-type", "application/json")].iter().chain(headers);
    Event {
        ingestor: IngestorUid("uid".into()),
        spec: SpecDigest([0; 32]),
        event_id: id.into(),
        key: None,
        payload: PayloadDigest(crate::names::digest(&[body.as_bytes()])),
        accepted_at: Millis(1_500),
        origin: Origin::Request,
        traceparent: None,
        headers: headers.copied().collect(),
        query: "".into(),
        body: body.to_owned().into(),
    }
}

fn copy_of(event: &Event) -> Event {
    let queues = [queue_of("uid", "billing", None, None)];
    copies(&queues, event).events.remove(0)
}

#[test]
fn a_failing_when_withholds_the_event_and_is_reported() {
    let slow = "body.list.all(a, body.list.all(b, a + b >= 0))";
    let queues = [
        queue_of("uid", "all", None, None),
        queue_of("uid", "yes", Some("body.type.startsWith('invoice.')"), None),
        queue_of("uid", "no", Some("body.type == 'other'"), None),
        queue_of("uid", "fails", Some("body.absent"), None),
        queue_of("uid", "text", Some("body.type"), None),
        queue_of("uid", "slow", Some(slow), None),
    ];
    let body = format!(r#"{{"type":"invoice.paid","list":{:?}}}"#, [1; 500]);
    let made = copies(&queues, &event("header/1", &body, &[]));
    let ids: Vec<_> = made.events.iter().map(|copy| &*copy.ingestor.0).collect();
    assert_eq!(ids, ["uid/all", "uid/yes"]);
    let withheld: Vec<_> = made.withheld.iter().map(|it| &*it.0.ingestor.0).collect();
    assert_eq!(withheld, ["uid/fails", "uid/text", "uid/slow"]);
    let errors: Vec<_> = made.errors.iter().map(|(_, error)| error).collect();
    assert_eq!(errors.len(), 3);
    assert!(
        errors[0]
            .starts_with("`when` of the Destination fails failed, so it doesn't get the event")
    );
    assert!(errors[1].contains("not true or false"));
    assert!(errors[2].contains("operations"));
}

#[test]
fn an_unusable_key_is_reported_and_left_out() {
    let body = format!(
        r#"{{"id":7,"wide":25000000000000000001,"long":"{}","lines":"a\nb"}}"#,
        "x".repeat(1_025)
    );
    for (expression, key, is_error) in [
        ("body.id", Some("7"), false),
        ("body.?id", Some("7"), false),
        ("body.wide", Some("25000000000000000001"), false),
        ("string(body.wide)", Some("25000000000000000001"), false),
        ("body.?absent", None, false),
        ("body.absent", None, true),
        ("body.long", None, true),
        ("body.lines", None, true),
        ("body", None, true),
    ] {
        let queues = [queue_of("uid", "archive", None, Some(expression))];
        let made = copies(&queues, &event("header/1", &body, &[("zen-key", "forged")]));
        assert_eq!(header(&made.events[0], KEY_HEADER), key, "{expression}");
        assert_eq!(made.errors.len(), usize::from(is_error), "{expression}");
    }
}

#[test]
fn the_key_of_one_destination_changes_no_when_of_another() {
    let event = event("header/1", r#"{"id":25000000000000000001}"#, &[]);
    let when = Some("string(body.id) == '25000000000000000001'");
    let chosen = [None, Some("body.id")].map(|key| {
        let queues = [
            queue_of("uid", "keyed", None, key),
            queue_of("uid", "filtered", when, None),
        ];
        copies(&queues, &event).events.len()
    });
    assert_eq!(chosen[0], chosen[1]);
}

#[test]
fn headers_that_services_trust_are_removed() {
    let removed = [
        "host",
        "transfer-encoding",
        "x-forwarded-user",
        "x_forwarded_for",
        "x-real-ip",
        "x-http-method",
        "x-method-override",
        "x-rewrite-url",
        "true-client-ip",
        "x-client-ip",
        "x-ssl-client-verify",
        "x-amzn-mtls-clientcert",
        "x-goog-authenticated-user-email",
        "x-authentik-username",
        "proxy",
        "remote-user",
        "client-cert-chain",
        "nats-expected-stream",
        "zen-ingestor",
        "webhook-id",
        "x-private",
    ];
    let mut headers = removed.map(|name| (name, "forged")).to_vec();
    headers.extend([
        ("connection", "close, X-Private"),
        ("x-github-event", "push"),
    ]);
    let mut event = event("header/1", "{}", &headers);
    event.query = "a=1".into();
    let copy = copy_of(&event);
    let headers: Vec<_> = copy.headers.pairs().collect();
    let id = header(&copy, WEBHOOK_ID_HEADER).unwrap();
    let expected = [
        ("content-type", "application/json"),
        ("x-github-event", "push"),
        ("webhook-id", id),
        ("zen-ingestor", "shop/stripe"),
        ("zen-event-id", "header/1"),
        ("zen-received-at", "1970-01-01T00:00:01.5Z"),
        ("zen-hops", "1"),
        ("zen-method", "POST"),
        ("zen-query", "a=1"),
    ];
    assert_eq!(headers, expected);
    assert!(copy.query.is_empty());
}

#[test]
fn the_id_is_equal_in_every_region() {
    let id = |uid, destination, event: &Event| {
        let copy = copies(&[queue_of(uid, destination, None, None)], event)
            .events
            .remove(0);
        header(&copy, WEBHOOK_ID_HEADER).unwrap().to_owned()
    };
    let first = event("header/1", "{}", &[]);
    let here = id("uid", "billing", &first);
    // Receivers have stored these ids, so the hash must never change.
    assert_eq!(here, "9b363085-9ba8-89bc-a033-d6cc2b9a8baa");
    assert_eq!(here, id("other-region", "billing", &first));
    assert_ne!(here, id("uid", "archive", &first));
    assert_ne!(here, id("uid", "billing", &event("header/2", "{}", &[])));
    assert_ne!(here, id("uid", "billing", &event("header/1", "[]", &[])));
    let rewritten = ["{}", "[]"].map(|body| id("uid", "billing", &event("stripe/1", body, &[])));
    assert_eq!(rewritten[0], rewritten[1]);
}

#[test]
fn the_fourth_destination_is_a_loop() {
    for (hops, is_loop) in [
        ("2", false),
        ("3", true),
        ("4294967295", true),
        ("x", false),
    ] {
        let copy = copy_of(&event("header/1", "{}", &[("zen-hops", hops)]));
        assert_eq!(has_looped(&copy), is_loop, "{hops}");
    }
}

#[test]
fn events_that_an_earlier_release_has_stored_keep_their_webhook_id() {
    for (event_id, expected) in [
        ("paypal/t-1", "d4a6c32f-5dfd-8bee-8353-a1d2d45cde49"),
        ("shopify/e-1", "ebc8213b-2f71-81c5-83cf-c215b8df6a98"),
        ("header/d-1", "08d7a95c-67df-864d-9eba-cb4c16267413"),
    ] {
        let stored = event(event_id, r#"{"id":"WH-1"}"#, &[]);
        assert_eq!(webhook_id(&stored, "shop", "stripe", "billing"), expected);
    }
}

#[test]
fn a_shared_event_gets_the_operations_of_a_webhook_and_its_message_names_them() {
    let when = SharingCondition::new("body.files.all(it, it != subscriber.namespace)").unwrap();
    let passes = |files| {
        let body = serde_json::json!({ "files": vec!["file"; files] }).to_string();
        let copy = event("header/1", &body, &[]);
        let record = base::RecordId {
            log: base::LogId(1),
            position: base::Position(1),
        };
        let team = TeamVariable::new("shop", &[].into());
        when.for_event(&SharedEvent::new(&copy, record))
            .passes(&team)
    };
    assert_eq!(passes(10_000), Ok(true));
    let why = passes(100_000).unwrap_err();
    assert!(why.contains("more than 100000 operations"), "{why}");
}

/// Returns a batch that `split` has left whole, with the type of its first entry.
fn unsplit_batch() -> Event {
    let headers = [("zen-event-type", "a"), ("x-account", "7")];
    let mut batch = event("header/1", r#"[{"to":"a"},{"to":"b"},]"#, &headers);
    set_unsplit(&mut batch, true);
    batch
}

#[test]
fn no_when_decides_for_a_whole_batch_by_its_entries() {
    for (when, sent, withheld) in [
        (None, 1, 0),
        (Some("headers['x-account'] == '7'"), 1, 0),
        (Some("false"), 0, 0),
        (Some("body.exists(it, it.to == 'a')"), 0, 1),
        (Some("body[0].to == 'b'"), 0, 1),
        (Some("headers['zen-event-type'] == 'b'"), 0, 1),
        (Some("headers.exists(it, headers[it] == 'a')"), 0, 1),
    ] {
        let queues = [queue_of("uid", "partner", when, None)];
        let made = copies(&queues, &unsplit_batch());
        let counts = (made.events.len(), made.withheld.len());
        assert_eq!(counts, (sent, withheld), "{when:?}");
        for (copy, letter) in &made.withheld {
            assert!(letter.message.contains("`split`"), "{when:?}");
            assert!(queues[0].reconsider(copy).is_err(), "{when:?}");
        }
    }
}

#[test]
fn neither_subscribers_nor_templates_read_a_whole_batch() {
    let copy = copy_of(&unsplit_batch());
    let record = base::RecordId {
        log: base::LogId(1),
        position: base::Position(1),
    };
    let shared = SharedEvent::new(&copy, record);
    let when = SharingCondition::new("body.exists(it, it.to == subscriber.namespace)").unwrap();
    let team = TeamVariable::new("a", &[].into());
    let why = when.for_event(&shared).passes(&team).unwrap_err();
    assert!(why.contains("`split`"), "{why}");

    let queues = [queue_of("team", "own", Some("body[0].to == 'a'"), None)];
    assert_eq!(shared.copies(&queues, shared.request()).withheld.len(), 1);

    assert!(inputs_of_copy(&copy, Scope::REQUEST).is_err());
    assert!(inputs_of_copy(&copy, Scope::default()).is_ok());
}

#[test]
fn a_sender_cannot_mark_its_request_as_a_whole_batch() {
    let mut request = event("header/1", "[1]", &[(UNSPLIT_HEADER, "true")]);
    set_unsplit(&mut request, false);
    let queues = [queue_of("uid", "partner", Some("body[0] == 1"), None)];
    assert_eq!(copies(&queues, &request).events.len(), 1);
}
