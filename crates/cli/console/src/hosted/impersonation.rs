//! Makes the client with which a person's requests reach Kubernetes.

use axum::http::{HeaderMap, HeaderName, HeaderValue, Request};
use kube::{Client, client::Body};

use super::{person::Person, refusal::Refusal};
use command::user::{CONSOLE_GROUP_PREFIX, CONSOLE_USER};

/// The header of the extra [`command::user::PERSON_EXTRA`].
const PERSON_HEADER: &str = "impersonate-extra-zen.watcher.io%2fperson";

/// Returns a client whose every request impersonates the console's user with the person's name and groups. It shares
/// the connections and the credentials of `own`, the Pod's client.
pub(super) fn client_of(person: &Person, own: &Client) -> Result<Client, Refusal> {
    let groups = person.groups.iter();
    let groups = groups.map(|group| {
        (
            "impersonate-group",
            format!("{CONSOLE_GROUP_PREFIX}{group}"),
        )
    });
    let identity = [
        ("impersonate-user", CONSOLE_USER.to_owned()),
        (PERSON_HEADER, person.name.clone()),
    ];
    let mut headers = HeaderMap::new();
    for (name, value) in identity.into_iter().chain(groups) {
        let value = HeaderValue::try_from(value).map_err(|_invalid| Refusal::NoName)?;
        headers.append(HeaderName::from_static(name), value);
    }
    let (namespace, own) = (own.default_namespace(), own.clone());
    let service = tower::service_fn(move |mut request: Request<Body>| {
        // This replaces headers of the same names.
        request.headers_mut().extend(headers.clone());
        let own = own.clone();
        async move { own.send(request).await }
    });
    Ok(Client::new(service, namespace))
}
