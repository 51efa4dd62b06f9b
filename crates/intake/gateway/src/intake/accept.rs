//! Verifies a request whose body was read, checks the rate limits, stores the event in the journal, and responds.

use core::net::IpAddr;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{StatusCode, header::CONTENT_ENCODING, request::Parts};
use tracing::{Instrument as _, Span};

use super::{
    deliver::{StoreOutcome, VerifiedRequest},
    head::with_head,
    region::{self, RegionChoice},
    reply::reply_deadline,
    ring::Holder,
    store::{Stored, Submission, open_spec},
};
use crate::{
    answer::{Answer, ResponseFormat},
    body::{BodyMemory, Payload},
    intake::Intake,
    request::{self, PendingRequest, certificates, random_uuid},
};
use base::{Event, Millis, blocking::run_blocking_if, new_event};
use decide::body;
use endpoint::{
    encoding, handshake,
    identity::{IdSources, identify},
    media, prefer,
    problem::{Kind, Problem},
    routes::{Route, Spec, State, location},
};
use journal::{AppendError, OutcomeKind};
use ops::telemetry::context;
use verify::{Accepted, Rejected, Rejection, sign::payload_digest};

/// Maximum growth of a body that is unpacked before its signature has been verified, as a factor. JSON shrinks to a
/// tenth or so. A few bytes that unpack to megabytes are an attack, and cost the gateway more than the attacker.
const MAX_UNVERIFIED_DECOMPRESSION_RATIO: usize = 100;

impl Stored {
    /// Returns the answer for a sender that waits for nothing more.
    pub(super) fn answer(&self, route: &Route, spec: &Spec, format: ResponseFormat) -> Answer {
        let (id, location) = match &self.delivered.outcome {
            StoreOutcome::Stored(_, id) => (id, spec.location(id)),
            StoreOutcome::Repeated(earlier) => {
                // `named`: the Observation of the earlier delivery is named after the event's id.
                let location = earlier.named.then(|| spec.observation(&earlier.event_id));
                (&earlier.event_id, location.flatten())
            }
        };
        Answer {
            status: route.endpoint.accepted,
            id: Arc::clone(id),
            location,
            is_replay: !self.delivered.is_new(),
            wait_seconds: None,
            format,
            reply: None,
        }
    }
}

impl Intake {
    /// Verifies a request, applies the rate limits, and stores the event in this gateway or in another. The
    /// answer has the endpoint's success status (`accepted`), and the API path of the future Observation if known.
    pub(crate) async fn accept(
        self: &Arc<Self>,
        head: &Parts,
        route: &Arc<Route>,
        mut payload: Payload,
        client: IpAddr,
        pending: &mut PendingRequest<'_>,
    ) -> Result<Answer, Problem> {
        let spec = open_spec(route)?;
        self.check_address_limit(route, client)?;
        let is_slow_to_verify = is_large(head, &payload);
        let check = || self.check_request(head, route, &mut payload, client, &pending.span);
        let mut verified = run_blocking_if(is_slow_to_verify, check)?;
        verified.request_id = Some(pending.id);
        verified.reply_deadline = reply_deadline(route, pending.arrived_at);
        verified.wait_seconds = prefer::wait_seconds(&head.headers, self.limits.max_wait.as_secs());
        let began_at = self.clock.instant();
        let parts = self.admit_parts(route, spec, &mut verified.event, payload.memory.as_ref())?;
        let submission = Submission {
            route,
            spec,
            verified: &verified,
            began_at,
        };
        if let Some(parts) = parts {
            pending.is_counted = true;
            // This future is boxed, so that it doesn't enlarge that of every request.
            return Box::pin(self.accept_parts(submission, parts)).await;
        }
        let reach = match self.choose_region(submission).await? {
            RegionChoice::Here(admission) => region::reach_of(admission),
            RegionChoice::Elsewhere(answer) => {
                pending.is_counted = true;
                return Ok(answer);
            }
        };
        let started_at = self.clock.instant();
        // From here on, `deliver`, which writes to the journal, counts the request even if the sender hangs up.
        pending.is_counted = true;
        let appending = self.store(submission, reach, payload.memory);
        let holder = appending.instrument(context::append_span()).await;
        self.observe_append_since(started_at);
        match holder? {
            Holder::ThisGateway(stored) => {
                let answer = stored.answer(route, spec, verified.format);
                self.wait_as_asked(
                    route,
                    &stored,
                    answer,
                    verified.wait_seconds,
                    Duration::ZERO,
                )
                .await
            }
            Holder::Owner(answer, None) => Ok(answer),
            Holder::Owner(answer, Some(later)) => {
                Box::pin(self.wait_for_owner(submission, answer, later)).await
            }
        }
    }

    pub(super) fn observe_append_since(&self, started_at: Instant) {
        let elapsed = self.clock.instant().saturating_duration_since(started_at);
        self.metrics.append_seconds.observe(elapsed.as_secs_f64());
    }

    /// Holds an answer back for `response.after`, or else for `Prefer: wait`. `waited` is the part of the former's
    /// timeout that is over already.
    pub(super) async fn wait_as_asked(
        &self,
        route: &Route,
        stored: &Stored,
        mut answer: Answer,
        preferred_seconds: Option<u64>,
        waited: Duration,
    ) -> Result<Answer, Problem> {
        let (namespace, journal) = (&route.endpoint.namespace, &*stored.journal.log);
        if let Some(after) = &route.endpoint.after {
            let Some(copy) = stored.delivered.awaited_copy else {
                return Ok(answer);
            };
            // These futures are boxed, so that they don't enlarge that of every request.
            if let Some(pending) = &stored.delivered.pending_reply {
                answer.reply =
                    Box::pin(self.wait_for_reply(route, after, (journal, copy), pending)).await?;
            } else {
                let waiting = self.wait_until_accepted(
                    namespace,
                    (journal, copy),
                    after.1.saturating_sub(waited),
                );
                Box::pin(waiting).await.map_err(|why| why.problem(after))?;
            }
        } else if let Some(seconds) = preferred_seconds {
            self.wait_until_processed(&mut answer, namespace, stored, seconds)
                .await;
        }
        Ok(answer)
    }

    /// Verifies, decompresses and parses a request, applies the rate limits, and derives the event's id and idempotency
    /// key. Returns the event to store. Duplicates are detected later, by the journal.
    fn check_request<'a>(
        &self,
        head: &Parts,
        route: &Route,
        payload: &mut Payload,
        client: IpAddr,
        span: &Span,
    ) -> Result<VerifiedRequest<'a>, Problem> {
        let now = self.clock.now();
        let raw_body = std::mem::take(&mut payload.bytes);
        let mut verdict = self.verify(head, route, &raw_body, now);
        let first_verdict = verdict
            .as_ref()
            .map(drop)
            .map_err(|rejection| rejection.why);
        let unpacked =
            self.decompress(head, route, &raw_body, &mut payload.memory, first_verdict)?;
        let body = unpacked.as_ref().unwrap_or(&raw_body);
        let content_type = media::media_type(&head.headers).unwrap_or_default();
        // The signature may cover the received bytes, the decompressed bytes, or only the field `payload` of a form
        // (Gitea), which `body::wrapped` extracts.
        let form_payload = verdict
            .is_err()
            .then(|| body::wrapped(content_type, body))
            .flatten();
        let other_bodies = [
            unpacked.as_deref(),
            form_payload.as_deref().map(str::as_bytes),
        ];
        for other_body in other_bodies.into_iter().flatten() {
            if is_rejected_for(&verdict, Rejected::BadSignature) {
                verdict = self.verify(head, route, other_body, now);
            }
        }
        let accepted = verdict.map_err(|rejection| {
            self.metrics.count_unverified(rejection.why);
            unverified_problem(head, route, rejection)
        })?;
        media::check_body(&route.endpoint, content_type, body)?;
        self.spend_rate_limits(route)?;
        let format = if route.endpoint.has_empty_answers {
            ResponseFormat::StatusOnly
        } else {
            ResponseFormat::for_sender(accepted.scheme, content_type)
        };
        let digest = payload_digest(body);
        let sources = IdSources {
            accepted,
            headers: &head.headers,
            body,
            digest: &digest,
            generated_id: random_uuid(),
        };
        let (delivery, on_changed_body) = identify(&route.ingestor, &route.endpoint, sources)?;
        context::record_event(span, &route.ingestor.0, &delivery.event_id);
        let traceparent = context::traceparent_to_store(span, context::traceparent(head));
        let (ingestor, body) = (route.ingestor.clone(), unpacked.unwrap_or(raw_body));
        let event = Event {
            accepted_at: now,
            traceparent: traceparent.map(String::into_boxed_str),
            ..new_event(ingestor, delivery.event_id, delivery.key, digest, body)
        };
        Ok(VerifiedRequest {
            event: with_head(event, head, route),
            compressed_body: None,
            on_changed_body,
            client: Some(client),
            request_id: None,
            wait_seconds: None,
            reply_deadline: None,
            format,
        })
    }

    /// Counts the request against the rate limits of the endpoint and its tenant, or against neither if one refuses.
    pub(super) fn spend_rate_limits(&self, route: &Route) -> Result<(), Problem> {
        let limited = |kind: Kind, why: &'static str, wait: Duration, limit| {
            let mut problem = kind.because(why);
            problem.retry_after = Some(wait.max(Duration::from_millis(1)));
            problem.limit = limit;
            problem
        };
        let now = self.uptime();
        route.bucket.take(now).map_err(|wait| {
            let why = "the endpoint's limit is reached";
            let rate = route.endpoint.rate;
            limited(Kind::EndpointLimited, why, wait, Some(route.limit())).with_operator_note(
                format!(
                    "more than rateLimit allows: {} requests a second, {} at once",
                    rate.requests_per_second, rate.burst
                ),
            )
        })?;
        let State::Open { tenant, .. } = &route.state else {
            return Ok(());
        };
        tenant.take(now).map_err(|wait| {
            route.bucket.give_back();
            let why = "the limit of the endpoint's namespace is reached";
            let rate = tenant.allowance().rate.unwrap_or(route.endpoint.rate);
            limited(Kind::TenantLimited, why, wait, tenant.limit()).with_operator_note(format!(
                "more than the namespace may have: {} requests a second, {} at once, for all its endpoints",
                rate.requests_per_second, rate.burst
            ))
        })
    }

    /// Decompresses the body if the request is verified, or if only its signature is wrong, which may be that of the
    /// decompressed body. Otherwise returns `None`. An unverified sender must not learn why decompression failed.
    fn decompress(
        &self,
        head: &Parts,
        route: &Route,
        raw_body: &[u8],
        memory: &mut Option<BodyMemory>,
        verdict: Result<(), Rejected>,
    ) -> Result<Option<Bytes>, Problem> {
        let may_unpack = matches!(verdict, Ok(()) | Err(Rejected::BadSignature));
        let coding = encoding::declared(&head.headers)?;
        let Some(coding) = coding.filter(|coding| may_unpack && coding.matches_magic(raw_body))
        else {
            return Ok(None);
        };
        let mut max = self.max_body(route);
        if verdict.is_err() {
            max = max.min(
                raw_body
                    .len()
                    .saturating_mul(MAX_UNVERIFIED_DECOMPRESSION_RATIO),
            );
        }
        let reserve = |bytes| match memory {
            Some(memory) => memory.reserve_at_least(bytes),
            None => Ok(()),
        };
        match coding.unpack(raw_body, max, reserve) {
            Ok(bytes) => Ok(Some(bytes.into())),
            Err(problem) if verdict.is_ok() => Err(problem),
            Err(_) => Ok(None),
        }
    }

    /// Checks whether an entry of the endpoint's `auth` accepts the request with this body.
    fn verify<'a>(
        &self,
        head: &'a Parts,
        route: &Route,
        body: &'a [u8],
        now: Millis,
    ) -> Result<Accepted<'a>, Rejection> {
        let State::Open {
            verifiers,
            security,
            ..
        } = &route.state
        else {
            return Err(Rejected::MissingSignature.into());
        };
        let started_at = self.clock.instant();
        let request_at = |now| request::to_verify(head, body, now);
        let (request, by_local_clock) = (request_at(now), request_at(self.clock.own()));
        let mut verdict = verify::judge(verifiers, security, request);
        // The machine's clock or the API server's may be right, so a signature that is stale by one is checked again.
        if is_rejected_for(&verdict, Rejected::Stale) && by_local_clock.now != request.now {
            verdict = verify::judge(verifiers, security, by_local_clock);
        }
        // The metric includes rejected requests, because they cost time too.
        let elapsed = self.clock.instant().saturating_duration_since(started_at);
        self.metrics.verify_seconds.observe(elapsed.as_secs_f64());
        let accepted = verdict?;
        handshake::check_x_event(route.endpoint.handshake, body)?;
        Ok(accepted)
    }

    /// Converts a journal error to the response for the sender. If the Ingestor's disk quota in the journal (its share)
    /// is full, also reports that for the Ingestor's status.
    pub(super) fn problem_for_append_error(&self, route: &Route, error: AppendError) -> Problem {
        match error {
            AppendError::Conflict(_) => Kind::KeyConflict.because(region::KEY_CONFLICT_DETAIL),
            AppendError::ShareFull => {
                self.set_quota_full(route, true);
                Kind::BacklogFull
                    .because("events wait to be processed; try again later")
                    .with_operator_note("the Ingestor's share of the journal is full: events come faster than they are worked on, or dead letters fill it")
            }
            AppendError::TooLarge { limit, .. } => {
                Kind::TooLarge.because(format!("an event may have {limit} bytes"))
            }
            AppendError::Closing => {
                Kind::Draining.because("the gateway is shutting down; try again")
            }
            error @ (AppendError::Full
            | AppendError::NoSpace
            | AppendError::Disk(_)
            | AppendError::UnknownSpec(_)
            | AppendError::AlreadyReplayed) => {
                // The note reaches the log with the refusal, which is logged at a limited rate.
                Kind::JournalUnavailable
                    .because("the event could not be stored; try again")
                    .with_operator_note(error.to_string())
            }
        }
    }

    /// Reports whether the Ingestor's last event found its share full. A journal shows that only while its own is.
    pub(super) fn set_quota_full(&self, route: &Route, is_full: bool) {
        if route.share_full.load(Ordering::Relaxed) != is_full
            && route.share_full.swap(is_full, Ordering::Relaxed) != is_full
        {
            for journal in self.choice.stored().iter().chain([&self.local]) {
                journal.statuses.set_quota_full(&route.ingestor, is_full);
            }
        }
    }

    /// Waits until the event is processed, unless too many other requests wait already. The status of the response
    /// becomes 201 if the event became exactly one Observation.
    async fn wait_until_processed(
        &self,
        answer: &mut Answer,
        namespace: &str,
        stored: &Stored,
        seconds: u64,
    ) {
        let Some(_permit) = self.limits.wait_permits.try_take_in(namespace, 1) else {
            return;
        };
        answer.wait_seconds = Some(seconds);
        let ended = tokio::select! {
            ended = stored.outcome() => ended,
            () = tokio::time::sleep(Duration::from_secs(seconds)) => None,
            () = self.draining.cancelled() => None,
        };
        let Some(ended) = ended else {
            return;
        };
        let counts = ended.items;
        let other_items = [counts.filtered, counts.deduplicated, counts.dead_lettered];
        if ended.end != OutcomeKind::Observed || counts.observed != 1 || other_items != [0; 3] {
            return;
        }
        if let Some(name) = &ended.observation {
            answer.location = Some(location(namespace, name));
        }
        if answer.location.is_some() {
            answer.status = StatusCode::CREATED;
        }
    }
}

/// Size of a request's body, in bytes, above which the thread's other tasks move to another thread while the body
/// is verified. Hashing and parsing larger bodies takes milliseconds, and a fifth of a second for 25 MiB.
const LARGE_BODY: usize = 256 * 1_024;

/// Returns whether the body is large enough to be slow to verify, assuming the worst case for a compressed one.
fn is_large(head: &Parts, payload: &Payload) -> bool {
    let is_compressed = head.headers.contains_key(CONTENT_ENCODING);
    let ratio = if is_compressed {
        MAX_UNVERIFIED_DECOMPRESSION_RATIO
    } else {
        1
    };
    payload.bytes.len().saturating_mul(ratio) > LARGE_BODY
}

fn is_rejected_for(verdict: &Result<Accepted<'_>, Rejection>, why: Rejected) -> bool {
    matches!(verdict, Err(rejection) if rejection.why == why)
}

/// Creates the response to a request that failed verification. It is a 503 (`Closed`) if the request has credentials
/// for an `auth` entry whose keys are unavailable, because most senders give up after a 401.
fn unverified_problem(head: &Parts, route: &Route, rejection: Rejection) -> Problem {
    let has_certificate = !certificates(head).is_empty();
    if let State::Open { absent, .. } = &route.state
        && absent.may_verify(&head.headers, has_certificate)
    {
        let problem = Kind::Closed.because("the endpoint is not ready; try again");
        return problem.with_operator_note("the keys by which it would be verified can't be used; the Ingestor's condition Ready says why");
    }
    Problem::unverified(rejection)
}
