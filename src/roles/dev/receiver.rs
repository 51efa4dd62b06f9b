//! Receives the sample Destination's messages, as a chat would, so that `zen-fabric dev` can print them.

use axum::{Json, Router, extract::State, routing::post};
use ipnet::IpNet;
use serde_json::Value;
use tokio::{
    net::TcpListener,
    sync::{Mutex, mpsc},
};
use tracing::warn;

use base::tasks::Tasks;

/// Maximum number of unprinted messages of the sample Destination. Further ones are refused, and sent again later.
const MAX_MESSAGES: usize = 16;

/// Text before each line of a message from the sample Destination on the terminal.
const LINE_PREFIX: &str = "  │ ";

pub(super) struct Receiver {
    pub(super) url: String,
    messages: Mutex<mpsc::Receiver<String>>,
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
        let url = format!("http://{}/", listener.local_addr()?);
        let (sender, messages) = mpsc::channel(MAX_MESSAGES);
        let router = Router::new().route("/", post(receive_message));
        let stop = tasks.token();
        tasks.spawn("dev: chat", async move {
            let serving = axum::serve(listener, router.with_state(sender));
            if let Err(error) = serving.with_graceful_shutdown(stop.cancelled_owned()).await {
                warn!(%error, "the chat of the sample Destination takes nothing more");
            }
        });
        Ok(Self {
            url,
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
) -> http::StatusCode {
    match sender.try_send(terminal_text(&message)) {
        Ok(()) => http::StatusCode::OK,
        Err(_full) => http::StatusCode::SERVICE_UNAVAILABLE,
    }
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

    use super::terminal_text;

    #[test]
    fn control_characters_are_not_printed() {
        let text = json!({ "text": { "text": "a\u{1b}[2J\nb" } });
        let printed = terminal_text(&json!({ "blocks": [text] }));
        assert_eq!(printed, "the Destination terminal sends:\n  │ a [2J\n  │ b");
    }
}
