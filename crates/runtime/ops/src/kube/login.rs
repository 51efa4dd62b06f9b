//! Sends requests as the user of a kubeconfig. After a 401 it renews the credentials and retries once. If that doesn't
//! help, the response says what to do.
//!
//! The crate kube can't be told to renew credentials, and its errors quote a plugin's output. So they are loaded here.

mod credentials;
mod plugin;
mod renewal;
#[cfg(test)]
mod tests;
mod transport;
mod values;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Either, Full, Limited};
use hyper::body::Incoming;
use kube::{Client, Config, client::Body};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tower::{BoxError, ServiceExt as _};

use self::{
    credentials::{Credentials, Source},
    renewal::Renewal,
    transport::Transport,
};
use super::call::error_chain_text;
use pki::Identity;

/// Bytes of a 401 that are read to see who has sent it. A proxy's login page fits.
const MAX_REFUSAL_BYTES: usize = 1 << 20;

type ApiResponse = Response<Either<Incoming, Full<Bytes>>>;

struct Login {
    config: Config,
    renewal: Arc<Renewal>,
    /// The connections, and the client certificate with which they are opened.
    transport: Mutex<(Transport, Option<Identity>)>,
}

/// Returns a client. A credential plugin runs before that, so that no request times out while its user logs in.
pub(super) fn client(mut config: Config) -> Result<Client, BoxError> {
    let renewal = Renewal::start(Source::take_from(&mut config.auth_info)?)?;
    let identity = renewal.current().identity.clone();
    let namespace = config.default_namespace.clone();
    let login = Arc::new(Login {
        transport: Mutex::new((transport::build(&config, identity.clone())?, identity)),
        config,
        renewal,
    });
    let service = tower::service_fn(move |request| Arc::clone(&login).send(request));
    Ok(Client::new(service, namespace))
}

impl Login {
    async fn send(self: Arc<Self>, request: Request<Body>) -> Result<ApiResponse, BoxError> {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head, body.collect_bytes().await?);
        let first = match self.renewal.unexpired().await {
            Ok(credentials) => credentials,
            Err(why) => return Ok(unauthorized(&why)),
        };
        if let Some(response) = self.attempt(request.clone(), &first).await? {
            return Ok(response);
        }
        let second = match self.renewal.replace(&first).await {
            Ok(credentials) => credentials,
            Err(why) => return Ok(unauthorized(&why)),
        };
        // A 401 proves that nothing was done, so a write may be retried too.
        if second != first
            && let Some(response) = self.attempt(request, &second).await?
        {
            return Ok(response);
        }
        Ok(unauthorized(&format!(
            "the API server doesn't accept the kubeconfig's credentials, which may have expired: {}",
            self.renewal.source.remedy()
        )))
    }

    /// Sends a request once. `None`: the API server has refused the credentials.
    async fn attempt(
        &self,
        request: Request<Bytes>,
        credentials: &Credentials,
    ) -> Result<Option<ApiResponse>, BoxError> {
        let is_for_pod = request.uri().path().contains("/proxy/");
        let sending = self.begin(request, credentials)?;
        let response = sending.await.map_err(with_tls_advice)?;
        if response.status() != StatusCode::UNAUTHORIZED {
            self.renewal.note_accepted();
            return Ok(Some(response.map(Either::Left)));
        }
        if !is_for_pod {
            return Ok(None);
        }
        // The API server's own refusal is a `Status`. A Pod's says nothing about these credentials.
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_REFUSAL_BYTES).collect().await?;
        let body = body.to_bytes();
        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let is_from_pod = json.get("kind").is_none_or(|kind| kind != "Status");
        Ok(is_from_pod.then(|| Response::from_parts(head, Either::Right(Full::new(body)))))
    }

    fn begin(
        &self,
        mut request: Request<Bytes>,
        credentials: &Credentials,
    ) -> Result<BoxFuture<'static, Result<Response<Incoming>, BoxError>>, BoxError> {
        if let Some(bearer) = credentials.bearer.clone() {
            request.headers_mut().insert(header::AUTHORIZATION, bearer);
        }
        let (transport, identity) = &mut *self.transport.lock();
        if *identity != credentials.identity {
            *transport = transport::build(&self.config, credentials.identity.clone())?;
            identity.clone_from(&credentials.identity);
        }
        Ok(Box::pin(transport.clone().oneshot(request.map(Body::from))))
    }
}

/// Returns a 401 in the API server's form, whose message all callers show.
fn unauthorized(message: &str) -> ApiResponse {
    let status = json!({
        "apiVersion": "v1", "kind": "Status", "status": "Failure",
        "code": 401, "reason": "Unauthorized", "message": message,
    });
    let mut response = Response::new(Either::Right(Full::from(status.to_string())));
    *response.status_mut() = StatusCode::UNAUTHORIZED;
    response
}

fn with_tls_advice(error: BoxError) -> BoxError {
    let why = error_chain_text(&*error);
    let name_ca = "name it in the kubeconfig's certificate-authority";
    let name_client = "name one in the kubeconfig's client-certificate";
    match pki::advice(&why, name_ca, name_client) {
        Some(advice) => format!("{why}; {advice}").into(),
        None => error,
    }
}
