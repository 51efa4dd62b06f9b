//! Logs why a request was refused, for the operator of the endpoint. The sender doesn't get this explanation.

use core::net::IpAddr;

use http::{HeaderValue, request::Parts};
use tracing::{debug, info};

use super::{Refusal, Shared};
use crate::refusals::{RefusedRequest, SuppressedRefusals};

/// Maximum length, in bytes, of a refused request's path in the log. Paths of endpoints have 135 at most.
const MAX_LOGGED_PATH: usize = 160;

impl Shared {
    /// Counts a refused request for its Ingestor's status, and logs it unless a similar one was logged lately.
    pub(super) fn log_refusal(
        &self,
        refusal: &Refusal,
        head: &Parts,
        client: IpAddr,
        request_id: &HeaderValue,
    ) {
        let (reason, detail) = refusal.problem.explained();
        let path = head.uri.path();
        let path = path.get(..path.floor_char_boundary(MAX_LOGGED_PATH));
        let request_id = request_id.to_str().unwrap_or_default();
        let status = refusal.problem.status.as_u16();
        debug!(%client, path, reason, detail, request_id, "refused");
        let refused = RefusedRequest {
            reason,
            detail,
            client,
            request_id,
            at: self.clock.now(),
        };
        // A request with an invalid header is refused without its route, so the route is looked up here.
        let table = self.intake.routes.load();
        let route = refusal.route.as_ref();
        let route = route.or_else(|| table.find(head.uri.path()).ok());
        let endpoint = route.map(|route| (&route.ingestor, &route.endpoint.title));
        // A request outside `/hooks/` wasn't meant for an endpoint, and gets only the debug line.
        if endpoint.is_none() && !head.uri.path().starts_with("/hooks/") {
            return;
        }
        let (facts, now) = (&self.intake.local.statuses, self.intake.uptime());
        // `left_out` is the number of similar refusals that got no log line since the last one.
        let Some(left_out) = facts.record_refusal(endpoint, &refused, now) else {
            return;
        };
        let left_out = (left_out > 0).then_some(left_out);
        let ingestor = endpoint.map(|(_, title)| &**title);
        let path = path.filter(|_| ingestor.is_none());
        info!(ingestor, path, reason, detail, status, %client, request_id, left_out, "refused a request");
    }

    /// Logs how many requests were refused without a log line, as soon as a line about them is allowed again.
    pub(crate) fn log_suppressed_refusals(&self) {
        let suppressed = self
            .intake
            .local
            .statuses
            .take_unlogged(self.intake.uptime());
        for (ingestor, SuppressedRefusals { last, count }) in suppressed {
            info!(
                ingestor = ingestor.as_deref(),
                reason = &*last.reason,
                detail = last.detail,
                client = last.client,
                request_id = last.request_id,
                left_out = count,
                "refused more requests; this is the last of them"
            );
        }
    }
}
