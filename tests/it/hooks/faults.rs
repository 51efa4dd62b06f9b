//! Tests that wrong settings and broken providers give a clear report after few requests.

use ::hooks::Failure;
use outbound::hooks::GuardedTransport;

use super::{
    provider::{answer, with_header},
    *,
};

#[test]
fn a_secret_that_can_not_be_used_says_why() {
    let (token, good) = (("hook-token", TOKEN), secret(0));
    for (values, why) in [
        (&[("hook-secret", &*good)][..], "has no key hook-token"),
        (&[token, ("secret", &good)], "has no key hook-secret"),
        (&[token, ("hook-secret", "short")], "less than 32 bytes"),
        (&[token, ("hook-secret", TOKEN)], "has the token as"),
        (&[("hook-token", "a b")], "visible ASCII"),
    ] {
        assert_contains(&credentials(values).unwrap_err(), why);
    }
    let with_line_end = credentials(&[token, ("hook-secret", &format!("{good}\n"))]);
    assert_eq!(with_line_end, credentials(&[token, ("hook-secret", &good)]));
}

#[test]
fn a_token_goes_to_listed_origins_alone() {
    let listed = ["https://git.example.test:443".to_owned()];
    for (url, is_allowed) in [
        ("https://Git.example.test/sub/", true),
        ("http://git.example.test", false),
        ("https://git.example.test:8443", false),
        ("https://git.example.test.other.test", false),
    ] {
        let wanted = wanted_with(register(Gitea, url, &["push"]), TOKEN, &secret(0));
        assert_eq!(wanted.check(&listed).is_ok(), is_allowed, "{url}");
        assert!(wanted.check(&[]).is_err());
    }
}

#[test]
fn a_public_provider_gets_no_endpoint_without_tls() {
    let register = json!({ "github": { "repository": "octo/shop" }, "events": ["push"] });
    let credentials = credentials(&[("hook-token", TOKEN), ("hook-secret", &secret(0))]);
    let register = serde_json::from_value(register).unwrap();
    let wanted = Wanted::new(&register, "http://a.test/hooks/a/b", credentials.unwrap());
    let defaults = config::Gateway::default().hook_hosts.0;
    let Err(Failure::Refused(why)) = wanted.check(&defaults) else {
        panic!("it isn't refused");
    };
    assert_contains(&why, "github.com would send events over the internet");
}

#[tokio::test(start_paused = true)]
async fn a_refusal_says_what_to_change_and_hides_the_token() {
    let wrong_token = "tok_0a1b2c3d4e5f60718293a4b5c6d7e8f9";
    let other = json!({ "github": { "repository": "octo/other", "url": API }, "events": ["push"] });
    for (kind, register, token, part) in [
        (
            Github,
            register(Github, API, &["push"]),
            wrong_token,
            "401 Unauthorized: put a valid token",
        ),
        (Github, other, TOKEN, "404 Not Found: check the name"),
        (
            Gitlab,
            register(Gitlab, API, &["psuh"]),
            TOKEN,
            "doesn't know the event psuh",
        ),
    ] {
        let gateway = World::new(kind).gateway();
        gateway.run(wanted_with(register, token, &secret(0)));
        sleep(START).await;
        gateway.assert_says("Refused", part);
    }
}

#[tokio::test(start_paused = true)]
async fn a_redirected_write_names_the_new_place() {
    let world = World::new(Github);
    world.state().fault = |request| {
        let moved = with_header(answer(307, ""), "location", "/repos/octo/store/hooks");
        (request.method() != "GET").then_some(moved)
    };
    let gateway = world.gateway();
    gateway.run(wanted(Github, 0));
    sleep(START).await;
    gateway.assert_says("Refused", "points to /repos/octo/store/hooks");
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_api_is_reported_after_three_rounds_and_survives_a_restart() {
    let (world, gateway) = World::with_hook(Github).await;
    world.state().fault = |_| Some(answer(502, "<html>"));
    gateway.rounds(2).await;
    assert_eq!(gateway.reasons(), ["AsExpected"]);
    gateway.rounds(1).await;
    gateway.assert_says(
        "ProviderUnavailable",
        "answers 502 Bad Gateway; the gateway",
    );
    gateway.run(wanted(Github, 1));
    gateway.rounds(1).await;
    world.state().fault = |_| None;
    gateway.rounds(1).await;
    let reasons = ["AsExpected", "ProviderUnavailable", "AsExpected"];
    assert_eq!(gateway.reasons(), reasons);
}

#[tokio::test(start_paused = true)]
async fn a_log_without_end_is_read_for_500_pages() {
    let (world, gateway) = World::with_hook(Github).await;
    world.state().fault = |request| {
        let entry = json!([{ "id": 1, "guid": "a", "delivered_at": "2099-01-01T00:00:00Z", "status_code": 200 }]);
        let page = with_header(answer(200, entry), "link", "</?cursor=a>; rel=\"next\"");
        request.uri().path().ends_with("deliveries").then_some(page)
    };
    world.state().requests.clear();
    gateway.rounds(1).await;
    gateway.assert_says("DeliveriesFailed", "the log has more than 500 new pages");
    assert_eq!(world.state().requests.len(), 501);
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_never_answers_is_unavailable() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let api = format!("http://{}", listener.local_addr().unwrap());
    let loopback = ["127.0.0.0/8".parse().unwrap()];
    let transport = GuardedTransport::new(&fetch::Options::default(), &loopback);
    let clock = World::new(Github).clock;
    let gateway = Gateway::new(&api, INTERVAL, Arc::new(transport), clock);
    let register = register(Github, &api, &["push"]);
    gateway.run(wanted_with(register, TOKEN, &secret(0)));
    gateway.rounds(3).await;
    gateway.assert_says("ProviderUnavailable", "that gateways may reach it");
    listener.set_nonblocking(true).unwrap();
    assert!(listener.incoming().map_while(Result::ok).count() <= 3);
}

#[tokio::test(start_paused = true)]
async fn a_private_endpoint_at_gitlab_and_a_star_at_gitea_are_explained() {
    let world = World::new(Gitlab);
    world.state().fault = |request| {
        let refusal = || answer(422, json!({ "error": "Invalid url given" }));
        (request.method() == "POST").then(refusal)
    };
    let gateway = world.gateway();
    gateway.run(wanted(Gitlab, 0));
    sleep(START).await;
    gateway.assert_says("Refused", "Allow requests to the local network");

    let (world, gateway) = World::with_hook(Gitea).await;
    gateway.run(wanted_with(register(Gitea, API, &["*"]), TOKEN, &secret(0)));
    sleep(START).await;
    gateway.assert_says("Refused", "Gitea has no event `*`");
    assert_eq!(world.state().hook().events, ["push"]);
}
