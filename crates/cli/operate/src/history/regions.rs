//! Points to the other regions. An event is in the history of the region that stored it, which need not be the one
//! that answered its sender.

use kube::Resource as _;
use serde_json::Value;

use crate::{journals::Journals, process::Client};
use api::Ingestor;
use command::cluster::{self, escape_query};

/// Says which other regions may have events of the Ingestor `namespace/name`. `None`: none is known.
pub(crate) async fn note(ingestor: &str, journals: &Journals) -> Option<String> {
    if let Some(api) = &journals.api {
        return by_placement(ingestor, api).await;
    }
    let local = journals.clients.iter().find(|it| !it.is_stored())?;
    by_gateway(ingestor, local).await
}

async fn by_placement(ingestor: &str, api: &kube::Client) -> Option<String> {
    let (namespace, name) = ingestor.split_once('/')?;
    let collection = Ingestor::url_path(&(), Some(&escape_query(namespace)));
    let uri = format!("{collection}/{}", escape_query(name));
    let object = match cluster::get_optional(api, format!("ingestor {ingestor}"), uri).await {
        // The gateways report an Ingestor that doesn't exist.
        Ok(object) => object?,
        Err(failure) => {
            return Some(format!(
                "it is unknown whether other regions have events of {ingestor}: {failure}"
            ));
        }
    };
    let listed = object.pointer("/spec/placement")?.get("regions");
    let listed = listed.and_then(Value::as_array).into_iter().flatten();
    let listed: Vec<_> = listed
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect();
    Some(about_placement(ingestor, &listed))
}

/// `listed` are the regions of the Ingestor's `placement`.
pub(crate) fn about_placement(ingestor: &str, listed: &[String]) -> String {
    let regions = if listed.is_empty() {
        "any region".to_owned()
    } else {
        listed.join(" or ")
    };
    format!(
        "this covers only this cluster's region, and spec.placement stores the events of {ingestor} in {regions}: choose another cluster with --context"
    )
}

/// A data directory doesn't lead to the Ingestor, so this names all regions that the gateway knows.
async fn by_gateway(ingestor: &str, gateway: &Client) -> Option<String> {
    // If the gateway is silent, the command's own request reports that.
    let regions = gateway.regions().await.ok()?;
    let own = &regions.iter().find(|region| region.own)?.name;
    let others = regions.iter().filter(|region| !region.own);
    let others: Vec<_> = others.map(|region| region.name.as_str()).collect();
    (!others.is_empty()).then(|| {
        format!(
            "this covers only the region {own}. If {ingestor} has spec.placement, its events may be stored in {}: run the command there too",
            others.join(" or ")
        )
    })
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use serde_json::json;

    use super::*;
    use crate::fleet::FleetClient;

    #[tokio::test]
    async fn placement_names_the_regions() {
        let note = async |code: u16, spec: Value| {
            let fleet = FleetClient::simulated(move |_, path| {
                assert!(path.ends_with("/namespaces/shop/ingestors/stripe"));
                ready(Ok((code, json!({ "spec": spec }).to_string())))
            });
            by_placement("shop/stripe", &fleet.client).await
        };
        assert_eq!(note(200, json!({})).await, None);
        assert_eq!(note(404, json!({})).await, None);
        for (code, placement, expected) in [
            (200, json!({ "regions": ["eu", "us"] }), "in eu or us:"),
            (200, json!({}), "in any region:"),
            (403, json!({}), "it is unknown whether"),
        ] {
            let text = note(code, json!({ "placement": placement })).await.unwrap();
            assert!(text.contains(expected), "{text}");
        }
    }
}
