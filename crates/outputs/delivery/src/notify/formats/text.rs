//! Makes the texts of senders fit for people: without markup, colour codes and control characters.

use serde_json::Value;

/// Invisible character that keeps the characters around it from being markup, and from being wrapped.
pub(super) const WORD_JOINER: char = '\u{2060}';

/// Removes colour codes and other escape sequences of terminals, the marks that reorder text, and control characters
/// except line breaks and tabs.
fn plain(text: &str) -> String {
    let reorders = |char| matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let is_hidden =
        |char: char| reorders(char) || (char.is_control() && !matches!(char, '\n' | '\t'));
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let text = anstream::adapter::strip_str(&text).to_string();
    text.replace(is_hidden, "")
}

/// Returns a JSON value with all its names and texts [`plain`].
pub(super) fn plain_value(value: &Value) -> Value {
    match value {
        Value::String(text) => plain(text).into(),
        Value::Array(items) => items.iter().map(plain_value).collect(),
        Value::Object(fields) => {
            let fields = fields.iter();
            fields
                .map(|(name, value)| (plain(name), plain_value(value)))
                .collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

/// Returns a text trimmed and without control characters, with spaces for its line breaks and tabs.
pub fn one_line(text: &str) -> String {
    plain(text)
        .trim()
        .replace(['\n', '\t', '\u{2028}', '\u{2029}'], " ")
}

/// Returns whether `text` contains `name` as a whole word: `webhook` doesn't contain the word `web`.
pub(super) fn has_word(text: &str, name: &str) -> bool {
    text.match_indices(name).any(|(start, _)| {
        let (before, rest) = text.split_at(start);
        let after = rest.strip_prefix(name).and_then(|it| it.chars().next());
        let mut around = before.chars().next_back().into_iter().chain(after);
        !around.any(char::is_alphanumeric)
    })
}

fn escape_for_slack(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    text.replace('>', "&gt;")
}

/// Escapes a URL for a Slack link. Some chats convert the link to Markdown, where a parenthesis would end the URL.
pub(super) fn escape_link_url(url: &str) -> String {
    let url = escape_for_slack(url);
    url.replace('(', "%28").replace(')', "%29")
}

/// Escapes a text for Slack and Markdown chats: an invisible character breaks up each possible mention or link.
pub(super) fn without_markup(text: &str) -> String {
    let triggers = ["@", "](", "][", "]:", "://"];
    let text = without_bare_links(&escape_for_slack(text));
    triggers.iter().fold(text, |text, mark| {
        let (first, rest) = mark.split_at(1);
        text.replace(mark, &format!("{first}{WORD_JOINER}{rest}"))
    })
}

/// Breaks up what chats take for a link without a scheme: `www.` in any case, and a host with a path, as `a.test/b`.
fn without_bare_links(text: &str) -> String {
    let is_in_host = |char: char| char.is_alphanumeric() || matches!(char, '-' | ':');
    let mut parts = text.split('.');
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let last_three = result.get(result.len().saturating_sub(3)..);
        let follows_www = last_three.is_some_and(|it| it.eq_ignore_ascii_case("www"));
        let ends_host =
            part.starts_with(is_in_host) && part.trim_start_matches(is_in_host).starts_with('/');
        if follows_www || ends_host {
            result.push(WORD_JOINER);
        }
        result.push('.');
        result.push_str(part);
    }
    result
}

/// Joins lines into as few texts of at most `max_bytes` as their order allows. No line is cut.
pub(super) fn join_within(lines: &[String], max_bytes: usize) -> Vec<String> {
    let mut texts: Vec<String> = Vec::new();
    for line in lines {
        match texts.last_mut() {
            Some(text) if text.len() + line.len() < max_bytes => text.extend(["\n", line]),
            Some(_) | None => texts.push(line.clone()),
        }
    }
    texts
}

/// Cuts a text to `max_bytes`. One that was cut ends in `…`.
pub(super) fn truncate(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(max_bytes.saturating_sub("…".len()));
    format!("{}…", text.get(..end).unwrap_or_default())
}
