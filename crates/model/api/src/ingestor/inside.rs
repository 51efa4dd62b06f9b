//! Describes how Ingestors that follow objects differ from those that follow logs, apart from how these are read.

use serde::Serialize;

use super::{Informer, Logs, Source};

/// Objects or logs of the cluster that an Ingestor follows. A core reads them.
#[derive(Serialize, Clone, Copy, Debug)]
#[serde(untagged)]
pub enum ClusterSource<'a> {
    /// The Ingestor follows objects of the cluster.
    Objects(&'a Informer),
    /// The Ingestor follows the log lines of Pods.
    Lines(&'a Logs),
}

/// Selects the Kubernetes objects that a core lists and watches for an Ingestor. If the Ingestor follows logs,
/// these are the Pods whose logs it reads.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watched<'a> {
    /// API group of the watched objects, such as `apps`; empty for the core group.
    pub group: &'a str,
    /// Version of the group, such as `v1`.
    pub version: &'a str,
    /// Plural name of the watched objects' kind in lower case, such as `deployments`.
    pub resource: &'a str,
    /// Subresource of each object that is read as well, such as `log` of a Pod.
    pub subresource: Option<&'static str>,
    /// True if objects of all namespaces are watched. If not, only those of the Ingestor's own namespace are.
    pub all_namespaces: bool,
    /// Selects objects by their labels; empty: all.
    pub label_selector: &'a str,
    /// Selects objects by their fields; empty: all.
    pub field_selector: &'a str,
}

impl Source {
    /// Returns the objects or logs of the cluster that the Ingestor follows; `None` if it has a webhook.
    #[must_use]
    pub fn in_cluster(&self) -> Option<ClusterSource<'_>> {
        let objects = self.informer.as_ref().map(ClusterSource::Objects);
        objects.or_else(|| self.logs.as_ref().map(ClusterSource::Lines))
    }
}

impl<'a> ClusterSource<'a> {
    /// Returns the objects that a core lists and watches for the Ingestor. For logs, they are the Pods.
    #[must_use]
    pub fn watched(self) -> Watched<'a> {
        match self {
            Self::Objects(informer) => Watched {
                group: &informer.group,
                version: &informer.version,
                resource: &informer.resource,
                subresource: None,
                all_namespaces: informer.all_namespaces,
                label_selector: &informer.label_selector,
                field_selector: &informer.field_selector,
            },
            Self::Lines(logs) => Watched {
                version: "v1",
                resource: "pods",
                subresource: Some("log"),
                label_selector: &logs.pod_selector,
                ..Watched::default()
            },
        }
    }

    /// Returns the path of the Ingestor's field with the label selector, below `spec.source`.
    #[must_use]
    pub const fn selector_field(self) -> &'static str {
        match self {
            Self::Objects(_) => "informer.labelSelector",
            Self::Lines(_) => "logs.podSelector",
        }
    }

    /// Returns the hint for the user when the API server doesn't serve the watched resource. For Pod logs (`Lines`),
    /// that means an API server without Pods.
    #[must_use]
    pub const fn advice_without_kind(self) -> &'static str {
        match self {
            Self::Objects(_) => {
                "install the CRD, or correct spec.source.informer by what `kubectl api-resources` lists"
            }
            Self::Lines(_) => "logs can be followed where Pods run",
        }
    }

    /// Explains why an expression can't read `body.<name>`; `None` if it can. For Pod logs (`Lines`), the body is a
    /// line of text, so JSON in it must be decoded first.
    #[must_use]
    pub fn lacks_field(self, name: &str) -> Option<String> {
        match self {
            Self::Objects(_) => None,
            Self::Lines(_) => Some(format!(
                "the body is a line: a field of JSON in it is json.decode(body).{name}"
            )),
        }
    }

    /// Explains why no event of this source has the header `name`; `None` if one may have it. Pod logs (`Lines`) have
    /// `cut` on a truncated line. Objects have `change` only if the Ingestor sets `informer.deletions` or `onChangeOf`.
    #[must_use]
    pub fn lacks_header(self, name: &str) -> Option<String> {
        match (self, name) {
            (_, "content-type") | (Self::Lines(_), "pod" | "container" | "time" | "cut") => None,
            (Self::Objects(informer), "change") if informer.deletions => None,
            (Self::Objects(informer), "change" | "changes" | "manager")
                if !informer.on_change_of.is_empty() =>
            {
                None
            }
            (Self::Objects(_), "change") => Some(
                "headers.change comes with source.informer.deletions or onChangeOf alone"
                    .to_owned(),
            ),
            (Self::Objects(_), "changes" | "manager") => Some(format!(
                "headers.{name} comes with source.informer.onChangeOf alone"
            )),
            _ => Some(format!(
                "what comes from inside the cluster has no header {name}"
            )),
        }
    }
}
