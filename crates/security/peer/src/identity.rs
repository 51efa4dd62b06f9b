//! Reads the identity of a core or gateway from the URI in its certificate, and refuses any other form of URI.

use std::{fmt, str::FromStr, sync::Arc};

use super::region::{self, Region};

/// Prefix of the URI in a certificate that identifies a core or gateway. The fleet's name follows it.
const PREFIX: &str = "spiffe://zen-fabric/";

/// Maximum length of a name in the URI that identifies a core or gateway: that of a Kubernetes name.
const MAX_NAME: usize = 253;

/// Role of a process in its fleet: core or gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Processes events and writes Observations, for the buckets that it owns.
    Core,
    /// Receives events from senders, and stores them in its journal.
    Gateway,
}

/// Identity of a core or gateway, as its certificate says.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerIdentity {
    pub fleet: Arc<str>,
    pub role: Role,
    /// Name of the Pod to which the certificate belongs. `None`: it is valid for every Pod of this role.
    pub pod: Option<Arc<str>>,
    /// Region whose CA has issued the certificate. `None`: the CA of this process's own fleet has.
    pub region: Option<Arc<str>>,
}

/// A text that does not identify a core or gateway, although it should.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not `spiffe://zen-fabric/<fleet>/<core|gateway>[/<pod>]`")]
pub struct NotAnIdentity(pub String);

/// Rule for the peers (cores and gateways) that are accepted at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ExpectedPeer {
    pub roles: Vec<Role>,
    /// Name of the only Pod that may be at the other end of the connection. `None`: it may be any Pod.
    pub pod: Option<Arc<str>>,
    /// Regions whose gateways are accepted, whatever the names of their fleets. `None`: only this process's fleet.
    pub regions: Option<Arc<[Region]>>,
}

/// Reason why a peer is refused although its certificate is valid: it isn't the expected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The peer belongs to another fleet.
    Fleet,
    /// The peer is a gateway where only cores are accepted, or the reverse.
    Role,
    /// The peer's certificate belongs to another Pod.
    Pod,
}

impl Role {
    /// Returns the role's name in the URI that identifies a core or gateway.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Core => "core",
            Self::Gateway => "gateway",
        }
    }
}

impl PeerIdentity {
    /// Creates the identity of a process. With a `pod`, it is valid only for that Pod.
    ///
    /// # Errors
    /// The name of the fleet or of the Pod can't be part of the URI.
    pub fn new(fleet: &str, role: Role, pod: Option<&str>) -> Result<Self, NotAnIdentity> {
        let identity = Self {
            fleet: Arc::from(fleet),
            role,
            pod: pod.map(Arc::from),
            region: None,
        };
        let text = identity.to_string();
        let parsed: Self = text.parse()?;
        // A name with a `/` could give a valid URI of another identity.
        if parsed != identity {
            return Err(NotAnIdentity(shortened(&text)));
        }
        Ok(identity)
    }

    /// Returns the identity in a certificate's only `spiffe://` URI. URIs of other schemes are ignored.
    ///
    /// # Errors
    /// The certificate has no such URI, more than one, or an invalid one. The error holds the text that was found,
    /// which is empty if there is no URI.
    pub fn among<'u>(uris: impl Iterator<Item = &'u str>) -> Result<Self, NotAnIdentity> {
        let mut spiffe_uris = uris.filter(|uri| uri.starts_with("spiffe://"));
        let first = spiffe_uris
            .next()
            .ok_or_else(|| NotAnIdentity(String::new()))?;
        if let Some(second) = spiffe_uris.next() {
            return Err(NotAnIdentity(shortened(&format!("{first}, {second}"))));
        }
        first.parse()
    }
}

impl fmt::Display for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}/{}", self.fleet, self.role.as_str())?;
        match &self.pod {
            Some(pod) => write!(f, "/{pod}"),
            None => Ok(()),
        }
    }
}

impl FromStr for PeerIdentity {
    type Err = NotAnIdentity;

    fn from_str(text: &str) -> Result<Self, NotAnIdentity> {
        let invalid = || NotAnIdentity(shortened(text));
        let mut parts = text.strip_prefix(PREFIX).ok_or_else(invalid)?.split('/');
        let fleet = parts.next().filter(|part| is_plain_name(part));
        let fleet = fleet.ok_or_else(invalid)?;
        let role = match parts.next() {
            Some("core") => Role::Core,
            Some("gateway") => Role::Gateway,
            Some(_) | None => return Err(invalid()),
        };
        let pod = parts.next();
        if pod.is_some_and(|part| !is_plain_name(part)) || parts.next().is_some() {
            return Err(invalid());
        }
        Ok(Self {
            fleet: Arc::from(fleet),
            role,
            pod: pod.map(Arc::from),
            region: None,
        })
    }
}

/// Returns whether a name can be a part of an identity's URI without being escaped. Kubernetes names can.
fn is_plain_name(part: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    (1..=MAX_NAME).contains(&part.len())
        && part.bytes().all(is_allowed)
        && part != "."
        && part != ".."
}

/// Returns the text of an invalid identity, shortened for a log.
fn shortened(text: &str) -> String {
    text.chars().take(300).collect()
}

impl ExpectedPeer {
    /// Creates a rule that accepts any peer of this role.
    #[must_use]
    pub fn role(role: Role) -> Self {
        Self {
            roles: vec![role],
            pod: None,
            regions: None,
        }
    }

    /// Creates a rule that accepts any gateway of these regions.
    #[must_use]
    pub fn gateways_of(regions: impl IntoIterator<Item = Region>) -> Self {
        Self {
            regions: Some(regions.into_iter().collect()),
            ..Self::role(Role::Gateway)
        }
    }

    /// Creates a rule that accepts a peer of this role, unless its certificate names another Pod than `pod`.
    #[must_use]
    pub fn pod(role: Role, pod: &str) -> Self {
        Self {
            pod: Some(Arc::from(pod)),
            ..Self::role(role)
        }
    }

    /// Returns whether every CA that `previous` trusted is still trusted. `regions: None` trusts only this fleet's own
    /// CA, and `Some` only those of the listed regions, so a switch between the two withdraws trust.
    pub(super) fn trusts_all_of(&self, previous: &Self) -> bool {
        match (&previous.regions, &self.regions) {
            (Some(previous), Some(current)) => region::still_trusted(previous, current),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    /// Checks the fleet, role and Pod in a peer's certificate, whose chain TLS has verified. A certificate without a
    /// Pod matches any Pod. With `regions`, the fleet is skipped on purpose: each region names its fleet as it likes,
    /// and TLS then trusts only the CAs of those regions, so the issuing CA identifies the peer's region.
    pub fn check(&self, fleet: &str, peer: &PeerIdentity) -> Result<(), Mismatch> {
        if self.regions.is_none() && *peer.fleet != *fleet {
            return Err(Mismatch::Fleet);
        }
        if !self.roles.contains(&peer.role) {
            return Err(Mismatch::Role);
        }
        match (&self.pod, &peer.pod) {
            (Some(expected), Some(pod)) if expected != pod => Err(Mismatch::Pod),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for ExpectedPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let roles: Vec<_> = self.roles.iter().map(|role| role.as_str()).collect();
        f.write_str(&roles.join(" or "))?;
        if let Some(pod) = &self.pod {
            write!(f, " {pod}")?;
        }
        match &self.regions {
            Some(regions) => {
                let names: Vec<_> = regions.iter().map(|region| &*region.name).collect();
                write!(f, " of region {}", names.join(" or "))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn identity(text: &str) -> Result<PeerIdentity, NotAnIdentity> {
        text.parse()
    }

    #[test]
    fn identity_round_trips() {
        for text in [
            "spiffe://zen-fabric/default.zen-fabric/core/core-0",
            "spiffe://zen-fabric/f/gateway/gw-1.gw",
            "spiffe://zen-fabric/f/gateway",
        ] {
            assert_eq!(identity(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn malformed_identity_is_refused() {
        let long = "x".repeat(254);
        for text in [
            "",
            "spiffe://zen-fabric/",
            "spiffe://zen-fabric/f",
            "spiffe://zen-fabric/f/",
            "spiffe://zen-fabric/f/admin",
            "spiffe://zen-fabric/f/core/",
            "spiffe://zen-fabric/f/core/a/b",
            "spiffe://zen-fabric//core/a",
            "spiffe://zen-fabric/f/core/..",
            "spiffe://zen-fabric/f/core/a%2fb",
            "spiffe://zen-fabric/f/core/a?b",
            "spiffe://zen-fabric.io/f/core",
            "https://zen-fabric/f/core",
            " spiffe://zen-fabric/f/core",
            &format!("spiffe://zen-fabric/{long}/core"),
        ] {
            assert!(identity(text).is_err(), "{text}");
        }
        assert!(PeerIdentity::new("a/core", Role::Core, None).is_err());
        assert!(PeerIdentity::new("a", Role::Core, Some("b/c")).is_err());
    }

    #[test]
    fn certificate_needs_exactly_one_identity() {
        let one = "spiffe://zen-fabric/f/core/a";
        let among = |uris: &[&str]| PeerIdentity::among(uris.iter().copied());
        assert!(among(&[one]).is_ok());
        assert!(among(&["https://example.org", one]).is_ok());
        assert!(among(&[one, one]).is_err());
        assert!(among(&[one, "spiffe://other/x"]).is_err());
        assert!(among(&["https://example.org"]).is_err());
        assert!(among(&[]).is_err());
    }

    #[test]
    fn only_expected_peer_passes() {
        let check =
            |expected: &ExpectedPeer, text: &str| expected.check("f", &identity(text).unwrap());
        let pod = ExpectedPeer::pod(Role::Core, "a");
        assert_eq!(check(&pod, "spiffe://zen-fabric/f/core/a"), Ok(()));
        assert_eq!(check(&pod, "spiffe://zen-fabric/f/core"), Ok(()));
        let b = "spiffe://zen-fabric/f/core/b";
        assert_eq!(check(&pod, b), Err(Mismatch::Pod));
        assert_eq!(check(&ExpectedPeer::role(Role::Core), b), Ok(()));
        let gateway = ExpectedPeer::role(Role::Gateway);
        assert_eq!(check(&gateway, b), Err(Mismatch::Role));
        let other = "spiffe://zen-fabric/g/core/a";
        assert_eq!(check(&pod, other), Err(Mismatch::Fleet));
    }

    proptest! {
        #[test]
        fn parsed_identity_prints_the_same(text in "(spiffe://zen-fabric/)?[a-c/.%]{0,6}(/core)?[a-c/.]{0,5}") {
            if let Ok(read) = identity(&text) {
                prop_assert_eq!(read.to_string(), text);
            }
        }
    }
}
