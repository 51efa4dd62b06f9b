//! Reads the response to a notification. It does no I/O.

use bytes::Bytes;
use delivery::{
    answer::{Verdict, verdict},
    error_codes::{error_code, is_slacks_refusal},
};
use http::{HeaderValue, Response};

use crate::{
    stated_time::retry_after,
    target::{Target, errors::not_sent},
};
use admin::last_refusals::Refusal;
use api::destination::DestinationReason;
use base::{Millis, quote::Quote};
use reports::outgoing::{Answer, NotSent};

const NO_INCOMING_WEBHOOK: &str = "but hasn't posted the message. The Secret needs the URL of an Incoming Webhook, such as https://hooks.slack.com/services/…";

/// A receiver's response, in the part that a core gets and the part that stays in the gateway.
pub(super) struct JudgedResponse {
    pub(super) verdict: Verdict,
    pub(super) answer: Answer,
    quote: Option<Quote>,
}

impl JudgedResponse {
    /// `credentials` are those of the request.
    pub(super) fn new(
        target: &Target,
        response: &Response<Bytes>,
        credentials: &[HeaderValue],
        now: Millis,
    ) -> Self {
        let (status, body) = (response.status().as_u16(), response.body());
        let verdict = match verdict(status) {
            Verdict::Accepted if target.spec.slack.is_some() && is_slacks_refusal(body) => {
                Verdict::Refused
            }
            by_status @ (Verdict::Accepted | Verdict::Refused | Verdict::Failed) => by_status,
        };
        let mut answer = Answer {
            status,
            retry_after: retry_after(response, now),
            error_code: None,
            host: target.host(),
        };
        let mut quote = None;
        if verdict != Verdict::Accepted {
            let code = target.spec.receiver().and_then(|it| error_code(it, body));
            answer.error_code = code.map(|it| target.redacted(&it, credentials));
            quote = target.quote_body(response, credentials);
        }
        Self {
            verdict,
            answer,
            quote,
        }
    }

    /// `None`: the receiver has accepted the message.
    pub(super) fn refusal(&self, at: Millis) -> Option<Refusal> {
        (self.verdict != Verdict::Accepted).then(|| Refusal {
            at,
            message: self.answer.summary(),
            quote: self.quote.clone(),
        })
    }

    /// Cores judge an [`Answer`] by its status, so a 2xx that is a refusal reaches them as a held message.
    pub(super) fn for_core(self) -> Result<Answer, NotSent> {
        if self.verdict == verdict(self.answer.status) {
            return Ok(self.answer);
        }
        let message = format!("{}, {NO_INCOMING_WEBHOOK}", self.answer.summary());
        Err(not_sent(DestinationReason::ReceiverRefuses, &message))
    }
}
