//! Reads forms and queries, and the media types that lead to them. Parts: the `Content-Type`, and the body.

use decide::{body, media};

pub const FORM: &str = "application/x-www-form-urlencoded";

pub fn run(input: &[u8]) {
    let [content_type, content] = crate::first_parts(input);
    let content_type = String::from_utf8_lossy(content_type);
    let _ = media::has_other_charset(&content_type);
    for content_type in [&content_type, FORM] {
        assert_eq!(
            body::check(content_type, content).is_ok(),
            body::parse(content_type, content).is_ok(),
            "the engine reads what the gateway accepts"
        );
        let _ = body::wrapped(content_type, content);
    }
    if let Some(pairs) = body::pairs(&String::from_utf8_lossy(content)) {
        let _ = body::listed(&pairs);
    }
}
