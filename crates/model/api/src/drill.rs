//! Defines the names on which `zen-fabric drill` and gateways agree. Processes of different releases rely on them.

use std::collections::BTreeMap;

/// Name of the Ingestor, the Destination and the Secret that a drill creates.
pub const NAME: &str = "zen-fabric-drill";

/// Name of the Ingestor that receives what a drill forwards. Its Observations are the receipts.
pub const SINK: &str = "zen-fabric-drill-sink";

/// Host that stands for the sending gateway itself. RFC 6761 keeps `.invalid` out of the DNS.
pub const SINK_HOST: &str = "drill.invalid";

/// Header of the answers for a drill's Ingestor, without which a drill of 0.7.0 doesn't measure forwarding.
pub const HEADER: &str = "zen-drill";

/// Returns the only URL at [`SINK_HOST`] that a Destination of `namespace` may have.
#[must_use]
pub fn sink_url(namespace: &str) -> String {
    format!("http://{SINK_HOST}/hooks/{namespace}/{SINK}")
}

/// Returns whether an object with these labels was created by a drill.
#[must_use]
pub fn has_drill_label(labels: &BTreeMap<String, String>) -> bool {
    labels
        .get("app.kubernetes.io/managed-by")
        .is_some_and(|manager| manager == NAME)
}
