//! Checks whether the other regions take events, by what this region's gateways say. It does no I/O.

use std::collections::BTreeMap;

use super::Finding;
use admin::regions::Region;

pub(super) const PATH: &str = "/regions";

/// The reason that gateways of all releases give after `zen-fabric region drain`.
const DRAINED: &str = "it is drained";

/// Returns whether the process with these metrics is a gateway that knows other regions.
pub(super) fn are_known(metrics: &[u8]) -> bool {
    String::from_utf8_lossy(metrics).contains("zen_fabric_region_up{")
}

#[derive(Debug, Default)]
pub(super) struct OtherRegions {
    /// For each other region, what each gateway says of it.
    views: BTreeMap<String, Vec<Region>>,
    unanswered: Vec<Finding>,
}

impl OtherRegions {
    /// Adds a gateway's answer to [`PATH`].
    pub(super) fn add(&mut self, gateway: &str, answer: Result<&[u8], &String>) {
        let parsed = answer.map_err(String::clone).and_then(|json| {
            serde_json::from_slice::<Vec<Region>>(json).map_err(|error| error.to_string())
        });
        match parsed {
            Ok(regions) => {
                for region in regions.into_iter().filter(|it| !it.own) {
                    self.views
                        .entry(region.name.clone())
                        .or_default()
                        .push(region);
                }
            }
            Err(why) => self.unanswered.push(Finding::failed(format!(
                "{gateway} doesn't say whether the other regions take events: {why}"
            ))),
        }
    }

    /// Returns findings and notes. A drained region is only noted, since somebody has chosen that for maintenance.
    pub(super) fn judge(self) -> (Vec<Finding>, Vec<String>) {
        let (mut findings, mut notes) = (self.unanswered, Vec::new());
        for (region, views) in self.views {
            let reasons: Vec<&str> = views
                .iter()
                .filter(|it| !it.takes)
                .map(|it| {
                    it.why
                        .as_deref()
                        .unwrap_or("it has only just begun to answer again")
                })
                .collect();
            if reasons.contains(&DRAINED) {
                notes.push(format!(
                    "region {region} is drained, and takes no events until `zen-fabric region undrain` is run there"
                ));
            } else if let Some(why) = reasons.first() {
                let (away, all) = (reasons.len(), views.len());
                findings.push(Finding::failed(format!(
                    "region {region} is away for {away} of {all} gateways: {why}. See the runbook ZenFabricRegionAway"
                )));
            } else {
                findings.push(Finding::passed(format!("region {region} takes events")));
            }
        }
        (findings, notes)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn judge(reasons: [Option<&str>; 2]) -> (Vec<Finding>, Vec<String>) {
        let mut regions = OtherRegions::default();
        for why in reasons {
            let answer = json!([
                { "name": "eu", "own": false, "takes": why.is_none(), "why": why },
                { "name": "us", "own": true, "takes": false },
            ]);
            regions.add("gw", Ok(answer.to_string().as_bytes()));
        }
        regions.judge()
    }

    #[test]
    fn an_absent_region_is_not_ok() {
        assert_eq!(
            judge([None, None]).0,
            [Finding::passed("region eu takes events")]
        );
        let Finding { ok, text } = judge([Some("timeout"), None]).0.remove(0);
        assert!(!ok && text.starts_with("region eu is away for 1 of 2 gateways: timeout"));
    }

    #[test]
    fn a_drained_region_is_only_noted() {
        let (findings, notes) = judge([Some("timeout"), Some(DRAINED)]);
        assert!(findings.is_empty());
        assert!(notes[0].starts_with("region eu is drained"));
    }
}
