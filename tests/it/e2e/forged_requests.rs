//! Tests the log of a gateway that gets many webhooks with an old secret: it reports them, but not with a line for
//! each request.

use http::{Request, StatusCode};
use http_body_util::Full;

use super::dev::Dev;
use crate::common::{found, web::Sender};

#[tokio::test]
async fn flood_leaves_few_log_lines() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let (url, _) = dev.sample().await;
    let sender = Sender::new();
    let mut ids = Vec::new();
    for number in 0..300 {
        let id = number.to_string();
        let answer = sender.push(&url, "the-old-secret", &id, "{}").await;
        let answer = answer.unwrap();
        assert_eq!(answer.status, StatusCode::UNAUTHORIZED);
        ids.push(answer.header("x-request-id").unwrap().to_owned());
    }
    let lines = || {
        let text = dev.output();
        let ours = text.lines().filter(|line| line.contains("bad_signature"));
        ours.map(str::to_owned).collect::<Vec<_>>()
    };
    let first = lines().remove(0);
    for part in ["demo/github", "127.0.0.1", &ids[0], "X-Hub-Signature-256"] {
        assert!(first.contains(part), "{part}: {first}");
    }
    // The others are told together.
    let last = found("the log says how many had no line", async || {
        lines().into_iter().find(|line| line.contains("left_out"))
    });
    let last = last.await;
    assert!(lines().len() <= 10, "{:#?}", lines());
    assert!(ids.iter().any(|id| last.contains(id)), "{last}");
    let unsigned = Request::post(&url).header("content-type", "application/json");
    let answer = sender.send(unsigned.body(Full::from("{}")).unwrap()).await;
    assert_eq!(answer.unwrap().status, StatusCode::UNAUTHORIZED);
    assert!(dev.observed().await.is_empty(), "none of them passes");
}
