//! Reads from the Ingestors' statuses what journals hold, which is all that can be known of an absent one.

use std::collections::BTreeSet;

use kube::Resource as _;
use serde_json::Value;

use api::{Ingestor, IngestorStatus};
use command::cluster::{self, text_at};

#[derive(Debug, Default)]
pub(super) struct Contents {
    /// Names of the journals with waiting events or dead letters.
    pub(super) filled: BTreeSet<String>,
    pub(super) histories: Vec<History>,
}

/// A journal that has accepted events of an Ingestor with a history. No status says whether they have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// As `namespace/name`.
    pub ingestor: String,
    pub journal: String,
}

impl Contents {
    /// Reads the Ingestors of `namespace`, or else all. `None`: they can't be listed.
    pub(super) async fn read(api: &kube::Client, namespace: Option<&str>) -> Option<Self> {
        let parse = |object: &Value| {
            let name = ["/metadata/namespace", "/metadata/name"].map(|it| text_at(object, it));
            let status = serde_json::from_value(object.get("status")?.clone()).ok()?;
            Some((name.join("/"), status))
        };
        let path = Ingestor::url_path(&(), namespace);
        let mut contents = Self::default();
        for (ingestor, status) in cluster::list(api, "ingestors", &path, parse).await.ok()? {
            contents.add(&ingestor, status);
        }
        Some(contents)
    }

    fn add(&mut self, ingestor: &str, status: IngestorStatus) {
        let waiting = status.waiting.into_iter();
        self.filled.extend(waiting.map(|entry| entry.gateway));
        let journals = status.journals.into_iter();
        for journal in journals.filter(|it| !it.abandoned && !it.replaced) {
            if journal.dead_letters > 0 {
                self.filled.insert(journal.gateway);
            } else if status.history.is_some() && journal.counters.accepted > 0 {
                self.histories.push(History {
                    ingestor: ingestor.to_owned(),
                    journal: journal.gateway,
                });
            }
        }
    }
}
