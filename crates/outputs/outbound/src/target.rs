//! The HTTP receiver of a Destination: its address, the networks in which it may be, and its signature. Does no I/O.

pub(crate) mod errors;
pub(crate) mod own_service;
pub(crate) mod secrets;
pub(crate) mod send;
mod sign;

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use delivery::{KeyPrefix, Rules};
use http::{HeaderValue, Uri};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use k8s_openapi::{ByteString, api::core::v1::Namespace};
use kube::ResourceExt as _;
use secrecy::{ExposeSecret as _, SecretString};

pub(crate) use self::sign::SignedRequest;
use self::{
    errors::not_sent,
    secrets::{basic_credentials, referenced_secret, secret_value, signing_keys},
};
use crate::redact::redacted;
use api::{
    DestinationSpec,
    annotations::DELIVER_TO,
    destination::{DestinationReason, Receiver, ValueRef},
    drill,
    receiver::ReceiverSpec,
};
use reports::outgoing::NotSent;
use verify::Descriptor;

/// How long a Destination, its Secret and its connection are used before they are read and the address checked anew.
pub(crate) const RELOAD_EVERY: Duration = Duration::from_secs(10);

/// Networks of private addresses. A Namespace's annotation can allow receivers in them.
pub(crate) const PRIVATE_NETWORKS: [IpNet; 6] = [
    v4(Ipv4Addr::new(10, 0, 0, 0), 8),
    v4(Ipv4Addr::new(172, 16, 0, 0), 12),
    v4(Ipv4Addr::new(192, 168, 0, 0), 16),
    // Shared address space, in which kOps, Gardener and others put Services.
    v4(Ipv4Addr::new(100, 64, 0, 0), 10),
    // GKE's default range for Services, which looks public.
    v4(Ipv4Addr::new(34, 118, 224, 0), 20),
    IpNet::V6(Ipv6Net::new_assert(
        Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0),
        7,
    )),
];

const fn v4(address: Ipv4Addr, prefix: u8) -> IpNet {
    IpNet::V4(Ipv4Net::new_assert(address, prefix))
}

/// HTTP receiver of a Destination, with the URL or key from the Destination's Secret.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) spec: DestinationSpec,
    pub(crate) rules: Rules,
    /// What begins the keys of incidents. Only PagerDuty has one.
    pub(crate) key_prefix: Option<KeyPrefix>,
    pub(crate) uri: Uri,
    pub(crate) secret: SecretString,
    /// Further keys of `sign`, which its Secret has during a rotation.
    other_keys: Vec<SecretString>,
    /// Private networks in which the receiver may be.
    pub(crate) allowed_networks: Vec<IpNet>,
    /// True if the Namespace's annotation lists the receiver. It is then reached without a proxy.
    pub(crate) is_listed: bool,
    /// True if `allowed_networks` are the cluster IPs of a Service, and no other address may be used.
    is_own_service: bool,
    /// Set if the URL names a Service of the namespace that has cluster IPs.
    watched_service: Option<own_service::WatchedService>,
    /// Why the Service that the URL names isn't allowed as such. Its address may still be in `allowed_networks`.
    service_refusal: Option<NotSent>,
    /// The gateway's own listener, if the receiver is the sink of drills.
    drill_sink: Option<SocketAddr>,
}

impl Target {
    /// Creates a Destination's HTTP target from its spec and its Secret's data. Errors become the condition `Ready`.
    pub(crate) fn new(
        spec: DestinationSpec,
        mut secret_data: BTreeMap<String, ByteString>,
    ) -> Result<Self, NotSent> {
        let secret_ref = referenced_secret(&spec);
        let (sign, field) = spec.receiver().and_then(ReceiverSpec::sign).unzip();
        let field = field.unwrap_or_default();
        if let Some((field, why)) = spec.receiver().and_then(ReceiverSpec::unusable_scheme) {
            let message = format!("{field} {why}");
            return Err(not_sent(DestinationReason::SecretUnusable, &message));
        }
        let scheme = sign.and_then(Descriptor::find);
        let needs_secret = scheme.is_some_and(|scheme| scheme.about.secret.is_some());
        if secret_ref.is_none() && needs_secret {
            let message = format!("{field} names no Secret to sign with: set its secretRef");
            return Err(not_sent(DestinationReason::SecretMissing, &message));
        }
        if let Some(credentials) = basic_credentials(&spec, &secret_data) {
            // `signing_keys` takes a Secret's only value, whatever its key.
            secret_data = BTreeMap::from([(String::new(), credentials)]);
        }
        let mut keys = match (&secret_ref, sign) {
            (Some(secret_ref), Some(sign)) => signing_keys(sign, secret_ref, &secret_data)?,
            (Some(secret_ref), None) => vec![secret_value(secret_ref, secret_data)?],
            (None, _) => Vec::new(),
        }
        .into_iter();
        let secret = keys.next().unwrap_or_default();
        let url = spec.receiver().and_then(ReceiverSpec::url);
        // Without a URL in the spec, as for chats, the Secret holds the URL.
        let url = url.unwrap_or_else(|| secret.expose_secret());
        let uri: Result<Uri, _> = url.parse();
        // A bare token, which parses as a host, and `user:password@` are refused: the status would show them.
        let is_url = |uri: &Uri| {
            let authority = uri.authority().map_or("@", |authority| authority.as_str());
            matches!(uri.scheme_str(), Some("http" | "https")) && !authority.contains('@')
        };
        let Some(uri) = uri.ok().filter(is_url) else {
            let Some(ValueRef { name, .. }) = secret_ref.filter(|_| sign.is_none()) else {
                let message =
                    "a URL of the Destination can't be read: percent-encode special characters";
                return Err(not_sent(DestinationReason::InvalidConfiguration, message));
            };
            let message =
                format!("the value in Secret {name} is not a URL: set it to the webhook's URL");
            return Err(not_sent(DestinationReason::SecretUnusable, &message));
        };
        let rules = Rules::new(&spec).map_err(|(field, error)| {
            not_sent(
                DestinationReason::InvalidExpression,
                &format!("spec.{field}: {error}"),
            )
        })?;
        Ok(Self {
            spec,
            rules,
            key_prefix: None,
            uri,
            secret,
            other_keys: keys.collect(),
            allowed_networks: Vec::new(),
            is_listed: false,
            is_own_service: false,
            watched_service: None,
            service_refusal: None,
            drill_sink: None,
        })
    }

    /// Creates a target that has only a URL, such as a token endpoint. Its address gets a check of its own.
    pub(crate) fn of_url(url: &str) -> Result<Self, NotSent> {
        let webhook = Receiver {
            url: Some(url.to_owned()),
            ..Receiver::default()
        };
        let spec = DestinationSpec {
            webhook: Some(webhook),
            ..DestinationSpec::default()
        };
        Self::new(spec, BTreeMap::new())
    }

    /// Redacts the Destination's secret and the request's credentials in a receiver's response, which may echo them.
    pub(crate) fn redacted(&self, text: &str, credentials: &[HeaderValue]) -> String {
        let secret = self.secret.expose_secret();
        let url = secret.parse::<Uri>().ok().filter(|url| *url == self.uri);
        // If the secret is the receiver's URL, only its path and query are redacted: the status shows the host anyway.
        let path = url.as_ref().and_then(|url| url.path_and_query());
        let text = redacted(text, path.map_or(secret, |path| path.as_str()));
        let others = self.secrets(credentials).skip(1);
        others.fold(text, |text, secret| redacted(&text, secret))
    }

    /// Returns the value of the Destination's Secret, and then all other texts that a response must not show.
    pub(crate) fn secrets<'a>(
        &'a self,
        credentials: &'a [HeaderValue],
    ) -> impl Iterator<Item = &'a str> {
        let secret = self.secret.expose_secret();
        let sign = self.spec.receiver().and_then(ReceiverSpec::sign);
        let login = secret
            .split_once(':')
            .filter(|_| sign.is_some_and(|(sign, _)| sign.basic.is_some()));
        let credentials = credentials
            .iter()
            .filter_map(|value| str::from_utf8(value.as_bytes()).ok());
        let other_keys = self.other_keys.iter().map(SecretString::expose_secret);
        std::iter::once(secret)
            .chain(credentials)
            .chain(other_keys)
            .chain(login.map(|(_, password)| password))
    }

    /// Sets the networks in which the receiver may be although they aren't public: those `of_gateway`, and the private
    /// ones if the Destination's `namespace` lists the host.
    pub(crate) fn allow_networks(
        &mut self,
        of_gateway: &[IpNet],
        namespace: &Namespace,
    ) -> Result<(), NotSent> {
        self.allowed_networks = of_gateway.to_vec();
        self.is_listed = self.is_allowlisted(namespace.annotations().get(DELIVER_TO));
        if self.is_listed {
            self.allowed_networks.extend(PRIVATE_NETWORKS);
            return Ok(());
        }
        self.check_pager_host()
    }

    /// Leads the URL of the drills' sink in `namespace` to the gateway's `listener`, and refuses other URLs of its host.
    pub(crate) fn route_drill_sink(
        &mut self,
        listener: Option<SocketAddr>,
        namespace: &Namespace,
    ) -> Result<(), NotSent> {
        if self.uri.host() != Some(drill::SINK_HOST) {
            return Ok(());
        }
        let url = drill::sink_url(&namespace.name_any());
        if self.uri != *url {
            let host = drill::SINK_HOST;
            let message =
                format!("{host} is reserved for drills: its only URL in this namespace is {url}");
            return Err(not_sent(DestinationReason::AddressRefused, &message));
        }
        self.drill_sink = listener;
        Ok(())
    }

    /// Refuses a PagerDuty URL outside of `pagerduty.com`, so that the integration key isn't sent to another host.
    /// The caller skips this check for hosts that the Namespace's annotation lists.
    pub(crate) fn check_pager_host(&self) -> Result<(), NotSent> {
        let host = self.uri.host().unwrap_or_default();
        if self.spec.pager_duty.is_none() || host.ends_with(".pagerduty.com") {
            return Ok(());
        }
        let message = format!(
            "spec.pagerDuty.url leads to {host}, which isn't PagerDuty: list its host and port in the annotation {DELIVER_TO} of the Namespace"
        );
        Err(not_sent(DestinationReason::AddressRefused, &message))
    }

    /// Returns the receiver's host and port as they are in its URL.
    pub(crate) fn host(&self) -> String {
        let authority = self.uri.authority();
        authority.map(ToString::to_string).unwrap_or_default()
    }

    /// Returns the receiver as a Namespace's annotation names it, which is always with its port.
    pub(crate) fn host_and_port(&self) -> String {
        format!("{}:{}", self.uri.host().unwrap_or_default(), self.port())
    }

    fn port(&self) -> u16 {
        let is_http = self.uri.scheme_str() == Some("http");
        let default_port = if is_http { 80 } else { 443 };
        self.uri.port_u16().unwrap_or(default_port)
    }

    /// Returns whether `hosts` names the receiver's host and port. This annotation of the Destination's namespace
    /// lists, separated by commas, the receivers that may be in private networks.
    pub(crate) fn is_allowlisted(&self, hosts: Option<&String>) -> bool {
        let host = self.host_and_port();
        let mut hosts = hosts.into_iter().flat_map(|hosts| hosts.split(','));
        hosts.any(|listed| listed.trim().eq_ignore_ascii_case(&host))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use k8s_openapi::api::core::v1::Secret;
    use serde_json::json;

    use super::{secrets::check_secret_type, *};

    pub(crate) fn target(
        spec: serde_json::Value,
        values: &[(&str, &str)],
    ) -> Result<Target, String> {
        let bytes = |text: &str| ByteString(text.into());
        let values = values.iter().map(|&(key, text)| (key.into(), bytes(text)));
        let target = Target::new(serde_json::from_value(spec).unwrap(), values.collect());
        target.map_err(|held| held.to_string())
    }

    #[test]
    fn a_secret_that_can_not_be_used_says_what_to_do() {
        let slack = || json!({ "slack": { "secretRef": { "name": "chat" } } });
        let two_keys = [("a", "https://a.test/"), ("b", "x")];
        for (values, message) in [
            (&[][..], "has 0 keys"),
            (&two_keys, "has 2 keys: name one in secretRef.key"),
            (&[("a", "<the URL>")], "still has a placeholder"),
            (&[("a", "not a url")], "is not a URL"),
            (&[("a", "xoxb-1-2")], "is not a URL"),
            (&[("a", "https://user:password@a.test/")], "is not a URL"),
        ] {
            let error = target(slack(), values).err().unwrap();
            assert!(error.contains(message), "{error}");
            assert!(error.contains("Secret chat"), "{error}");
        }
        let usable = target(slack(), &[("a", "https://a.test:8443/secret\n")]).unwrap();
        assert_eq!(usable.redacted("Cannot POST /secret", &[]), "Cannot POST …");
        assert_eq!(usable.host(), "a.test:8443");
    }

    #[test]
    fn a_webhook_is_signed_with_the_first_key_or_with_user_and_password() {
        let values = [("b", "new"), ("password", "p"), ("username", "u\n")];
        let signing = |sign: serde_json::Value| {
            let webhook = json!({ "webhook": { "url": "https://a.test/", "sign": sign } });
            target(webhook, &values).map(|target| target.secret.expose_secret().to_owned())
        };
        let keys = json!({ "name": "siem", "key": ["b", "a"] });
        let first = signing(json!({ "github": { "secretRef": keys } }));
        assert_eq!(first.unwrap(), "new");
        let user = signing(json!({ "basic": { "secretRef": { "name": "siem" } } }));
        assert_eq!(user.unwrap(), "u:p");
        for ca in [json!({}), json!({ "secretRef": { "name": "siem" } })] {
            let none = signing(json!({ "mtls": { "ca": ca } }));
            assert!(none.unwrap_err().contains("can't be mtls"));
        }
    }

    #[test]
    fn a_key_in_base64_may_begin_with_what_an_editor_has_added() {
        let sign = json!({ "standardWebhooks": { "secretRef": { "name": "siem" } } });
        let http = json!({ "http": { "url": "https://a.test/", "sign": sign } });
        let signed = ["whsec_MDEyMzQ1Njc4OWFi", "\u{feff} whsec_MDEyMzQ1Njc4OWFi"].map(|key| {
            let target = target(http.clone(), &[("secret", key)]).unwrap();
            let signed = target.sign(http::Request::default(), "id", 0).unwrap();
            signed.request.headers()["webhook-signature"].clone()
        });
        assert_eq!(signed[0], signed[1]);
    }

    #[test]
    fn a_scheme_that_can_not_sign_is_refused_before_the_first_event() {
        let sns = json!({ "sns": { "topicArns": ["arn:aws:sns:eu-west-1:123456789012:a"] } });
        let refused = target(
            json!({ "http": { "url": "https://a.test/", "sign": sns } }),
            &[],
        );
        assert!(
            refused
                .err()
                .unwrap()
                .contains("spec.http.sign can't be sns")
        );
    }

    #[test]
    fn a_listed_service_may_be_in_the_shared_address_space() {
        let mut target = Target::of_url("http://billing.shop.svc:8080/").unwrap();
        for (hosts, is_allowed) in [("billing.shop.svc:8080", true), ("other:80", false)] {
            let namespace = json!({ "metadata": { "annotations": { DELIVER_TO: hosts } } });
            target
                .allow_networks(&[], &serde_json::from_value(namespace).unwrap())
                .unwrap();
            let checked = fetch::address::check([100, 64, 0, 10].into(), &target.allowed_networks);
            assert_eq!(checked.is_ok(), is_allowed);
        }
    }

    #[test]
    fn a_quoted_signature_and_a_short_password_are_hidden() {
        let quoted = |scheme: &str, value: &str| {
            let sign = json!({ scheme: { "secretRef": { "name": "key" } } });
            let target = target(
                json!({ "http": { "url": "https://a.test/", "sign": sign } }),
                &[("a", value)],
            )
            .unwrap();
            let request = http::Request::new("{}".into());
            let SignedRequest {
                request,
                credentials,
            } = target.sign(request, "the-id-of-this-event", 1).unwrap();
            let signature = request
                .headers()
                .get("x-hub-signature-256")
                .map_or("", |it| it.to_str().unwrap());
            target.redacted(
                &format!("the-id-of-this-event: hunter2 {signature}"),
                &credentials,
            )
        };
        assert_eq!(
            quoted("github", "a long secret"),
            "the-id-of-this-event: hunter2 …"
        );
        assert_eq!(quoted("basic", "shop:hunter2"), "the-id-of-this-event: … ");
    }

    #[test]
    fn an_integration_key_goes_to_pager_duty_alone() {
        for (url, is_allowed) in [
            ("https://events.eu.pagerduty.com/v2/enqueue", true),
            ("https://pagerduty.com.a.test/", false),
            ("https://a.test/?events.pagerduty.com", false),
        ] {
            let pager = json!({ "secretRef": { "name": "pager" }, "url": url });
            let target = target(json!({ "pagerDuty": pager }), &[("key", "R0")]);
            let checked = target.unwrap().check_pager_host();
            assert_eq!(checked.is_ok(), is_allowed, "{url}");
        }
        let kind = |kind: &str| Secret {
            type_: Some(kind.to_owned()),
            ..Secret::default()
        };
        assert!(check_secret_type(&kind("Opaque")).is_ok());
        assert!(check_secret_type(&kind("kubernetes.io/tls")).is_err());
    }

    #[test]
    fn a_namespace_lists_hosts_with_their_ports() {
        let webhook = |url: &str| json!({ "webhook": { "url": url } });
        for (url, listed) in [
            ("http://siem.team.svc:8080/x", true),
            ("http://siem.team.svc/x", false),
            ("https://other.team.svc/x", true),
            ("http://other.team.svc/x", false),
            ("https://x.siem.team.svc:8080/x", false),
        ] {
            let target = target(webhook(url), &[]).unwrap();
            let hosts = "siem.team.svc:8080, Other.team.svc:443".to_owned();
            assert_eq!(target.is_allowlisted(Some(&hosts)), listed, "{url}");
            assert!(!target.is_allowlisted(None));
        }
    }
}
