//! Finds the links of an Observation: its page in the console, and `details` with certain names whose values are URLs.

use api::ObservationSpec;
use serde_json::Value;
use url::Url;

use super::{
    console,
    text::{escape_link_url, one_line, truncate},
};
use crate::notify::Item;

/// Limits for all links among an Observation's details. Only their URLs count as bytes.
const MAX_LINKS: usize = 5;
const MAX_LINK_BYTES: usize = 5_000;

/// Maximum bytes of a link's URL as Slack gets it, and of the text before its host. Slack takes 3,000 characters for
/// URL, text and host together.
const MAX_URL: usize = 2_600;
const MAX_LINK_NAME: usize = 60;

pub(super) struct Link {
    /// Name of the detail that the link is made of. The link to the console has none.
    pub(super) detail: Option<String>,
    pub(super) text: String,
    pub(super) url: String,
}

/// Returns the link to the `console`, if there is one, and then those in `spec`.
pub(super) fn links(
    item: &Item,
    spec: Option<&ObservationSpec>,
    console: Option<&str>,
) -> Vec<Link> {
    let own = console.and_then(|origin| console::link(origin, item));
    let in_details = spec.map(links_in_details).unwrap_or_default();
    own.into_iter().chain(in_details).collect()
}

/// Returns the links among the details that fit into a message.
fn links_in_details(spec: &ObservationSpec) -> Vec<Link> {
    let mut bytes_left = MAX_LINK_BYTES;
    let fits = |link: &Link| {
        let remaining = bytes_left.checked_sub(link.url.len());
        bytes_left = remaining.unwrap_or(bytes_left);
        remaining.is_some()
    };
    let links = spec
        .details
        .iter()
        .filter_map(|(name, value)| Link::of(name, value));
    let links = links.filter(|link| !link.is_too_long());
    links.filter(fits).take(MAX_LINKS).collect()
}

/// Returns whether a detail would be a link if its URL were shorter.
pub(super) fn is_too_long_link(name: &str, value: &Value) -> bool {
    Link::of(name, value).is_some_and(|link| link.is_too_long())
}

impl Link {
    /// Reads a detail as a browser reads an address, and percent-encodes what could be markup. A URL with a user's name
    /// is no link, since that name can look like a host.
    fn of(name: &str, value: &Value) -> Option<Self> {
        let is_link = name == "runbook" || name == "url" || name.ends_with("URL");
        let text = value.as_str().filter(|_| is_link)?.trim();
        let url = Url::parse(text).ok()?;
        let host = url.host_str()?;
        let is_host_byte = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
        let is_ordinary = matches!(url.scheme(), "http" | "https")
            && !url.authority().contains('@')
            && host.bytes().all(is_host_byte)
            && !text.contains(char::is_control);
        is_ordinary.then(|| Self {
            detail: Some(name.to_owned()),
            text: format!(
                "{} ({})",
                truncate(&one_line(name), MAX_LINK_NAME),
                url.authority()
            ),
            url: url.as_str().replace('|', "%7C").replace('\\', "%5C"),
        })
    }

    fn is_too_long(&self) -> bool {
        escape_link_url(&self.url).len() > MAX_URL
    }
}
