//! Reports the result of each check of a captured request: what is wrong, and what to do. Does no I/O.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::causes::Cause;
use crate::judge::Step;
use command::output::printable;
use endpoint::problem::Kind;

#[derive(Clone, Debug, Serialize)]
pub(super) struct Report {
    /// True if a gateway would accept the request.
    pub(super) accepted: bool,
    /// Namespace and name of the Ingestor whose endpoint got the request.
    ingestor: String,
    /// Time at which the request is assumed to have come, for checks of its age.
    at: String,
    checks: Vec<CheckResult>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct CheckResult {
    pub(super) check: &'static str,
    pub(super) ok: bool,
    /// Reason why the request is refused, as the log, the metrics and the Ingestor's status name it.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
    /// Status code with which a gateway would refuse the request because of this check.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    advice: Option<String>,
}

impl Report {
    /// Creates the result of the check named `check`, with general advice if it has failed. `verdict` is `Ok(message)`,
    /// or `Err((problem kind, reason label, message))`.
    pub(super) fn new(ingestor: &str, unix_seconds: i64) -> Self {
        let at = Timestamp::from_second(unix_seconds)
            .map_or_else(|_| unix_seconds.to_string(), |at| at.to_string());
        Self {
            accepted: true,
            ingestor: ingestor.to_owned(),
            at,
            checks: Vec::new(),
            notes: Vec::new(),
        }
    }

    pub(super) fn with(mut self, check: CheckResult) -> Self {
        self.accepted &= check.ok;
        self.checks.push(check);
        self
    }
}

impl CheckResult {
    /// Creates the result of the check named `check`. `verdict` has the text of a success, or the kind of problem, the
    /// reason's label and the text of a refusal.
    fn new(check: &'static str, verdict: Result<String, (Kind, &'static str, String)>) -> Self {
        let ok = verdict.is_ok();
        let (refusal, text) = match verdict {
            Ok(text) => (None, text),
            Err((kind, reason, text)) => (Some((kind, reason)), text),
        };
        let advice = refusal.and_then(|(_, reason)| general_advice(reason));
        Self {
            check,
            ok,
            reason: refusal.map(|(_, reason)| reason),
            status: refusal.map(|(kind, _)| kind.status().as_u16()),
            text,
            advice: advice.map(str::to_owned),
        }
    }

    /// Converts one step of a gateway's request verification, such as the signature check, to a line of the report.
    pub(super) fn for_step(step: Step) -> Self {
        let verdict = step.verdict.map_err(|problem| {
            let (reason, detail) = problem.explained();
            (problem.kind, reason, detail.to_owned())
        });
        Self::new(step.name, verdict)
    }

    /// Creates the result of the check whether the request has reached an endpoint.
    pub(super) fn route(verdict: Result<String, String>) -> Self {
        let kind = Kind::NotFound;
        Self::new("route", verdict.map_err(|why| (kind, kind.label(), why)))
    }

    /// Creates the failed result for an endpoint that accepts no requests at all.
    pub(super) fn unusable(why: String) -> Self {
        let kind = Kind::Closed;
        Self::new("keys", Err((kind, kind.label(), why)))
    }

    /// Adds advice on what would make the signature fit. `has_time`: the time of the request is known.
    pub(super) fn add_advice(&mut self, cause: Option<Cause>, has_time: bool) {
        let advice = match cause {
            None => return,
            Some(Cause::SignatureAge(_)) if !has_time => {
                "nothing but the time is wrong, and that may be the capture's age: say with --at when the request came".to_owned()
            }
            Some(Cause::SignatureAge(age)) if age < 0 => {
                "nothing but the time is wrong: set the sender's clock, or the gateway's".to_owned()
            }
            Some(Cause::SignatureAge(_)) => {
                "only the time is wrong: the request was delayed, or the sender's clock is behind. Let the provider send it again with a new signature".to_owned()
            }
            Some(Cause::Body(how)) => format!(
                "the body was changed on its way: {how}, it fits the signature. Look for a proxy or a tool in between that rewrites bodies, and configure it to forward them unchanged"
            ),
            Some(Cause::Secret(what)) => {
                format!("the Secret's value {what}. Corrected, it fits the signature")
            }
            Some(Cause::Url(url)) => format!(
                "the sender signed another URL: with `publicUrl: {url}` in the entry of `auth`, or as the gateway's --public-url, it fits"
            ),
        };
        self.advice = Some(advice);
    }
}

/// Returns general advice for the reason why a request is refused, if no closer cause is known.
fn general_advice(reason: &str) -> Option<&'static str> {
    Some(match reason {
        "missing_signature" => {
            "give the sender the endpoint's secret; if it signs in another way, name that scheme in `auth`"
        }
        "bad_signature" => {
            "compare the secret at the sender with the Secret's value, and send a test event of the provider; if both are the same, something on the way has changed the request"
        }
        "malformed" => "let nothing between the sender and the gateway add or remove headers",
        "unknown_key" => {
            "the sender has new keys: put them where the entry of `auth` has them from"
        }
        "other_tenant" => "send it to the endpoint of that tenant, or change `tenant`",
        "stale" => {
            "let the sender send it again with a new signature; compare the clocks if this happens often"
        }
        "method_not_allowed" => "add the method to spec.source.webhook.methods",
        "media_type" => {
            "let the sender name one of them; or add its type to spec.source.webhook.contentTypes, if it is one, such as text/plain"
        }
        "encoding" => "let the sender compress with gzip, zstd or deflate, or not at all",
        "too_large" => "raise spec.source.webhook.maxBodyBytes, or let the sender send less",
        "invalid_body" => "let the sender name the type that the body has",
        "not_found" => "give the sender the URL that `kubectl get ingestor` shows under ENDPOINT",
        "closed" => "fix that; the Ingestor's condition Ready says the same until then",
        _ => return None,
    })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "ingestor {}, judged as of {}", self.ingestor, self.at)?;
        for check in &self.checks {
            let mark = if check.ok { "ok   " } else { "WRONG" };
            writeln!(f, "{mark} {}: {}", check.check, printable(&check.text))?;
            if let Some(advice) = &check.advice {
                writeln!(f, "      {}", printable(advice))?;
            }
        }
        for note in &self.notes {
            writeln!(f, "note: {}", printable(note))?;
        }
        let refused = self.checks.iter().find(|check| !check.ok);
        match refused.and_then(|check| Some((check.check, check.status?, check.reason?))) {
            None => writeln!(f, "A gateway accepts this request."),
            Some((check, status, reason)) => writeln!(
                f,
                "A gateway refuses this request at the check `{check}`: {status}, {reason}."
            ),
        }
    }
}
