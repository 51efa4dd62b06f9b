//! Makes clients that impersonate, as the hosted console does.

use command::user::{CONSOLE_GROUP_PREFIX, CONSOLE_USER};
use kube::{Client, Config};

pub(crate) const PERSON: &str = "impersonate-extra-zen.watcher.io%2fperson";

/// Returns a client that adds these headers to each request.
pub(crate) fn with_headers(mut config: Config, headers: &[(&str, &str)]) -> Client {
    for (name, value) in headers {
        let header = (name.parse().unwrap(), value.parse().unwrap());
        config.headers.push(header);
    }
    Client::try_from(config).unwrap()
}

/// Returns the console's client for a person in one group of `ui.groups`.
pub(crate) fn as_person(config: Config, person: &str, group: &str) -> Client {
    let group = format!("{CONSOLE_GROUP_PREFIX}{group}");
    let headers = [
        ("impersonate-user", CONSOLE_USER),
        ("impersonate-group", &group),
        (PERSON, person),
    ];
    with_headers(config, &headers)
}
