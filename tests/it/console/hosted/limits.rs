//! Tests how much of a hosted console one person, and all people, can take.

use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

use super::{
    login::{Hosted, URL},
    start,
};
use crate::common::{assert_contains, eventually, soon};

/// A search whose route waits for the body.
pub(super) struct OpenRequest(BufReader<TcpStream>);

impl OpenRequest {
    pub(super) async fn begin(hosted: &Hosted, token: &str) -> Self {
        let stream = TcpStream::connect(&hosted.address).await.unwrap();
        let mut open = Self(BufReader::new(stream));
        let head = format!(
            "POST /api/namespaces/shop/events/search HTTP/1.1\r\nhost: zen.example.com\r\n\
             authorization: Bearer {token}\r\norigin: {URL}\r\nzen-console: 1\r\n\
             content-type: application/json\r\ncontent-length: 2\r\nexpect: 100-continue\r\n\r\n"
        );
        open.0.write_all(head.as_bytes()).await.unwrap();
        assert_eq!(open.line().await, "HTTP/1.1 100 Continue\r\n");
        assert_eq!(open.line().await, "\r\n");
        open
    }

    /// Sends the body, and returns the first line of the answer.
    pub(super) async fn finish(mut self) -> String {
        self.0.write_all(b"{}").await.unwrap();
        self.line().await
    }

    async fn line(&mut self) -> String {
        let mut line = String::new();
        let reading = self.0.read_line(&mut line);
        soon("the console answers", reading).await.unwrap();
        line
    }
}

#[tokio::test]
async fn a_person_gets_six_requests_at_once_and_holds_up_nobody_else() {
    let (hosted, issuer, _api) = start(json!({})).await;
    let [ann, bob] = ["ann@example.com", "bob@example.com"].map(|it| issuer.token(it, &["sre"]));
    let mut open = Vec::new();
    for _ in 0..6 {
        open.push(OpenRequest::begin(&hosted, &ann).await);
    }
    let refused = hosted.get(&ann, "/api/me").await;
    assert_eq!(refused.status, 429);
    assert_contains(&refused.text(), "you have 6 requests running");
    assert_eq!(hosted.get(&bob, "/api/me").await.status, 200);
    // A browser loads dozens of scripts at once.
    assert_eq!(hosted.get(&ann, "/web/page.js").await.status, 200);

    drop(open.pop().unwrap());
    eventually("a request that is given up makes room", async || {
        hosted.get(&ann, "/api/me").await.status == 200
    })
    .await;
}

#[tokio::test]
async fn beyond_200_people_a_newcomer_gets_429_and_the_others_go_on() {
    let (hosted, issuer, api) = start(json!({})).await;
    let token = |number: usize| issuer.token(&format!("{number}@example.com"), &["sre"]);
    for number in 0..200 {
        assert_eq!(hosted.get(&token(number), "/api/me").await.status, 200);
    }
    let refused = hosted.get(&token(200), "/api/me").await;
    assert_eq!(refused.status, 429);
    assert_contains(&refused.text(), "ui.replicas");
    assert_eq!(hosted.get(&token(0), "/api/me").await.status, 200);
    assert_contains(&hosted.admin("/metrics").await, "zen_fabric_ui_people 200");

    let mut lists = api.requests_for_people();
    lists.retain(|it| it.uri().path() == "/api/v1/namespaces");
    assert_eq!(lists.len(), 1, "people with the same groups share a review");
}
