//! Tells a service how long its sender waits, and makes the reply of its response.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;

use super::HttpReceiver;
use api::annotations::REPLY_FROM;
use base::Event;
use delivery::reply::{Reader, Reply, Withheld};

/// Milliseconds for which the sender still waits. With 0, the service must reach it in another way.
const REPLY_WITHIN: HeaderName = HeaderName::from_static("zen-reply-within");

impl HttpReceiver {
    pub(super) fn is_listed_for_replies(
        &self,
        namespace: &Namespace,
        allows_loopback: bool,
    ) -> bool {
        let hosts = namespace.annotations().get(REPLY_FROM);
        let is_loopback = matches!(
            self.target.uri.host(),
            Some("localhost" | "127.0.0.1" | "[::1]")
        );
        self.target.is_allowlisted(hosts) || (hosts.is_none() && allows_loopback && is_loopback)
    }

    pub(super) fn announce_wait(&self, headers: &mut HeaderMap, time_left: Duration) {
        let millis = if self.may_reply {
            time_left.as_millis()
        } else {
            0
        };
        headers.insert(
            REPLY_WITHIN,
            u64::try_from(millis).unwrap_or_default().into(),
        );
    }

    pub(super) fn reply_of(
        &self,
        response: Response<Bytes>,
        credentials: &[HeaderValue],
        is_for_twilio: bool,
    ) -> Result<Reply, Withheld> {
        if !self.may_reply {
            return Err(Withheld::HostNotListed(self.target.host_and_port()));
        }
        let is_whole = response.extensions().get::<fetch::PartialBody>().is_none();
        let sender = if is_for_twilio {
            Reader::Twilio
        } else {
            Reader::Other
        };
        Reply::of_response(response, is_whole, sender, self.target.secrets(credentials))
    }

    pub(super) fn is_for_twilio(&self, copy: &Event) -> bool {
        let sign = self
            .target
            .spec
            .http
            .as_ref()
            .and_then(|it| it.sign.as_ref());
        let agent = decide::forward::header(copy, "user-agent");
        sign.is_some_and(|it| it.twilio.is_some())
            || agent.is_some_and(|it| it.starts_with("Twilio"))
    }
}
