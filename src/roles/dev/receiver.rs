//! Receives the sample Destination's messages, as a chat would, and forwarded requests, as a service would, so that
//! `zen-fabric dev` can print them.

use std::net::SocketAddr;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, State},
    routing::post,
};
use http::{HeaderMap, StatusCode};
use ipnet::IpNet;
use serde_json::Value;
use tokio::{
    net::TcpListener,
    sync::{Mutex, mpsc},
};
use tracing::warn;

use base::tasks::Tasks;
use decide::text::clip;

/// Maximum number of unprinted messages of the sample Destination. Further ones are refused, and sent again later.
const MAX_MESSAGES: usize = 16;

/// Text before each line of a message from the sample Destination on the terminal.
const LINE_PREFIX: &str = "  │ ";

/// Path at which forwarded requests are received. It tells this receiver's URL from one of the user's.
pub(super) const SERVICE_PATH: &str = "/printed-by-dev";

/// Maximum size of a forwarded request, above that of every Ingestor.
const MAX_BODY_BYTES: usize = 32 << 20;

/// Number of characters of a forwarded header or body that are printed.
const PRINTED_CHARS: usize = 400;

pub(super) struct Receiver {
    pub(super) address: SocketAddr,
    messages: Mutex<mpsc::Receiver<String>>,
}

pub(super) fn service_url(receiver: SocketAddr) -> String {
    format!("http://{receiver}{SERVICE_PATH}")
}

/// Returns the networks to which the Destinations of `dev` may send although they aren't public: those of this
/// machine.
pub(super) fn loopback_networks() -> Vec<IpNet> {
    let networks = ["127.0.0.0/8", "::1/128"];
    networks.iter().flat_map(|text| text.parse()).collect()
}

impl Receiver {
    /// Starts the HTTP endpoint of the sample Destination on a free port of the loopback interface.
    pub(super) async fn start(tasks: &Tasks) -> std::io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        let address = listener.local_addr()?;
        let (sender, messages) = mpsc::channel(MAX_MESSAGES);
        let router = Router::new()
            .route("/", post(receive_message))
            .route(SERVICE_PATH, post(receive_request))
            .layer(DefaultBodyLimit::max(MAX_BODY_BYTES));
        let stop = tasks.token();
        tasks.spawn("dev: chat", async move {
            let serving = axum::serve(listener, router.with_state(sender));
            if let Err(error) = serving.with_graceful_shutdown(stop.cancelled_owned()).await {
                warn!(%error, "the chat of the sample Destination takes nothing more");
            }
        });
        Ok(Self {
            address,
            messages: Mutex::new(messages),
        })
    }

    /// Returns the next message from the sample Destination, as text for the terminal.
    pub(super) async fn next_message(&self) -> String {
        match self.messages.lock().await.recv().await {
            Some(message) => message,
            None => std::future::pending().await,
        }
    }
}

async fn receive_message(
    State(sender): State<mpsc::Sender<String>>,
    Json(message): Json<Value>,
) -> StatusCode {
    print(&sender, terminal_text(&message))
}

async fn receive_request(
    State(sender): State<mpsc::Sender<String>>,
    headers: HeaderMap,
    body: Bytes,
) -> StatusCode {
    print(&sender, request_text(&headers, &body))
}

fn print(sender: &mpsc::Sender<String>, text: String) -> StatusCode {
    match sender.try_send(text) {
        Ok(()) => StatusCode::OK,
        Err(_full) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Returns a forwarded request's headers and the beginning of its body, without control characters.
fn request_text(headers: &HeaderMap, body: &[u8]) -> String {
    let headers = headers
        .iter()
        .map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())));
    let body = String::from_utf8_lossy(body).into_owned();
    let mut text = "the service receives:".to_owned();
    for line in headers.chain([String::new(), body]) {
        text.extend(["\n", LINE_PREFIX, &clip(&line, PRINTED_CHARS)]);
    }
    text
}

/// Returns the text of a message in Slack's format. It comes from events, so control characters are replaced:
/// nothing in it may steer the terminal.
fn terminal_text(message: &Value) -> String {
    let blocks = message.get("blocks").and_then(Value::as_array);
    let texts = blocks.into_iter().flatten();
    let texts = texts.filter_map(|block| block.pointer("/text/text")?.as_str());
    let mut text = "the Destination terminal sends:".to_owned();
    for line in texts.flat_map(str::lines) {
        text.extend(["\n", LINE_PREFIX, &line.replace(char::is_control, " ")]);
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{HeaderMap, request_text, terminal_text};

    #[test]
    fn control_characters_are_not_printed() {
        let text = json!({ "text": { "text": "a\u{1b}[2J\nb" } });
        let printed = terminal_text(&json!({ "blocks": [text] }));
        assert_eq!(printed, "the Destination terminal sends:\n  │ a [2J\n  │ b");
        let printed = request_text(&HeaderMap::new(), b"a\x1b[2J");
        assert_eq!(printed, "the service receives:\n  │ \n  │ a [2J");
    }
}
