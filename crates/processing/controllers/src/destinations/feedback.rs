//! Keeps a notice about failing deliveries from causing another. It does no I/O.
//!
//! A webhook may lead to an Ingestor, whose service may reject the notice. The end of each incident would then open
//! the next. Counting hops doesn't stop that, since each notice is a new event.

use ::delivery::{Choice, Item};

use crate::ingestors::Ingestors;
use api::{Destination, paths::path_of};

/// Refuses such a notice if the Destination leads to an Ingestor. One without `failingAfter` may pass it on.
pub(super) fn refusal(item: &Item, to: &Destination, ingestors: &Ingestors) -> Option<Choice> {
    if !item.is_delivery_notice() {
        return None;
    }
    let (namespace, path) = endpoint_of(to.spec.webhook.as_ref()?.url.as_deref()?)?;
    let leads_back = ingestors
        .in_namespace(namespace)
        .iter()
        .any(|it| path_of(it) == Some((namespace, path)));
    let why = "the URL leads to an Ingestor, where this notice could cause another: leave delivery_failing out with `when`";
    leads_back.then(|| Choice::Refuse(why.to_owned()))
}

/// Returns the namespace and path that an endpoint's URL names. Gateways have many names, so the host is ignored.
fn endpoint_of(url: &str) -> Option<(&str, &str)> {
    let url = url.split(['?', '#']).next()?.trim_end_matches('/');
    let (rest, path) = url.rsplit_once('/')?;
    let (rest, namespace) = rest.rsplit_once('/')?;
    rest.ends_with("/hooks").then_some((namespace, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_path_names_an_endpoint() {
        for (url, endpoint) in [
            ("http://gateway/hooks/shop/in?a=/b", Some(("shop", "in"))),
            ("https://hooks/zen/hooks/hooks/in/", Some(("hooks", "in"))),
            ("https://chat.example/api/shop/in", None),
        ] {
            assert_eq!(endpoint_of(url), endpoint);
        }
    }
}
