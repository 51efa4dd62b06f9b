//! Finds the differences between the manifests that regions have of one Ingestor. Does no I/O.

use api::{
    IngestorSpec,
    condition::Reason,
    decision::QueueEntry,
    ingestor::{
        Filter,
        placement_conditions::{INGESTOR_MISSING, MANIFESTS_DIFFER, NOT_COMPARED},
    },
};
pub use proto::region::Digests;

/// The outputs that a gateway gives to new events. They differ from the spec while an expression doesn't compile.
#[derive(Debug)]
pub struct OutputsInForce<'a> {
    pub entries: Vec<&'a QueueEntry>,
    /// `None`: the Ingestor makes no Observations.
    pub filters: Option<&'a [Filter]>,
    pub has_keep_for: bool,
}

/// Computes an Ingestor's digests. Releases compare them, so neither the fields nor their encoding may change.
pub fn digests(spec: &IngestorSpec, mut outputs: OutputsInForce<'_>) -> Digests {
    let mut output = Vec::new();
    outputs.entries.sort_by_key(|entry| &entry.destination);
    for entry in outputs.entries {
        output.extend([
            "entry",
            &entry.destination,
            entry.when.as_deref().unwrap_or_default(),
        ]);
    }
    output.extend(outputs.filters.map(|_| "normalize"));
    for filter in outputs.filters.unwrap_or_default() {
        output.extend(["filter", &filter.name, &filter.keep_if]);
    }
    output.extend(outputs.has_keep_for.then_some("keepFor"));

    let placement = spec.placement.clone().unwrap_or_default();
    let placement = [vec![placement.copies.to_string()], placement.regions].concat();
    let register = spec.register().map(|hook| {
        let mut events = hook.events.clone();
        events.sort();
        digest(&events)
    });
    Digests {
        output: digest(&output),
        placement: digest(&placement),
        register: register.unwrap_or_default(),
    }
}

/// Returns what the sorted subscribers of a Destination add to the digest of the outputs, by exclusive or.
#[must_use]
pub fn subscribers_digest(destination: &str, subscribers: &[&str]) -> u64 {
    digest(&[&[destination], subscribers].concat())
}

fn digest(fields: &[impl AsRef<[u8]>]) -> u64 {
    let fields: Vec<_> = fields.iter().map(AsRef::as_ref).collect();
    let whole = decide::names::digest(&fields);
    u64::from_be_bytes(whole.first_chunk().copied().unwrap_or_default())
}

/// Another region's manifest of an Ingestor, as of the last comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemoteManifest {
    Served(Digests),
    Missing,
    /// Has the cause, in words that follow the region's name.
    Unknown(&'static str),
}

/// Reason and message of the condition `RegionsAgree`.
#[derive(Debug, PartialEq, Eq)]
pub struct Agreement {
    pub reason: &'static str,
    pub message: String,
}

impl Agreement {
    pub fn is_drift(&self) -> bool {
        [MANIFESTS_DIFFER, INGESTOR_MISSING].contains(&self.reason)
    }

    /// Compares this region's digests with those of `others`. The worst finding gives the reason.
    pub(crate) fn of(own: Digests, others: &[(&str, RemoteManifest)]) -> Self {
        let (mut differing, mut missing, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
        for (region, manifest) in others {
            match *manifest {
                RemoteManifest::Served(theirs) if theirs == own => {}
                RemoteManifest::Served(theirs) => {
                    differing.push(format!("the region {region} differs in {}", differing_parts(own, theirs)));
                }
                RemoteManifest::Missing => missing.push(format!(
                    "in the region {region} this Ingestor is missing, isn't ready, or has no placement"
                )),
                RemoteManifest::Unknown(why) => unknown.push(format!("the region {region} {why}")),
            }
        }
        let same_manifest = "apply the same manifest in every region";
        let (reason, advice) = if !differing.is_empty() {
            (MANIFESTS_DIFFER, same_manifest)
        } else if !missing.is_empty() {
            (INGESTOR_MISSING, same_manifest)
        } else if !unknown.is_empty() {
            (NOT_COMPARED, "`zen-fabric region status` shows the regions")
        } else {
            return Self {
                reason: Reason::AsExpected.as_str(),
                message: "all regions have the same outputs, placement and hook events".to_owned(),
            };
        };
        let findings = [differing, missing, unknown].concat().join("; ");
        Self {
            reason,
            message: format!("{findings}: {advice}"),
        }
    }
}

fn differing_parts(own: Digests, theirs: Digests) -> String {
    let parts = [
        (own.output != theirs.output)
            .then_some("output (destinations, when, filters, normalize, keepFor or subscribers)"),
        (own.placement != theirs.placement).then_some("placement (regions or copies)"),
        (own.register != theirs.register).then_some("register (events)"),
    ];
    parts
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join(" and ")
}

#[cfg(test)]
mod tests {
    use super::{RemoteManifest::*, *};

    fn digests_of(entries: &[(&str, Option<&str>)], filters: Option<&[Filter]>) -> Digests {
        let entry = |(name, when): &(&str, Option<&str>)| QueueEntry {
            destination: (*name).to_owned(),
            when: when.map(str::to_owned),
            key: None,
        };
        let entries: Vec<_> = entries.iter().map(entry).collect();
        let spec = "{ source: {}, placement: { regions: [eu, us] } }";
        let outputs = OutputsInForce {
            entries: entries.iter().collect(),
            filters,
            has_keep_for: true,
        };
        digests(&serde_saphyr::from_str(spec).unwrap(), outputs)
    }

    #[test]
    fn digests_are_the_same_in_every_release() {
        let filters = [Filter {
            name: "f".to_owned(),
            keep_if: "true".to_owned(),
        }];
        let (a, b) = (("a", None), ("b", Some("body.paid")));
        let pinned = Digests {
            output: 0x0597_ebb8_7118_ba08,
            placement: 0x9cc2_c334_7ade_6acf,
            register: 0,
        };
        assert_eq!(digests_of(&[a, b], Some(&filters)), pinned);
        assert_eq!(digests_of(&[b, a], Some(&filters)), pinned);
        assert_ne!(digests_of(&[a], Some(&[])), digests_of(&[a], None));
    }

    #[test]
    fn worst_finding_gives_the_reason_and_all_are_named() {
        let own = Digests::default();
        let others = [
            ("eu", Served(own)),
            ("ap", Unknown("doesn't answer")),
            ("sa", Missing),
            ("us", Served(Digests { register: 1, ..own })),
        ];
        let reasons = [1, 2, 3, 4].map(|count| Agreement::of(own, &others[..count]).reason);
        assert_eq!(
            reasons,
            [
                "AsExpected",
                NOT_COMPARED,
                INGESTOR_MISSING,
                MANIFESTS_DIFFER
            ]
        );
        let message = Agreement::of(own, &others).message;
        assert!(
            message.starts_with("the region us differs in register (events); in the region sa")
        );
    }
}
