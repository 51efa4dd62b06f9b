//! Checks whether events can come in: a Service must lead senders to a gateway, and the webhook endpoints must
//! accept events.

use kube::{Client, Resource as _};
use serde_json::Value;

use super::{Finding, finding, release::list_chart_objects};
use crate::fleet::FleetClient;
use api::{
    Ingestor,
    ingestor::{Endpoint, State, shut_out},
};
use command::cluster::{list, text_at};
use ops::kube::failure::Failure;

/// Name of the port for senders of webhooks in the Services that the Helm chart makes.
const HOOKS_PORT: &str = "hooks";

/// Maximum number of closed webhook endpoints, which accept no events, that `zen-fabric check` lists with their
/// names and reasons. It only says how many more there are.
const MAX_LISTED: usize = 10;

/// Checks whether the Services that the Helm chart has made for senders of webhooks lead to ready gateways.
pub(super) async fn check_services(fleet_client: &FleetClient) -> Vec<Finding> {
    match list_services_and_slices(fleet_client).await {
        Ok((services, slices)) => judge_services(services, &slices),
        // The API of `dev` has no Services.
        Err(failure) if failure.cause.code() == Some(404) => Vec::new(),
        Err(failure) => {
            let why = format!("can't check whether senders reach a gateway: {failure}");
            vec![Finding::failed(why)]
        }
    }
}

type ReadyEndpoints = (String, usize);

async fn list_services_and_slices(
    fleet_client: &FleetClient,
) -> Result<(Vec<String>, Vec<ReadyEndpoints>), Failure> {
    let services = list_chart_objects(
        fleet_client,
        "/api/v1/services",
        "gateway",
        webhook_service_name,
    )
    .await?;
    let slices = "/apis/discovery.k8s.io/v1/endpointslices";
    let slices = list_chart_objects(fleet_client, slices, "gateway", |slice| {
        Some(ready_endpoints(slice))
    })
    .await?;
    Ok((services, slices))
}

fn judge_services(services: Vec<String>, slices: &[ReadyEndpoints]) -> Vec<Finding> {
    let judge = |service: String| {
        // There is a slice for each family of addresses, and one for each hundred.
        let its_slices = slices.iter().filter(|(name, _)| *name == service);
        let gateways: usize = its_slices.map(|(_, ready)| ready).sum();
        let plural = if gateways == 1 { "" } else { "s" };
        finding(
            gateways > 0,
            format!("service {service} has {gateways} ready gateway{plural}"),
            format!(
                "service {service} has no ready gateway, so senders get no answer: kubectl describe pods -l app.kubernetes.io/component=gateway shows the cause"
            ),
        )
    };
    services.into_iter().map(judge).collect()
}

/// Returns the name of a Service, if it has a port for senders of webhooks.
fn webhook_service_name(service: &Value) -> Option<String> {
    let mut ports = service.pointer("/spec/ports")?.as_array()?.iter();
    ports.find(|port| port.get("name").and_then(Value::as_str) == Some(HOOKS_PORT))?;
    let name = service.pointer("/metadata/name")?.as_str()?;
    Some(name.to_owned())
}

/// Returns the name of the Service to which an `EndpointSlice` belongs, and how many of the Pods in the slice are
/// ready.
fn ready_endpoints(slice: &Value) -> ReadyEndpoints {
    let service = text_at(slice, "/metadata/labels/kubernetes.io~1service-name");
    let endpoints = slice.get("endpoints").and_then(Value::as_array);
    // Absent means ready.
    let is_ready =
        |endpoint: &&Value| endpoint.pointer("/conditions/ready") != Some(&Value::Bool(false));
    let ready = endpoints.into_iter().flatten().filter(is_ready).count();
    (service.to_owned(), ready)
}

/// Checks whether the webhook endpoints of all Ingestors accept events.
pub(super) async fn check_endpoints(client: &Client) -> Result<Vec<Finding>, Failure> {
    let path = Ingestor::url_path(&(), None);
    let parse = |object: &Value| {
        // One that can't be read is of another release.
        let ingestor = serde_json::from_value(object.clone()).ok()?;
        Endpoint::of(&ingestor)
    };
    let endpoints = list(client, "ingestors of all namespaces", &path, parse).await?;
    Ok(judge_endpoints(endpoints))
}

fn judge_endpoints(endpoints: Vec<Endpoint>) -> Vec<Finding> {
    let open = endpoints
        .iter()
        .filter(|endpoint| endpoint.state == State::Open)
        .count();
    let summary = match endpoints.len() {
        0 => "there is no endpoint for senders yet".to_owned(),
        count => format!("{open} of {count} endpoints are open"),
    };
    let closed = shut_out(endpoints);
    let more = closed.len().saturating_sub(MAX_LISTED);
    let mut findings: Vec<_> = closed
        .into_iter()
        .take(MAX_LISTED)
        .map(closed_endpoint_finding)
        .collect();
    if more > 0 {
        let more = format!("{more} more endpoints are closed: kubectl get ingestors -A lists them");
        findings.push(Finding::failed(more));
    }
    if findings.is_empty() {
        findings.push(Finding::passed(summary));
    }
    findings
}

fn closed_endpoint_finding(endpoint: Endpoint) -> Finding {
    let why = match endpoint.state {
        State::Closed { reason, message } => format!("{reason}: {message}"),
        State::Open | State::Pending => String::new(),
    };
    let Endpoint {
        namespace,
        ingestor,
        ..
    } = endpoint;
    Finding::failed(format!(
        "the endpoint of Ingestor {namespace}/{ingestor} accepts no events: {why}"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn counts_ready_endpoints() {
        let slice = json!({
            "metadata": { "labels": { "kubernetes.io/service-name": "hooks" } },
            "endpoints": [{ "conditions": { "ready": true } }, {}, { "conditions": { "ready": false } }],
        });
        assert_eq!(ready_endpoints(&slice), ("hooks".to_owned(), 2));
        let none = json!({ "metadata": {}, "endpoints": null });
        assert_eq!(ready_endpoints(&none).1, 0);
    }

    #[test]
    fn lists_first_closed_endpoints_and_counts_the_rest() {
        let closed = |number| Endpoint {
            namespace: "team".into(),
            ingestor: format!("in-{number}"),
            has_accepted: false,
            state: State::Closed {
                reason: "SecretForbidden".into(),
                message: "the gateway may not read it".into(),
            },
        };
        let mut all: Vec<_> = (0..12).map(closed).collect();
        let findings = judge_endpoints(all.clone());
        assert_eq!(findings.len(), MAX_LISTED + 1);
        assert!(findings.iter().all(|one| !one.ok));
        assert_eq!(
            findings[0].text,
            "the endpoint of Ingestor team/in-0 accepts no events: SecretForbidden: the gateway may not read it"
        );
        assert!(findings[MAX_LISTED].text.starts_with("2 more endpoints"));
        all[3].state = State::Open;
        let [only] = &judge_endpoints(all)[..] else {
            panic!()
        };
        assert_eq!((only.ok, &*only.text), (true, "1 of 12 endpoints are open"));
    }
}
