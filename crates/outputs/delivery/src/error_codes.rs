//! Finds the error code in the response of a chat or of PagerDuty. No other part of a response may be in a status.

use serde_json::Value;

use api::receiver::ReceiverSpec;

/// The known codes have about half as many characters.
const MAX_CODE_BYTES: usize = 64;

/// PagerDuty has fixed sentences in place of codes.
const OF_PAGER_DUTY: [&str; 3] = ["Invalid routing key", "invalid event", "throttle exceeded"];

/// Returns whether a text is one word, such as `invalid_token`. An address, a number or a sentence is not.
#[must_use]
pub fn is_error_code(text: &str) -> bool {
    (1..=MAX_CODE_BYTES).contains(&text.len())
        && text
            .bytes()
            .all(|it| it.is_ascii_alphabetic() || it == b'_')
}

/// Returns the code in the body of a failure. Anybody may have written a webhook's, so it has none.
#[must_use]
pub fn error_code(receiver: ReceiverSpec<'_>, body: &[u8]) -> Option<String> {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let field = |pointer| json.pointer(pointer).and_then(Value::as_str);
    let whole = str::from_utf8(body).ok().map(str::trim);
    let code = match receiver {
        ReceiverSpec::Slack(_) => field("/error").or(whole).filter(|it| is_error_code(it)),
        ReceiverSpec::Teams(_) => field("/error/code").filter(|it| is_error_code(it)),
        ReceiverSpec::PagerDuty(_) => json
            .get("status")
            .and_then(Value::as_str)
            .or(whole)
            .filter(|it| OF_PAGER_DUTY.contains(it)),
        ReceiverSpec::Webhook(_) | ReceiverSpec::Forward(_) => None,
    };
    code.map(str::to_owned)
}

/// Returns whether the body of Slack's 2xx shows that nothing was posted: it is a web page, or has `"ok": false`.
/// The media type tells nothing, since Slack's own `ok` comes as `text/html`. A body that was cut off is no
/// JSON, but Slack puts `ok` first.
#[must_use]
pub fn is_slacks_refusal(body: &[u8]) -> bool {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let begins_with = |start: &[u8]| {
        let visible = body.iter().filter(|it| !it.is_ascii_whitespace());
        visible.take(start.len()).eq(start)
    };
    begins_with(b"<")
        || begins_with(br#"{"ok":false"#)
        || json.get("ok") == Some(&Value::Bool(false))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use api::DestinationSpec;

    #[test]
    fn only_a_known_receivers_code_is_taken() {
        for (receiver, body, code) in [
            (
                "slack",
                "channel_is_archived\n",
                Some("channel_is_archived"),
            ),
            (
                "slack",
                r#"{"ok":false,"error":"not_authed"}"#,
                Some("not_authed"),
            ),
            ("slack", r#"{"ok":false,"error":"ann@example.com"}"#, None),
            ("slack", "no user Ann", None),
            ("slack", "DE89370400440532013000", None),
            (
                "teams",
                r#"{"error":{"code":"WorkflowNotFound","message":"ann"}}"#,
                Some("WorkflowNotFound"),
            ),
            ("teams", "ann", None),
            (
                "pagerDuty",
                r#"{"status":"invalid event","errors":["ann"]}"#,
                Some("invalid event"),
            ),
            (
                "pagerDuty",
                "Invalid routing key",
                Some("Invalid routing key"),
            ),
            ("pagerDuty", r#"{"status":"ann"}"#, None),
            ("webhook", r#"{"error":"ann"}"#, None),
        ] {
            let settings = match receiver {
                "webhook" => json!({ "url": "https://a.test/" }),
                _ => json!({ "secretRef": { "name": "a" } }),
            };
            let spec: DestinationSpec =
                serde_json::from_value(json!({ receiver: settings })).unwrap();
            let found = error_code(spec.receiver().unwrap(), body.as_bytes());
            assert_eq!(found.as_deref(), code, "{receiver}: {body}");
        }
    }

    #[test]
    fn only_a_page_or_ok_false_is_a_refusal() {
        for refusal in [
            r#"{"error":"a","ok":false}"#,
            r#"{ "ok": false, "err"#,
            "\n<!DOCTYPE html><html>",
        ] {
            assert!(is_slacks_refusal(refusal.as_bytes()), "{refusal}");
        }
        for confirmation in [
            "ok",
            "",
            r#"{"ok":"#,
            r#"{"ok":true}"#,
            r#"{"success":true}"#,
        ] {
            assert!(
                !is_slacks_refusal(confirmation.as_bytes()),
                "{confirmation}"
            );
        }
    }
}
