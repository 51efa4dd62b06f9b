//! Writes to a subject of NATS, and waits for the acknowledgement of the `JetStream` stream that covers it.

use std::{error::Error as _, io, sync::Arc, time::Duration};

use async_nats::{
    ConnectError, ConnectErrorKind, ConnectOptions, HeaderMap, HeaderName, HeaderValue,
    ServerError, Subject,
    connection::State,
    header::NATS_MESSAGE_ID,
    jetstream::{
        self, ErrorCode,
        context::{ContextBuilder, PublishError, PublishErrorKind},
        publish::PublishAck,
    },
};
use parking_lot::Mutex;
use secrecy::ExposeSecret as _;

use crate::{CLIENT_NAME, Error, ErrorKind, NatsLogin, NatsTarget, Tls};
use base::{Event, PackedHeaders};
use decide::forward::{WEBHOOK_ID_HEADER, original_value};

/// Longest wait for an acknowledgement. The event is then sent again, well within a stream's duplicate window.
const ACK_TIMEOUT: Duration = Duration::from_secs(10);

/// The third ping without an answer ends a connection, and frees the messages that it still has to write.
const PING_EVERY: Duration = Duration::from_secs(10);

/// More than the queues of a namespace can have under way, so that no event waits for the library's own limit.
const MAX_UNACKNOWLEDGED: usize = 65_536;

pub(crate) struct NatsClient {
    client: async_nats::Client,
    jetstream: jetstream::Context,
    subject: Subject,
    /// The server's last complaint about a missing right. It comes apart from the message, which just gets no answer.
    denial: Arc<Mutex<Option<String>>>,
}

impl NatsClient {
    pub(crate) async fn connect(
        servers: &[String],
        tls: Option<&Tls>,
        target: &NatsTarget,
    ) -> Result<Self, Error> {
        let denial = Arc::<Mutex<Option<String>>>::default();
        let last_denial = Arc::clone(&denial);
        let mut options = options_with(target.login.as_ref())?
            .name(CLIENT_NAME)
            .ping_interval(PING_EVERY)
            // One try for each server. Without a limit, a dropped client would go on trying for ever.
            .max_reconnects(servers.len())
            .event_callback(move |event| {
                if let async_nats::Event::ServerError(ServerError::Other(text)) = event
                    && text.to_ascii_lowercase().contains("permissions violation")
                {
                    *last_denial.lock() = Some(text);
                }
                std::future::ready(())
            });
        if let Some(tls) = tls {
            options = options
                .require_tls(true)
                .tls_client_config(tls.client_config()?);
        }
        if target.is_handshake_first {
            options = options.tls_first();
        }
        let client = options.connect(servers).await?;
        let jetstream = ContextBuilder::new()
            .timeout(ACK_TIMEOUT)
            .ack_timeout(ACK_TIMEOUT)
            .max_ack_inflight(MAX_UNACKNOWLEDGED)
            .build(client.clone());
        Ok(Self {
            client,
            jetstream,
            subject: target.subject.as_str().into(),
            denial,
        })
    }

    pub(crate) async fn send(&self, copy: Event, subject_suffix: &str) -> Result<(), Error> {
        let subject = match subject_suffix {
            "" => self.subject.clone(),
            suffix => format!("{}{suffix}", self.subject).into(),
        };
        let headers = to_headers(&copy.headers);
        let publishing = async {
            let published =
                self.jetstream
                    .publish_with_headers(subject.clone(), headers, copy.body);
            published.await?.await
        };
        let acknowledgement = publishing
            .await
            .map_err(|error| self.explain(&error, &subject))?;
        check_stored(&acknowledgement)
    }

    fn explain(&self, error: &PublishError, subject: &Subject) -> Error {
        let answer = error.source().and_then(|cause| cause.downcast_ref());
        let code = answer.map(jetstream::Error::error_code);
        let kind = match (error.kind(), code) {
            (PublishErrorKind::MaxPayloadExceeded, _)
            | (
                _,
                Some(
                    ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM
                    | ErrorCode::STREAM_HEADER_EXCEEDS_MAXIMUM,
                ),
            ) => ErrorKind::TooLarge,
            (PublishErrorKind::StreamNotFound, _) => ErrorKind::TopicMissing,
            (_, Some(_)) => ErrorKind::Other,
            (_, None) if self.client.connection_state() != State::Connected => {
                ErrorKind::Unreachable
            }
            (_, None) => {
                let is_about_it = |text: &&String| {
                    text.contains(&format!("\"{subject}\"")) || text.contains("_INBOX")
                };
                if let Some(denial) = self.denial.lock().as_ref().filter(is_about_it) {
                    let refused = ErrorKind::Refused.with("permissions violation");
                    return refused.quoting(denial);
                }
                ErrorKind::Unacknowledged
            }
        };
        let described = match code {
            Some(ErrorCode(code)) => kind.with(format!("error code {code}")),
            None => kind.with(error.kind()),
        };
        // The cause is the stream's answer, or that of whoever else listens to the subject.
        match error.source() {
            Some(cause) => described.quoting(cause),
            None => described,
        }
    }
}

/// Checks that an acknowledgement names the message's place in a stream. That of a duplicate names the first one's.
///
/// NATS 2.10 notes a message's id before its replicas store it. If they then don't, it answers each retry within the
/// duplicate window with `duplicate` and the sequence 0.
fn check_stored(acknowledgement: &PublishAck) -> Result<(), Error> {
    if acknowledgement.sequence > 0 && !acknowledgement.stream.is_empty() {
        return Ok(());
    }
    let detail = if acknowledgement.duplicate {
        "the stream calls the event a duplicate, but hasn't stored it. It takes it after its duplicate window; NATS 2.11 or later needs no such wait"
    } else {
        "the answer names no place in a stream, so nothing shows that the event is stored"
    };
    Err(ErrorKind::Other.with(detail))
}

fn options_with(login: Option<&NatsLogin>) -> Result<ConnectOptions, Error> {
    Ok(match login {
        None => ConnectOptions::new(),
        Some(NatsLogin::Credentials(file)) => {
            // The parser wants the line break at the file's end.
            let parsed = ConnectOptions::with_credentials(&format!("{}\n", file.expose_secret()));
            parsed.map_err(|why| ErrorKind::SecretUnusable.with(format!("creds: {why}")))?
        }
        Some(NatsLogin::Token(token)) => ConnectOptions::with_token(token.expose_secret().into()),
        Some(NatsLogin::Password(login)) => ConnectOptions::with_user_and_password(
            login.username.clone(),
            login.password.expose_secret().into(),
        ),
    })
}

/// Leaves out the headers that NATS can't carry. `From<&str>` would panic on them.
fn to_headers(of_copy: &PackedHeaders) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in of_copy.pairs() {
        // The client takes only UTF-8.
        let text = String::from_utf8_lossy(&original_value(value)).into_owned();
        let Ok(value) = HeaderValue::try_from(text) else {
            continue;
        };
        if name == WEBHOOK_ID_HEADER {
            headers.insert(NATS_MESSAGE_ID, value.clone());
        }
        if let Ok(name) = HeaderName::try_from(String::from(name)) {
            headers.append(name, value);
        }
    }
    headers
}

impl From<ConnectError> for Error {
    fn from(error: ConnectError) -> Self {
        let is_refused = matches!(
            error.kind(),
            ConnectErrorKind::Authentication | ConnectErrorKind::AuthorizationViolation
        );
        if is_refused {
            return ErrorKind::Refused.with(error.kind());
        }
        // The library's other errors of this kind repeat what the server has sent.
        let cause = error.source().and_then(|it| it.downcast_ref::<io::Error>());
        let is_of_socket = cause.is_some_and(|it| it.kind() != io::ErrorKind::InvalidInput);
        if error.kind() == ConnectErrorKind::Io && !is_of_socket {
            return ErrorKind::Unreachable.with(error.kind()).quoting(error);
        }
        ErrorKind::Unreachable.with(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_servers_greeting_is_a_quote_and_a_closed_port_is_not() {
        let of =
            |cause: io::Error| Error::from(ConnectError::with_source(ConnectErrorKind::Io, cause));
        let greeting = of(io::Error::new(io::ErrorKind::InvalidInput, "ann"));
        assert!(!greeting.detail.contains("ann") && greeting.quote.is_some());
        let closed = of(io::ErrorKind::ConnectionRefused.into());
        assert!(closed.detail.contains("refused") && closed.quote.is_none());
    }

    #[test]
    fn only_a_place_in_a_stream_counts_as_stored() {
        for (stream, sequence, duplicate, is_stored) in [
            ("hooks", 7, false, true),
            ("hooks", 7, true, true),
            ("hooks", 0, true, false),
            ("hooks", 0, false, false),
            ("", 7, false, false),
        ] {
            let acknowledgement = PublishAck {
                stream: stream.into(),
                sequence,
                duplicate,
                ..PublishAck::default()
            };
            assert_eq!(
                check_stored(&acknowledgement).is_ok(),
                is_stored,
                "{acknowledgement:?}"
            );
        }
    }

    #[test]
    fn the_id_is_also_the_message_id_and_bad_headers_are_left_out() {
        let of_copy = [
            ("webhook-id", "id-1"),
            ("zen-key", "a\r\nNats-Rollup: all"),
            ("a:b", "c"),
            ("accept", "one"),
            ("accept", "two"),
        ];
        let headers = to_headers(&PackedHeaders::from_iter(of_copy));
        assert_eq!(headers.get(NATS_MESSAGE_ID).unwrap().as_str(), "id-1");
        assert_eq!(headers.get("webhook-id").unwrap().as_str(), "id-1");
        assert_eq!(headers.get_all("accept").count(), 2);
        assert_eq!(headers.iter().count(), 3);
    }
}
