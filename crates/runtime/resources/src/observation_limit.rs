//! Decides which limit of Observations applies to a cluster, and stores that in a Lease.
//!
//! Release 0.2.0 allowed 500,000 Observations of any size. A cluster that today's limit would stop keeps that rule.
//! The decision is stored, because a later start couldn't tell such a cluster from one that has reached its limit.

use std::collections::HashMap;

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Client, Resource as _, ResourceExt as _};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;

use ops::kube::{
    FIELD_MANAGER,
    call::{self, Call},
    failure::{Failure, Verb},
};

/// Default limit of release 0.2.0.
pub const EARLIER_DEFAULT: u64 = 500_000;

/// Annotation of the Lease: the [`Decision`] or the [`StoredCensus`] as JSON.
const ANNOTATION: &str = "zen.io/observation-limit";

/// The limit that the cores apply, and its reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    /// The setting for which this was decided; `None`: it was unset. Another setting gets a new decision.
    pub configured: Option<u64>,
    pub limit: u64,
    /// True if a large Observation counts as several.
    pub counts_size: bool,
    /// Observations in the cluster at the time of the decision, with large ones counted as several.
    pub weight: u64,
}

/// The Observations that a sweep has left in the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StoredCensus {
    /// End of the sweep, in milliseconds since the Unix epoch.
    pub at: i64,
    pub count: u64,
    /// For each namespace with large Observations, how many they count beyond their number.
    pub surplus: HashMap<String, u64>,
}

/// The setting `--max-observations`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    Default(u64),
    Configured(u64),
}

impl Setting {
    #[must_use]
    pub const fn configured(self) -> Option<u64> {
        match self {
            Self::Default(_) => None,
            Self::Configured(limit) => Some(limit),
        }
    }
}

impl Decision {
    /// Decides for a cluster that has `count` Observations, which count as `weight` by their sizes. `previous` is the
    /// decision for another setting.
    #[must_use]
    pub fn new(setting: Setting, count: u64, weight: u64, previous: Option<Self>) -> Self {
        let limit = match setting {
            Setting::Default(limit) if weight >= limit => EARLIER_DEFAULT,
            Setting::Default(limit) | Setting::Configured(limit) => limit,
        };
        // A cluster that counts sizes never returns to numbers: a change of the limit would switch its protection off.
        let has_counted_size = previous.is_some_and(|previous| previous.counts_size);
        let would_stop_more = weight >= limit && weight > count;
        Self {
            configured: setting.configured(),
            limit,
            counts_size: has_counted_size || !would_stop_more,
            weight,
        }
    }
}

/// Names the Lease in which a fleet's cores store their [`Decision`].
#[derive(Clone, Debug)]
pub struct DecisionLease {
    namespace: String,
    name: String,
}

/// Content of a [`DecisionLease`].
#[derive(Clone, Debug, Default)]
pub struct StoredDecision {
    /// `None`: there is no Lease, or its annotation can't be read.
    pub decision: Option<Decision>,
    /// Resource version of the Lease; `None`: there is none.
    version: Option<String>,
}

impl DecisionLease {
    #[must_use]
    pub fn of_fleet(namespace: &str, fleet: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            // The Leases of the coordination have a dash behind the fleet's name.
            name: format!("{fleet}.observation-limit"),
        }
    }

    /// Reads the Lease with a quorum read.
    pub async fn read(&self, client: &Client) -> Result<StoredDecision, Failure> {
        let (decision, version) = self.read_annotation(client).await?;
        Ok(StoredDecision { decision, version })
    }

    /// Stores a decision in place of `old`. Fails with 409 if another core has stored one meanwhile.
    pub async fn replace(
        &self,
        client: &Client,
        old: &StoredDecision,
        decision: Decision,
    ) -> Result<(), Failure> {
        self.write_annotation(client, old.version.as_deref(), json!(decision).to_string())
            .await
    }

    /// Reads the result of the last sweep that any core has stored.
    pub async fn read_census(&self, client: &Client) -> Result<Option<StoredCensus>, Failure> {
        Ok(self.of_census().read_annotation(client).await?.0)
    }

    /// Stores the result of a sweep. Fails with 409 if another core does so at the same time.
    pub async fn store_census(
        &self,
        client: &Client,
        census: &StoredCensus,
    ) -> Result<(), Failure> {
        let lease = self.of_census();
        let (_, version) = lease.read_annotation::<StoredCensus>(client).await?;
        lease
            .write_annotation(client, version.as_deref(), json!(census).to_string())
            .await
    }

    /// Returns the Lease of the census. It has its own, so that its frequent writes can't race with a decision.
    fn of_census(&self) -> Self {
        Self {
            namespace: self.namespace.clone(),
            name: format!("{}.census", self.name),
        }
    }

    /// Returns the annotation's content if it can be read, and the Lease's resource version if it exists.
    async fn read_annotation<T: DeserializeOwned>(
        &self,
        client: &Client,
    ) -> Result<(Option<T>, Option<String>), Failure> {
        let lease: Lease = match call::get(client, Some(&self.namespace), &self.name).await {
            Err(failure) if failure.cause.is_object_missing() => return Ok((None, None)),
            read => read?,
        };
        let text = lease.annotations().get(ANNOTATION);
        let content = text.and_then(|text| serde_json::from_str(text).ok());
        Ok((content, lease.metadata.resource_version))
    }

    /// Replaces the Lease of this resource version, or without one creates it.
    async fn write_annotation(
        &self,
        client: &Client,
        version: Option<&str>,
        text: String,
    ) -> Result<(), Failure> {
        let Self { namespace, name } = self;
        let body = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {
                "name": name, "resourceVersion": version.unwrap_or_default(),
                "annotations": { ANNOTATION: text },
            },
        });
        let leases = Lease::url_path(&(), Some(namespace));
        let (verb, path) = match version {
            None => (Verb::Create, leases),
            Some(_) => (Verb::Update, format!("{leases}/{name}")),
        };
        let uri = format!("{path}?fieldManager={FIELD_MANAGER}");
        let call = Call::new(verb, format!("Lease {namespace}/{name}"), uri);
        call::send(client, call.with(body.to_string())).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNSET: Setting = Setting::Default(100_000);
    const SET: Setting = Setting::Configured(100_000);

    #[test]
    fn an_upgrade_stops_nobody() {
        for (setting, count, weight, expected) in [
            (UNSET, 0, 0, (100_000, true)),
            (UNSET, 99_000, 99_999, (100_000, true)),
            (UNSET, 100_000, 100_000, (500_000, true)),
            (UNSET, 10_000, 300_000, (500_000, true)),
            (UNSET, 20_000, 600_000, (500_000, false)),
            (UNSET, 500_000, 500_000, (500_000, true)),
            (SET, 10_000, 90_000, (100_000, true)),
            (SET, 10_000, 300_000, (100_000, false)),
            (SET, 100_000, 100_000, (100_000, true)),
        ] {
            let decision = Decision::new(setting, count, weight, None);
            let decided = (decision.limit, decision.counts_size);
            assert_eq!(decided, expected, "{setting:?}, {count} as {weight}");
        }
    }

    #[test]
    fn sizes_count_once_the_limit_allows_it_and_then_for_good() {
        let decide =
            |limit, previous| Decision::new(Setting::Configured(limit), 10_000, 300_000, previous);
        let upgraded = decide(100_000, None);
        assert!(!decide(200_000, Some(upgraded)).counts_size);
        let raised = decide(400_000, Some(upgraded));
        assert!(raised.counts_size);
        assert!(decide(100_000, Some(raised)).counts_size);
    }
}
