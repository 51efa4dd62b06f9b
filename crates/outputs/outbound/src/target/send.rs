//! Sends a request to an HTTP receiver, and reads its answer.

use std::time::Duration;

use bytes::Bytes;
use fetch::{Bounds, KeepAlive, SsrfGuard};
use http::{HeaderValue, Request, Response};
use http_body_util::Full;

use super::{
    Target,
    errors::{not_sent, request_error},
};
use crate::redact::redacted_quote;
use api::destination::DestinationReason;
use base::quote::Quote;
use reports::outgoing::NotSent;

/// Limits for a receiver's response. Slack answers within a second.
pub(crate) const RESPONSE_LIMITS: Bounds = Bounds {
    bytes: 8 * 1_024,
    time: Duration::from_secs(15),
};

const SERVICE_ADVICE: &str = ". With network policies, it also needs a rule in networkPolicy.gatewayEgress. With gateway.deliverToOwnServices, only a host NAME.THIS-NAMESPACE.svc needs neither";

impl Target {
    /// Sends a request to the receiver, on the way that its Namespace allows.
    pub(crate) async fn send(
        &self,
        guard: &SsrfGuard,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
        connection: &mut KeepAlive,
    ) -> Result<Response<Bytes>, NotSent> {
        let response = self.exchange(guard, request, bounds, connection).await;
        response.map_err(|error| self.explain(&error))
    }

    /// Sends a request as [`Target::send`] does, for a caller that needs the kind of its error.
    pub(crate) async fn exchange(
        &self,
        guard: &SsrfGuard,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
        connection: &mut KeepAlive,
    ) -> Result<Response<Bytes>, fetch::Error> {
        #[cfg(any(test, feature = "testing"))]
        if let Some(services) = crate::testing::receivers() {
            return services.respond(request, bounds.time).await;
        }
        let direct = match self.drill_sink {
            Some(listener) => Some(guard.to_own_listener(listener)),
            None if self.is_own_service => Some(guard.confined()),
            None => self.is_listed.then(|| guard.direct()),
        };
        let direct = direct.map(|guard| match self.current_cluster_ips() {
            Some(addresses) => guard.at(addresses),
            None => guard,
        });
        let guard = direct.as_ref().unwrap_or(guard);
        let sending = guard.send(request, bounds, &self.allowed_networks, connection);
        sending.await
    }

    /// Checks the receiver's address as a request would, without connecting to it.
    pub(crate) async fn check_address(&self, guard: &SsrfGuard) -> Result<(), fetch::Error> {
        #[cfg(any(test, feature = "testing"))]
        if crate::testing::receivers().is_some() {
            return Ok(());
        }
        if self.drill_sink.is_some() {
            return Ok(());
        }
        guard.check_address(&self.uri, &self.allowed_networks).await
    }

    /// Returns the end of a sentence for the two redirects that a change of the URL alone may not stop.
    pub(crate) fn redirect_advice(&self, location: &str) -> &'static str {
        let has_path = self.spec.http.as_ref().is_some_and(|it| it.path.is_some());
        if location.starts_with("https://") && self.uri.scheme_str() == Some("http") {
            ", or set x-forwarded-proto to https in spec.http.headers if the service expects an Ingress"
        } else if location.ends_with('/') && has_path {
            ", or end spec.http.path with '' for a trailing slash"
        } else {
            ""
        }
    }

    /// Returns the beginning of a response's body. `credentials` are those of its request.
    pub(crate) fn quote_body(
        &self,
        response: &Response<Bytes>,
        credentials: &[HeaderValue],
    ) -> Option<Quote> {
        if response.body().is_empty() {
            return None;
        }
        let text = String::from_utf8_lossy(response.body());
        redacted_quote(&text, |text| self.redacted(text, credentials))
    }

    pub(crate) fn explain(&self, error: &fetch::Error) -> NotSent {
        if let fetch::Error::Refused { host, .. } = error
            && self.is_own_service
        {
            let message = format!(
                "DNS leads {host} to an address that is no cluster IP of this Service. If the Service is new, that ends within a minute"
            );
            return not_sent(DestinationReason::AddressRefused, &message);
        }
        let is_refused = matches!(error, fetch::Error::Refused { .. } | fetch::Error::Url(_));
        if is_refused && let Some(refusal) = &self.service_refusal {
            return refusal.clone();
        }
        let mut explained = request_error(error, &self.spec);
        if let NotSent::Held { message, .. } = &mut explained
            && is_refused
            && self.may_name_service()
        {
            message.push_str(SERVICE_ADVICE);
        }
        explained
    }

    /// A cluster's DNS also resolves `NAME.NAMESPACE`.
    fn may_name_service(&self) -> bool {
        let host = self.uri.host().unwrap_or_default();
        self.names_service() || host.split('.').count() == 2
    }

    pub(crate) fn names_service(&self) -> bool {
        let host = self.uri.host().unwrap_or_default();
        host.split('.').any(|label| label == "svc")
    }
}
