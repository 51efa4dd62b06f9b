//! Makes the error of a connection that closes after the request was written.
//!
//! It holds a `hyper::Error`, which can be neither built nor cloned. So the real guard meets such a connection each time.

use std::time::Duration;

use bytes::Bytes;
use fetch::{Bounds, KeepAlive, SsrfGuard};
use http::Request;
use http_body_util::Full;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    net::TcpListener,
    time::timeout,
};

/// The time is real, and generous for a busy machine.
const BOUNDS: Bounds = Bounds {
    bytes: 0,
    time: Duration::from_mins(1),
};

/// Blocks the simulation's thread, so that its clock and its tasks stand still meanwhile.
pub(super) fn broken_connection() -> fetch::Error {
    let thread = std::thread::spawn(|| {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().unwrap();
        runtime.block_on(send_to_closing_listener())
    });
    thread.join().unwrap()
}

async fn send_to_closing_listener() -> fetch::Error {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let guard = SsrfGuard::new(fetch::Options::default());
    let guard = guard.to_own_listener(listener.local_addr().unwrap());
    let request = Request::post("http://service.test/").body(Full::<Bytes>::default());
    let mut connection = KeepAlive::default();
    let (response, closed) = tokio::join!(
        guard.send(request.unwrap(), BOUNDS, &[], &mut connection),
        timeout(BOUNDS.time, close_after_request(listener)),
    );
    assert!(closed.is_ok(), "no request came: {response:?}");
    response.unwrap_err()
}

async fn close_after_request(listener: TcpListener) {
    let (socket, _) = listener.accept().await.unwrap();
    let mut lines = BufReader::new(socket).lines();
    while !lines.next_line().await.unwrap().unwrap().is_empty() {}
}
