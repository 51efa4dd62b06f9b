//! Turns the results of rounds into the report from which a core makes the condition `HookHealthy`.

use std::time::Duration;

use crate::{Failure, Wanted, pending::time_text};
use api::{
    condition::Reason,
    ingestor::{
        HookProvider,
        hook_reasons::{DELIVERIES_FAILED, GATEWAY_BUSY, PROVIDER_UNAVAILABLE, REFUSED},
    },
};
use base::Millis;
use reports::facts::HookReport;

/// Number of rounds in a row after which a failure that may pass by itself is reported.
const ROUNDS: u32 = 3;

/// How long a loss keeps the condition false.
pub(crate) const LOSS_SHOWN_FOR: Duration = Duration::from_hours(1);

const UNCONFIRMED_AT_GITEA: &str = ". Gitea doesn't tell whether deliveries succeed: it calls a private address only if its ALLOWED_HOST_LIST has it";

/// What a complete round has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Id of the hook that sends. `None`: none is wanted, and none is left.
    pub hook: Option<u64>,
    /// Why deliveries fail at present.
    pub failing: Option<String>,
}

#[derive(Debug)]
pub struct Health {
    /// `reason` and `message` are those of the last round.
    pub report: HookReport,
    unavailable_rounds: u32,
    failing_rounds: u32,
    loss_message: Option<String>,
}

impl Health {
    /// Continues from an earlier report, so that a restart doesn't end a problem that goes on.
    #[must_use]
    pub fn resume(mut earlier: HookReport, generation: Option<i64>) -> Self {
        let rounds_of = |reason| if earlier.reason == reason { ROUNDS } else { 0 };
        let (unavailable_rounds, failing_rounds) = (
            rounds_of(PROVIDER_UNAVAILABLE),
            rounds_of(DELIVERIES_FAILED),
        );
        // A core keeps a false condition until it hears of a success.
        earlier.reason = Reason::Pending.to_string();
        earlier.generation = generation;
        Self {
            report: earlier,
            unavailable_rounds,
            failing_rounds,
            loss_message: None,
        }
    }

    pub fn record_loss(&mut self, message: String, now: Millis) {
        (self.report.last_loss, self.loss_message) = (Some(now), Some(message));
    }

    pub fn record_failure(&mut self, failure: Failure) {
        let message = match failure {
            Failure::Refused(message) => return self.set(REFUSED, message),
            Failure::GatewayBusy(message) => return self.set(GATEWAY_BUSY, message),
            Failure::Unavailable(message) | Failure::RateLimited(message) => message,
        };
        self.unavailable_rounds = self.unavailable_rounds.saturating_add(1);
        if self.unavailable_rounds >= ROUNDS {
            let advice = "the gateway keeps trying, and a hook that exists still sends";
            self.set(PROVIDER_UNAVAILABLE, format!("{message}; {advice}"));
        } else if self.report.reason == Reason::Pending.as_str() {
            self.report.message = format!("{message}; the gateway tries again");
        }
    }

    pub fn record_success(&mut self, wanted: &Wanted, findings: Findings, now: Millis) {
        self.unavailable_rounds = 0;
        self.failing_rounds = match findings.failing {
            Some(_) => self.failing_rounds.saturating_add(1),
            None => 0,
        };
        let (place, healthy) = (wanted.place(), Reason::AsExpected.as_str());
        let Some(id) = findings.hook else {
            let message = format!("{place} has no hook for this endpoint, since events is empty");
            return self.set(healthy, message);
        };
        let failing = findings.failing.filter(|_| self.failing_rounds >= ROUNDS);
        let problems: Vec<_> = failing.into_iter().chain(self.recent_loss(now)).collect();
        if problems.is_empty() {
            let events: Vec<_> = wanted.events.iter().map(String::as_str).collect();
            let caveat = match wanted.provider {
                HookProvider::Gitea => UNCONFIRMED_AT_GITEA,
                HookProvider::Github | HookProvider::Gitlab => "",
            };
            let message = format!("hook {id} of {place} sends {}{caveat}", events.join(", "));
            return self.set(healthy, message);
        }
        let advice = "see the hook's recent deliveries there, and status.refusedRequests here";
        let message = format!("hook {id} of {place}: {}; {advice}", problems.join("; "));
        self.set(DELIVERIES_FAILED, message);
    }

    fn recent_loss(&self, now: Millis) -> Option<String> {
        let at = self.report.last_loss?;
        let of_earlier_task = || format!("deliveries were found lost at {}", time_text(at));
        (now.since(at) < LOSS_SHOWN_FOR)
            .then(|| self.loss_message.clone().unwrap_or_else(of_earlier_task))
    }

    pub fn set(&mut self, reason: &str, message: String) {
        (self.report.reason, self.report.message) = (reason.to_owned(), message);
    }
}
