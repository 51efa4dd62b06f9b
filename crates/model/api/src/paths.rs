//! Decides which Ingestor owns a webhook path if several use the same one. The gateway's routes and the engine's
//! conditions share this code, so that both always name the same Ingestor.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;

use super::Ingestor;

/// An Ingestor that uses a webhook path. If several in a namespace use the same path, the one that sorts first gets
/// it: the oldest, then the first by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    created: Option<Timestamp>,
    /// `metadata.name` of the Ingestor.
    pub name: String,
    /// `metadata.uid` of the Ingestor.
    pub uid: String,
}

/// All Ingestors that ask for each webhook path; only one of them, the owner, gets the path's events. When an
/// Ingestor is added or removed, only those with the same path are looked at. The owners are the same as those that
/// [`owners`] returns.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    by_path: BTreeMap<(String, String), BTreeSet<Owner>>,
}

/// The Ingestor that owns each webhook path, by namespace and path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owners {
    by_path: BTreeMap<(String, String), Owner>,
}

/// Returns the namespace and path of an Ingestor's webhook endpoint; `None` if the Ingestor has no webhook.
#[must_use]
pub fn path_of(ingestor: &Ingestor) -> Option<(&str, &str)> {
    let webhook = ingestor.spec.source.webhook.as_ref()?;
    let namespace = ingestor.metadata.namespace.as_deref()?;
    let name = ingestor.metadata.name.as_deref();
    Some((namespace, webhook.path.as_deref().or(name)?))
}

/// Returns whether the Ingestor's endpoint accepts unverified requests (`auth` has an entry `none`).
#[must_use]
pub fn accepts_unsigned(ingestor: &Ingestor) -> bool {
    let webhook = ingestor.spec.source.webhook.as_ref();
    webhook.is_some_and(|webhook| webhook.auth.iter().any(|auth| auth.none.is_some()))
}

/// Token issuers that give a token for any audience to anybody who has an account.
const PUBLIC_ISSUERS: [&str; 9] = [
    "accounts.google.com",
    "https://accounts.google.com",
    "https://agent.buildkite.com",
    "https://app.eu.terraform.io",
    "https://app.terraform.io",
    "https://gitlab.com",
    // The tenant of Microsoft's private accounts.
    "https://login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0",
    "https://oidc.codefresh.io",
    "https://token.actions.githubusercontent.com",
];

/// Token claims that don't identify the sender if the issuer serves anybody with an account ([`PUBLIC_ISSUERS`]).
/// Everybody's token has the same value, or the token's requester chooses it, such as the name of a branch.
const NON_IDENTIFYING_CLAIMS: [&str; 40] = [
    "aud",
    "base_ref",
    "build_branch",
    "build_source",
    "build_tag",
    "deployment_tier",
    "email_verified",
    "environment",
    "environment_protected",
    "event_name",
    "family_name",
    "given_name",
    "head_ref",
    "iss",
    "locale",
    "name",
    "picture",
    "pipeline_slug",
    "pipeline_source",
    "platform",
    "project_visibility",
    "ref",
    "ref_path",
    "ref_protected",
    "ref_type",
    "repository_visibility",
    "run_attempt",
    "run_number",
    "runner_environment",
    "scm_ref",
    "step_key",
    "terraform_project_name",
    "terraform_run_phase",
    "terraform_workspace_name",
    "tid",
    "token_type",
    "typ",
    "user_access_level",
    "ver",
    "workflow",
];

/// Returns a public token issuer, such as GitLab, if anybody with an account there can send events to the Ingestor.
/// That is so if a `jwt` entry of `auth` trusts the issuer, but checks no claim that identifies the sender.
#[must_use]
pub fn unrestricted_issuer(ingestor: &Ingestor) -> Option<&str> {
    let auth = &ingestor.spec.source.webhook.as_ref()?.auth;
    let mut jwt_entries = auth.iter().filter_map(|entry| entry.jwt.as_ref());
    let unrestricted = jwt_entries.find(|jwt| {
        let claims = jwt.claims.iter().map(|claim| &claim.name);
        let mut claims = claims.chain(&jwt.tenant_claim);
        let checks_sender = claims.any(|name| !NON_IDENTIFYING_CLAIMS.contains(&&**name));
        !checks_sender && PUBLIC_ISSUERS.contains(&jwt.issuer.as_str())
    });
    unrestricted.map(|jwt| jwt.issuer.as_str())
}

/// Returns the Ingestor that owns each webhook path: the oldest by creation, then the first by name. Disabled
/// Ingestors count, too, so that disabling one never gives its path to another.
#[must_use]
pub fn owners<'a>(ingestors: impl IntoIterator<Item = &'a Ingestor>) -> Owners {
    let mut by_path: BTreeMap<(String, String), Owner> = BTreeMap::new();
    for ingestor in ingestors {
        let (Some(path), Some(candidate)) = (path_key(ingestor), Owner::for_ingestor(ingestor))
        else {
            continue;
        };
        if by_path
            .get(&path)
            .is_none_or(|owner| candidate.precedes(owner))
        {
            by_path.insert(path, candidate);
        }
    }
    Owners { by_path }
}

impl Owner {
    /// Describes an Ingestor as a candidate for owning a webhook path; `None` if it has no UID or name.
    fn for_ingestor(ingestor: &Ingestor) -> Option<Self> {
        Some(Self {
            uid: ingestor.metadata.uid.clone()?,
            name: ingestor.metadata.name.clone()?,
            created: ingestor.metadata.creation_timestamp.as_ref().map(|t| t.0),
        })
    }

    /// Returns whether this Ingestor is older than `other`, or as old and first by name.
    fn precedes(&self, other: &Self) -> bool {
        (self.created, &self.name) < (other.created, &other.name)
    }
}

impl Claims {
    /// Registers an Ingestor as a candidate for its webhook path, which the oldest candidate owns. If it becomes the
    /// owner, returns the UIDs of the other candidates.
    pub fn add(&mut self, ingestor: &Ingestor) -> Vec<String> {
        let (Some(path), Some(candidate)) = (path_key(ingestor), Owner::for_ingestor(ingestor))
        else {
            return Vec::new();
        };
        let candidates = self.by_path.entry(path).or_default();
        candidates.insert(candidate.clone());
        rivals_if_owner(candidates, &candidate)
    }

    /// Withdraws an Ingestor's claim to its webhook path. `Owner` describes any claimant, and the oldest owns the path.
    /// If this Ingestor did, returns the UIDs of the other claimants. The Ingestor's namespace, path, name, UID and
    /// creation time must be those with which it was added.
    pub fn remove(&mut self, ingestor: &Ingestor) -> Vec<String> {
        let (Some(path), Some(candidate)) = (path_key(ingestor), Owner::for_ingestor(ingestor))
        else {
            return Vec::new();
        };
        let Some(candidates) = self.by_path.get_mut(&path) else {
            return Vec::new();
        };
        let other_uids = rivals_if_owner(candidates, &candidate);
        candidates.remove(&candidate);
        if candidates.is_empty() {
            self.by_path.remove(&path);
        }
        other_uids
    }

    /// Returns the other Ingestor that owns the webhook path of `ingestor`; `None` if `ingestor` owns it itself.
    #[must_use]
    pub fn conflict(&self, ingestor: &Ingestor) -> Option<&Owner> {
        let owner = self.by_path.get(&path_key(ingestor)?)?.first()?;
        (Some(owner.uid.as_str()) != ingestor.metadata.uid.as_deref()).then_some(owner)
    }
}

fn path_key(ingestor: &Ingestor) -> Option<(String, String)> {
    path_of(ingestor).map(|(namespace, path)| (namespace.to_owned(), path.to_owned()))
}

/// Returns the UIDs of the other Ingestors that want a webhook path, if `claimant` owns it; else an empty list. The
/// owner is the first in `claims`, which is sorted by age.
fn rivals_if_owner(claims: &BTreeSet<Owner>, claimant: &Owner) -> Vec<String> {
    if claims.first() != Some(claimant) {
        return Vec::new();
    }
    let rivals = claims.iter().skip(1);
    rivals.map(|rival| rival.uid.clone()).collect()
}

impl Owners {
    /// Returns the UID of the Ingestor that owns a webhook path in a namespace.
    #[must_use]
    pub fn owner(&self, namespace: &str, path: &str) -> Option<&str> {
        let key = (namespace.to_owned(), path.to_owned());
        self.by_path.get(&key).map(|owner| owner.uid.as_str())
    }

    /// Returns the other Ingestor that owns the webhook path of `ingestor`; `None` if `ingestor` owns it itself.
    #[must_use]
    pub fn conflict(&self, ingestor: &Ingestor) -> Option<&Owner> {
        let owner = self.by_path.get(&path_key(ingestor)?)?;
        (Some(owner.uid.as_str()) != ingestor.metadata.uid.as_deref()).then_some(owner)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ingestor::test_ingestor;

    fn ingestor(name: &str, created_second: i64, path: Option<&str>) -> Ingestor {
        let source = json!({ "webhook": { "path": path, "auth": [{ "none": {} }] } });
        let mut ingestor = test_ingestor(name, &source, &json!(null));
        let created = Timestamp::from_second(created_second).unwrap();
        ingestor.metadata.creation_timestamp = Some(created.into());
        ingestor
    }

    #[test]
    fn oldest_ingestor_owns_the_path() {
        let old = ingestor("b", 1, Some("hook"));
        let young = ingestor("a", 2, Some("hook"));
        for order in [[&old, &young], [&young, &old]] {
            let owners = owners(order);
            assert_eq!(owners.owner("team", "hook"), Some("uid-b"));
            assert_eq!(owners.conflict(&old), None);
            assert_eq!(owners.conflict(&young).unwrap().name, "b");
        }
    }

    #[test]
    fn name_breaks_ties() {
        let a = ingestor("a", 1, Some("hook"));
        let b = ingestor("b", 1, Some("hook"));
        assert_eq!(owners([&b, &a]).owner("team", "hook"), Some("uid-a"));
    }

    #[test]
    fn path_defaults_to_name_per_namespace() {
        let a = ingestor("hook", 1, None);
        let mut b = ingestor("x", 1, Some("hook"));
        b.metadata.namespace = Some("other".to_owned());
        let owners = owners([&a, &b]);
        assert_eq!(owners.owner("team", "hook"), Some("uid-hook"));
        assert_eq!(owners.owner("other", "hook"), Some("uid-x"));
        assert!(accepts_unsigned(&a));
    }

    #[test]
    fn common_claims_restrict_nobody() {
        const GITHUB: &str = "https://token.actions.githubusercontent.com";
        const GOOGLE: &str = "https://accounts.google.com";
        let open_issuer = |issuer: &str, claims: &[&str]| {
            let claims = claims.iter();
            let claims = claims.map(|name| json!({ "name": name, "values": ["x"] }));
            let jwt = json!({
                "issuer": issuer, "audiences": ["us"], "claims": claims.collect::<Vec<_>>(),
                "keys": { "url": "https://keys.example.test" },
            });
            let source = json!({ "webhook": { "auth": [{ "jwt": jwt }] } });
            let ingestor = test_ingestor("a", &source, &json!(null));
            unrestricted_issuer(&ingestor).map(str::to_owned)
        };
        for (issuer, claims) in [
            (GOOGLE, &["email_verified"][..]),
            (GITHUB, &["ref", "event_name"]),
            ("https://agent.buildkite.com", &[]),
        ] {
            assert_eq!(
                open_issuer(issuer, claims).as_deref(),
                Some(issuer),
                "{claims:?}"
            );
        }
        assert_eq!(open_issuer(GOOGLE, &["email_verified", "email"]), None);
        assert_eq!(open_issuer(GITHUB, &["repository", "ref"]), None);
        assert_eq!(open_issuer("https://issuer.example.test", &[]), None);
    }
}
