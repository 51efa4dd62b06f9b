//! A service that records all requests, and answers as a test says.

use std::{fmt, io, net::SocketAddr, sync::Arc};

use axum::{
    Router,
    body::Bytes,
    response::{IntoResponse, Response},
};
use http::{Request, StatusCode, request::Parts};
use parking_lot::Mutex;
use tokio_rustls::TlsAcceptor;

use crate::server::Server;

type Answering = Box<dyn Fn(&Request<Bytes>) -> Response + Send>;

struct Recorded {
    answer: Answering,
    /// Each with the status that it got.
    requests: Vec<(Request<Bytes>, StatusCode)>,
}

pub struct Recorder {
    pub address: SocketAddr,
    /// Without a path.
    pub url: String,
    server: Server,
    state: Arc<Mutex<Recorded>>,
}

fn boxed<R: IntoResponse>(answer: impl Fn(&Request<Bytes>) -> R + Send + 'static) -> Answering {
    Box::new(move |request| answer(request).into_response())
}

impl Recorder {
    pub fn start<R: IntoResponse>(
        tls: Option<TlsAcceptor>,
        answer: impl Fn(&Request<Bytes>) -> R + Send + 'static,
    ) -> io::Result<Self> {
        let state = Arc::new(Mutex::new(Recorded {
            answer: boxed(answer),
            requests: Vec::new(),
        }));
        let recorded = Arc::clone(&state);
        let record = async move |head: Parts, body: Bytes| {
            let (request, mut recorded) = (Request::from_parts(head, body), recorded.lock());
            let response = (recorded.answer)(&request);
            recorded.requests.push((request, response.status()));
            response
        };
        let server = Server::start(Router::new().fallback(record), tls)?;
        Ok(Self {
            address: server.address(),
            url: server.url(),
            server,
            state,
        })
    }

    /// Changes how later requests are answered.
    pub fn answer_with<R: IntoResponse>(
        &self,
        answer: impl Fn(&Request<Bytes>) -> R + Send + 'static,
    ) {
        self.state.lock().answer = boxed(answer);
    }

    #[must_use]
    pub fn connections(&self) -> usize {
        self.server.connections()
    }

    #[must_use]
    pub fn requests(&self) -> Vec<Request<Bytes>> {
        self.answered_with(|_| true)
    }

    /// Returns the requests that got a 2xx.
    #[must_use]
    pub fn accepted(&self) -> Vec<Request<Bytes>> {
        self.answered_with(|status| status.is_success())
    }

    #[must_use]
    pub fn refused(&self) -> Vec<Request<Bytes>> {
        self.answered_with(|status| !status.is_success())
    }

    fn answered_with(&self, is_wanted: fn(StatusCode) -> bool) -> Vec<Request<Bytes>> {
        let state = self.state.lock();
        let wanted = state.requests.iter().filter(|(_, it)| is_wanted(*it));
        wanted.map(|(request, _)| request.clone()).collect()
    }
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Recorder").field(&self.url).finish()
    }
}
