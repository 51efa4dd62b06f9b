//! Settings that choose the regions in which an Ingestor's events are stored.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    duration,
    limits::{LABEL, REGIONS, SUBDOMAIN},
    schema::{DNS_SUBDOMAIN, rule},
};

/// Types and reasons of the conditions that an Ingestor with `placement` has.
pub mod placement_conditions {
    /// Says whether all regions have the same outputs, placement and hook events.
    pub const REGIONS_AGREE: &str = "RegionsAgree";
    /// Reason of `RegionsAgree=False`: the message names the region and the part.
    pub const MANIFESTS_DIFFER: &str = "ManifestsDiffer";
    /// Reason of `RegionsAgree=False`: a region of `placement` doesn't serve the Ingestor.
    pub const INGESTOR_MISSING: &str = "IngestorMissing";
    /// Reason of `RegionsAgree=Unknown`: a region is silent.
    pub const NOT_COMPARED: &str = "NotCompared";
    /// Says whether this region offers new events to others, by `placement.failover`.
    pub const FAILING_OVER: &str = "FailingOver";
    /// Reason of `FailingOver=True`: the Destination fails, is paused or is missing.
    pub const DESTINATION_DOWN: &str = "DestinationDown";
}

/// Regions that may store the events, and how many copies they make.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "self.copies < 2 || !has(self.regions) || self.regions.size() != 1",
    "two copies need two regions: name another one, or none for all",
), rule(
    "self.copies < 2 || !has(self.failover)",
    "failover can't stand beside copies: 2, with which both regions deliver each event: remove one of the two",
)]))]
pub struct Placement {
    /// Regions that may store events, the preferred one first. While a region is unavailable, the next one gets them. Empty: all regions. Each Ingestor then prefers a different one, so that the work spreads by the regions' weights.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = REGIONS),
        inner(length(min = 1, max = LABEL), regex(pattern = DNS_SUBDOMAIN)),
        extend(
            "x-kubernetes-list-type" = "atomic",
            "x-kubernetes-validations" = [rule(
                "self.all(region, self.exists_one(other, other == region))",
                "every region must be named once",
            )]
        )
    )]
    pub regions: Vec<String>,
    /// Number of regions that store an event before its sender gets an answer. With 2, an event survives the loss of a region, and becomes an Observation in both.
    #[serde(default = "default_copies")]
    #[schemars(range(min = 1, max = 2))]
    pub copies: u32,
    /// Sends new events to the next region while a Destination is down in the preferred one. Earlier events wait where they are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<Failover>,
}

/// The Destination whose health decides which region gets new events.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// Name of an entry of `output.destinations`. It also counts as down while the Destination is missing or paused.
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub destination: String,
    /// Time for which deliveries must fail before new events move, from 10s to 1h. Default: `30s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("10s", "1h")])
    )]
    pub after: Option<String>,
    /// Time for which deliveries must work again before new events return, from 10s to 1h. Default: `2m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("10s", "1h")])
    )]
    pub return_after: Option<String>,
}

impl Failover {
    /// Returns `after` and `returnAfter`, or their defaults.
    #[must_use]
    pub fn delays(&self) -> (Duration, Duration) {
        let parse = |text: &Option<String>| duration::parse(text.as_deref()?).ok();
        (
            parse(&self.after).unwrap_or(Duration::from_secs(30)),
            parse(&self.return_after).unwrap_or(Duration::from_mins(2)),
        )
    }
}

impl Default for Placement {
    fn default() -> Self {
        Self {
            regions: Vec::new(),
            copies: default_copies(),
            failover: None,
        }
    }
}

const fn default_copies() -> u32 {
    1
}

impl Placement {
    /// Returns whether the region named `region` may store the Ingestor's events.
    #[must_use]
    pub fn allows_region(&self, region: &str) -> bool {
        self.regions.is_empty() || self.regions.iter().any(|name| name == region)
    }
}
