//! Tests a gateway whose credentials the API server doesn't accept any more.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response};
use http_body::Frame;
use kube::{Client, client::Body, core::Status};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};
use tower::BoxError;
use zen_fabric::ops::ready::Readiness;

use super::world::{Answer, World, answer, github, request, soon, until};

/// Body of a watch's answer. Once the test's API server refuses the gateway's credentials, the watch ends instead
/// of sending its next event.
struct Watched {
    body: Body,
    refused: Arc<AtomicBool>,
}

impl http_body::Body for Watched {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        Poll::Ready(if self.refused.load(Ordering::SeqCst) {
            None
        } else {
            frame.map(|frame| frame.map_err(Into::into))
        })
    }
}

fn client(world: &World, refused: &Arc<AtomicBool>) -> Client {
    let (inner, refused) = (world.client.clone(), Arc::clone(refused));
    let service = tower::service_fn(move |request: Request<Body>| {
        let (inner, refused) = (inner.clone(), Arc::clone(&refused));
        async move {
            if refused.load(Ordering::SeqCst) {
                let status = Status::failure("Unauthorized", "Unauthorized").with_code(401);
                let body = Body::from(serde_json::to_vec(&status).unwrap());
                let body = Watched {
                    body,
                    refused: Arc::default(),
                };
                return Ok(Response::builder().status(401).body(body).unwrap());
            }
            let response = inner.send(request).await.map_err(BoxError::from)?;
            Ok::<_, BoxError>(response.map(|body| Watched { body, refused }))
        }
    });
    Client::new(service, "default")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_endpoint_that_the_gateway_may_not_see_is_not_called_unknown() {
    let world = World::new().await;
    world.github().await;
    let refused = Arc::<AtomicBool>::default();
    let readiness = Readiness::new();
    let gateway = world.gateway_of(client(&world, &refused), &readiness).await;
    let ready = || readiness.waiting().is_empty();
    until("the gateway is ready", ready).await;
    let unknown = async |status| -> Answer {
        let waiting = async {
            loop {
                let mut stream = TcpStream::connect(gateway.address()).await.unwrap();
                let post = request("POST", "/hooks/team/another", &[], b"{}");
                stream.write_all(&post).await.unwrap();
                let answer = answer(&mut stream).await;
                if answer.status == status {
                    return answer;
                }
                // Each wrong answer counts against this address.
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        soon("another status than before", waiting).await
    };
    unknown(404).await;

    refused.store(true, Ordering::SeqCst);
    // Its watch ends with this, and it isn't shown what it is.
    world.serve("another", github()).await;
    let answer = unknown(503).await;
    assert_eq!(answer.json()["title"], "Not able to look up endpoints");
    assert!(answer.header("retry-after").is_some());
    // What it knows goes on.
    let known = world.deliver_to(gateway.address(), "d", b"{}").await;
    assert_eq!(known.status, 202);

    refused.store(false, Ordering::SeqCst);
    unknown(401).await;
}
