//! Removes receivers' text from the messages that 0.7.0 reports, or has left in statuses. It does no I/O.
//!
//! Nothing says which release wrote a message, so today's messages must have none of the forms that are cut here.

/// The reasons whose messages quoted a receiver in 0.7.0.
const QUOTING_REASONS: [&str; 9] = [
    "DeadLetters",
    "EventsFailing",
    "Paced",
    "ReceiverFailed",
    "ReceiverFails",
    "ReceiverRefuses",
    "ReceiverRejected",
    "TooLarge",
    "TopicMissing",
];

/// Cuts a message about a Destination where a response, a redirect's target or a broker's words begin.
pub fn remove_quote(reason: &str, message: &mut String) {
    if !QUOTING_REASONS.contains(&reason) {
        return;
    }
    let starts = [start_of_response(message), start_of_brokers_words(message)];
    if let Some(start) = starts.into_iter().flatten().min() {
        message.truncate(start);
    }
}

/// Finds the end of the status in `422 Unprocessable Entity: TEXT`, `302 Found to URL` and `HOST answered 422: TEXT`.
fn start_of_response(message: &str) -> Option<usize> {
    let spaces = message.match_indices(' ').map(|(at, _)| at + 1);
    std::iter::once(0).chain(spaces).find_map(|word| {
        let (code, rest) = message.get(word..)?.split_at_checked(3)?;
        if !code.bytes().all(|it| it.is_ascii_digit()) {
            return None;
        }
        let redirect = rest.find(" to ").filter(|_| code.starts_with('3'));
        let end = rest.find(": ").into_iter().chain(redirect).min()?;
        let is_status = match rest.get(..end)? {
            "" => message.get(..word)?.ends_with(" answered "),
            phrase => is_reason_phrase(phrase.strip_prefix(' ')?),
        };
        is_status.then_some(word + code.len() + end)
    })
}

fn is_reason_phrase(text: &str) -> bool {
    let is_of_phrase = |it: char| it.is_ascii_alphabetic() || matches!(it, ' ' | '-' | '\'');
    text == "<unknown status code>"
        || text.starts_with(|it: char| it.is_ascii_uppercase()) && text.chars().all(is_of_phrase)
}

/// Finds the bracket in `Kafka at ADDRESS … (TEXT)`.
fn start_of_brokers_words(message: &str) -> Option<usize> {
    let brokers = ["Kafka at ", "NATS at "].map(|name| message.find(name));
    let broker = brokers.into_iter().flatten().min()?;
    Some(broker + message.get(broker..)?.find(" (")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(reason: &str, message: &str) -> String {
        let mut message = message.to_owned();
        remove_quote(reason, &mut message);
        message
    }

    #[test]
    fn each_form_loses_its_quote() {
        for (own, quote) in [
            ("422 Unprocessable Entity", ": no customer ann: 500 Oops: x"),
            ("418 I'm a teapot", ": ann"),
            ("521 <unknown status code>", ": ann"),
            (
                "302 Found",
                " to https://a.test/ann: redirects aren't followed",
            ),
            (
                "hooks.slack.com:443 answered 400",
                ": ann (Observation a/b)",
            ),
            (
                "100 events keep failing, though …: 500 Internal Server Error",
                ": ann",
            ),
            (
                "at most 250 a second. It has responded with 429 Too Many Requests",
                ": ann",
            ),
            (
                "NATS at nats:4222 refuses the login",
                " (Publish to \"a.ann\")",
            ),
            (
                "sends again. TooLarge: … for Kafka at k:9092: raise it",
                " (ann)",
            ),
        ] {
            assert_eq!(cut("ReceiverFails", &format!("{own}{quote}")), own);
        }
    }

    #[test]
    fn our_own_messages_stay() {
        for message in [
            "422 Unprocessable Entity; it has rejected five events, so …: more",
            "302 Found, and redirects aren't followed, so put the final URL into spec.http.url",
            "a.test answered 403 with the error invalid_token (Observation a/b)",
            "kept failing on this one: a.test:443 can't be connected to: refused (os error 111)",
            "Kafka at k:9092 fails on the topic a: CorruptMessage",
        ] {
            assert_eq!(cut("ReceiverFails", message), message);
        }
        let of_api_server = "get secret a/b: 503 Service Unavailable: etcd is down";
        assert_eq!(cut("ReadFailed", of_api_server), of_api_server);
    }
}
