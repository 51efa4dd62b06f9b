//! Keeps one Ingestor of the gateway's catalog with its decision specs, and computes the route to its endpoint.

mod manifest;
mod subscriber;

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use k8s_openapi::jiff::Timestamp;

use super::{
    Name, WatchedIngestor, claimed_path, hook,
    key_objects::KeyCaches,
    name_of,
    queue_specs::{QueueSpecs, QueueStep, forward_entries},
    verifiers::{NoVerifier, build_verifier, key_source},
};
use crate::catalog::secrets::KeySource;
use api::{
    DecisionSpec, Ingestor,
    condition::Reason,
    ingestor::{Filter, Handshake, SecretRef, Strategy},
};
use base::{IngestorUid, SpecDigest};
use decide::pipeline::Compiled;
use endpoint::{
    limits::{Quota, TokenBucket},
    problem::Kind,
    routes::{self, Copies, Endpoint, InvalidEndpoint, Route, Spec, State, UnusableAuth},
    tenant::Tenant,
};
use outbound::hooks::Job;
use reports::facts::{ForwardState, HookReport, IngestorState, Refusal, SecretState};
use verify::{Descriptor, EndpointInfo, Source, Verifier};

/// Entry of the gateway's catalog: an Ingestor, and everything from which the route to its endpoint is computed.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) uid: IngestorUid,
    pub(super) path: Arc<str>,
    pub(super) created_at: Option<Timestamp>,
    /// The namespace that its specs name. A younger one of that name is another team's, and never takes its place.
    namespace_uid: Option<Arc<str>>,
    pub(super) route: Option<Arc<Route>>,
    /// Why the endpoint must stay closed for the sake of another Ingestor with the same key.
    pub(super) key_conflict: Option<SecretState>,
    ingestor: Ingestor,
    endpoint: Result<Arc<Endpoint>, InvalidEndpoint>,
    rate_limiter: Option<Arc<TokenBucket>>,
    is_quota_full: Arc<AtomicBool>,
    /// True if the Ingestor's `spec.source` has changed since the route to its endpoint was computed.
    is_source_edited: bool,
    is_path_changed: bool,
    region_copies: Arc<Copies>,
    /// Last decision spec that compiled and that the journal has stored.
    active_spec: Option<Spec>,
    /// Newer decision spec, which is used as soon as the journal has stored it.
    pub(super) pending_spec: Option<Spec>,
    /// The texts and the filters of these two specs.
    active_source: (Arc<str>, Vec<Filter>),
    pending_source: (Arc<str>, Vec<Filter>),
    spec_refusal: Option<Refusal>,
    pub(super) queue_specs: QueueSpecs,
    /// The entries of `output.destinations`, without counts.
    forward_entries: Vec<ForwardState>,
    /// True while `active_spec` is the one from the journal, and still lacks the Ingestor's forward queues.
    lacks_queues: bool,
    /// Newest `metadata.generation` of the Ingestor that the gateway has checked: its rules are in use or refused.
    checked_generation: Option<i64>,
    reported_status: Option<IngestorState>,
}

impl Entry {
    /// Creates the catalog entry of an Ingestor, which resumes with the spec that the journal has stored (`in_force`).
    /// The empty `path` and the `Err` in `endpoint` are placeholders that `set_ingestor` replaces.
    pub(super) fn new(uid: IngestorUid, watched: WatchedIngestor, keeps_history: bool) -> Self {
        let queue_specs = QueueSpecs::new(&watched.queues_in_force, keeps_history);
        let text = watched
            .in_force
            .as_ref()
            .map(|it| Arc::clone(&it.text))
            .unwrap_or_default();
        let stored = serde_json::from_str::<DecisionSpec>(&text).ok();
        let mut entry = Self {
            uid,
            path: Arc::from(""),
            created_at: None,
            namespace_uid: None,
            route: None,
            key_conflict: None,
            endpoint: Err(InvalidEndpoint::default()),
            rate_limiter: None,
            is_quota_full: Arc::new(AtomicBool::new(false)),
            is_source_edited: false,
            is_path_changed: false,
            region_copies: Arc::default(),
            active_spec: watched
                .in_force
                .map(|stored| spec_from_text(stored.digest, &stored.text)),
            pending_spec: None,
            active_source: (text, stored.map(|spec| spec.filters).unwrap_or_default()),
            pending_source: Default::default(),
            spec_refusal: None,
            lacks_queues: !queue_specs.entries(&watched.ingestor).is_empty(),
            queue_specs,
            forward_entries: Vec::new(),
            checked_generation: None,
            reported_status: None,
            ingestor: watched.ingestor.clone(),
        };
        entry.set_ingestor(watched.ingestor);
        entry
    }

    /// Replaces the Ingestor by its newest version, and reads the endpoint's path and settings from it.
    pub(super) fn set_ingestor(&mut self, ingestor: Ingestor) {
        let (namespace, path) = claimed_path(&ingestor).unwrap_or_default();
        let path = routes::path(&namespace, &path);
        self.is_path_changed |= path != self.path;
        self.is_source_edited |= ingestor.spec.source != self.ingestor.spec.source;
        self.path = path;
        let created_at = ingestor.metadata.creation_timestamp.as_ref();
        self.created_at = created_at.map(|time| time.0);
        self.endpoint = Endpoint::of(&ingestor).map(Arc::new);
        if let Ok(endpoint) = &self.endpoint {
            let quota = Quota::new(endpoint.rate.requests_per_second, endpoint.rate.burst);
            // An unchanged limit keeps its count of requests.
            if self.rate_limiter.as_deref().map(TokenBucket::quota) != Some(quota) {
                self.rate_limiter = Some(Arc::new(TokenBucket::new(quota)));
            }
        }
        // This compiles expressions, and most changes are only to the status.
        if self.forward_entries.is_empty() || ingestor.spec != self.ingestor.spec {
            self.forward_entries = forward_entries(&ingestor, self.endpoint.as_deref().ok());
        }
        self.ingestor = ingestor;
    }

    /// Returns the namespace and the path at which the Ingestor wants its endpoint.
    pub(super) fn wanted_path(&self) -> Option<Name> {
        claimed_path(&self.ingestor)
    }

    /// Returns the Secrets, `ConfigMap`s and URLs from which the Ingestor takes keys.
    pub(super) fn key_references(&self) -> impl Iterator<Item = (KeySource, Name)> {
        let (namespace, _) = name_of(&self.ingestor.metadata);
        let endpoint = self.endpoint.as_ref().ok();
        let entries = endpoint.into_iter().flat_map(|endpoint| &endpoint.auth);
        entries.filter_map(key_source).map(move |(kind, name)| {
            let name = (namespace.clone(), name.to_owned());
            (kind, name)
        })
    }

    pub(super) fn secret_refs(&self) -> impl Iterator<Item = &SecretRef> {
        let entries = self.endpoint.iter().flat_map(|endpoint| &endpoint.auth);
        entries.filter_map(|auth| match Descriptor::find(auth)?.source(auth)? {
            Source::Secret(secret) => Some(secret),
            Source::ConfigMap(_) | Source::Url(_) => None,
        })
    }

    pub(super) fn has_x_handshake(&self) -> bool {
        let endpoint = self.endpoint.as_ref();
        endpoint.is_ok_and(|it| it.handshake == Some(Handshake::X))
    }

    /// Returns the path of the Ingestor's route, and the Ingestor's UID. `None`: it has no route.
    pub(super) fn served_path(&self) -> Option<(Arc<str>, IngestorUid)> {
        let route = self.route.as_ref();
        route.map(|_| (Arc::clone(&self.path), self.uid.clone()))
    }

    /// Returns whether the Ingestor's events come from inside the cluster instead of through a webhook.
    pub(super) fn has_cluster_source(&self) -> bool {
        self.ingestor.spec.source.in_cluster().is_some()
    }

    /// Returns the next spec to write to the journal, with its Ingestor or forward queue. `None`: all are unchanged or
    /// invalid, the webhook settings are invalid, or a write is still running. Only one write runs at a time, so that
    /// the last text written is the newest.
    ///
    /// The queues' specs come first, and take effect together with the decision spec (the mapping and filter rules).
    /// Otherwise an edit that replaces `normalize` by a Destination would for a moment send events nowhere.
    pub(super) fn begin_spec_write(
        &mut self,
        namespace_uid: &str,
        namespace_created_at: Option<Timestamp>,
    ) -> Option<(IngestorUid, Arc<str>)> {
        let is_older = self.created_at.is_some() && self.created_at < namespace_created_at;
        let earlier = self.namespace_uid.take().filter(|_| is_older);
        let namespace_uid = earlier.unwrap_or_else(|| namespace_uid.into());
        self.namespace_uid = Some(Arc::clone(&namespace_uid));
        let is_writing = self.pending_spec.is_some() || self.queue_specs.is_writing();
        let needs_endpoint =
            !self.has_cluster_source() && self.ingestor.spec.source.subscription.is_none();
        if is_writing || (self.endpoint.is_err() && needs_endpoint) {
            return None;
        }
        let forward_queues = match self.queue_specs.next_step(&self.ingestor, &namespace_uid) {
            QueueStep::Write(queue, text) => return Some((queue, text)),
            QueueStep::Stored(queues) => queues,
        };
        let checked = self.check_spec(DecisionSpec::of(&self.ingestor, &namespace_uid));
        self.spec_refusal = checked.as_ref().err().cloned();
        let Ok(Some(text)) = checked else {
            self.checked_generation = self.ingestor.metadata.generation;
            if let Some(active) = &mut self.active_spec {
                active.forward_queues = forward_queues;
            }
            self.lacks_queues = false;
            return None;
        };
        let text = Arc::<str>::from(text);
        self.pending_source = (Arc::clone(&text), self.ingestor.spec.filters.clone());
        self.pending_spec = Some(Spec {
            forward_queues,
            ..spec_from_text(SpecDigest::of(&text), &text)
        });
        Some((self.uid.clone(), text))
    }

    /// Compiles and lints a decision spec (an Ingestor's mapping and filter rules). Returns its text if it is new, and
    /// `Ok(None)` if it equals the active spec.
    fn check_spec(&self, spec: DecisionSpec) -> Result<Option<String>, Refusal> {
        let text = spec.to_text();
        let text = text.map_err(|error| Refusal::Configuration(error.to_string()))?;
        if self.is_active(&text) {
            return Ok(None);
        }
        // `dialect` is the version of the rules' semantics, and 0 that of the first releases. A spec that is active
        // with version 0 isn't linted again, because an upgrade alone must not make the gateway refuse it.
        let earlier_dialect = DecisionSpec {
            dialect: 0,
            ..spec.clone()
        };
        let earlier_text = earlier_dialect.to_text();
        let errors: Vec<String> = match Compiled::new(spec) {
            Err(errors) => errors.iter().map(ToString::to_string).collect(),
            Ok(_) if earlier_text.is_ok_and(|text| self.is_active(&text)) => Vec::new(),
            Ok(_) => mapping_lints::find(&self.ingestor, self.endpoint.as_deref().ok())
                .into_iter()
                .filter(|finding| finding.fatal)
                .map(|finding| format!("{}: {}", finding.field, finding.why))
                .collect(),
        };
        if !errors.is_empty() {
            return Err(Refusal::Expression(errors.join("; ")));
        }
        Ok(Some(text))
    }

    fn refusal(&self) -> Option<Refusal> {
        let of_queues = self.queue_specs.refusal.as_ref();
        self.spec_refusal.as_ref().or(of_queues).cloned()
    }

    fn is_active(&self, spec_text: &str) -> bool {
        let active = self.active_spec.as_ref();
        active.is_some_and(|spec| spec.digest == SpecDigest::of(spec_text))
    }

    /// Activates the pending decision spec (the Ingestor's mapping and filter rules) if the journal has stored it.
    /// After a failed write the pending spec is dropped, so that the catalog's next reconcile starts a new write.
    pub(super) fn record_stored_spec(&mut self, stored_digest: Option<SpecDigest>) {
        self.queue_specs.record_write(stored_digest.is_some());
        let pending = self.pending_spec.take();
        if let Some(spec) = pending.filter(|spec| stored_digest == Some(spec.digest)) {
            (self.active_spec, self.lacks_queues) = (Some(spec), false);
            self.active_source = std::mem::take(&mut self.pending_source);
        }
    }

    /// Recomputes the Ingestor's route, and its status data (`Facts`), which a core writes into the Ingestor's status.
    /// Returns that data if it has changed.
    pub(super) fn rebuild(
        &mut self,
        owns_path: bool,
        key_objects: &KeyCaches,
        info: EndpointInfo<'_>,
        tenant: &Arc<Tenant>,
    ) -> Option<IngestorState> {
        // `refused`: why the spec is invalid. `share_full`: the Ingestor's journal quota is used up. `single`: only one
        // of two regions stores its events. `writes_held`: why the core has paused writing its Observations.
        let mut status = IngestorState {
            endpoint: owns_path.then(|| format!("{}{}", info.public_url, self.path)),
            refused: self.refusal(),
            destinations: self.forward_entries.clone(),
            keep_for: self.ingestor.spec.output.retention(),
            history: self.queue_specs.history_state(&self.ingestor),
            share_full: self.is_quota_full.load(Ordering::Relaxed),
            single: self.region_copies.is_single(),
            writes_held: writes_held_message(&self.ingestor),
            ..IngestorState::default()
        };
        let previous_route = self.route.take();
        let may_keep_route = self.is_source_edited && !self.is_path_changed;
        let previous_route = previous_route
            .filter(|route| may_keep_route && matches!(route.state, State::Open { .. }));
        match (&self.endpoint, &self.rate_limiter) {
            _ if self.ingestor.spec.source.subscription.is_some() => {
                self.describe_subscriber(&mut status);
            }
            _ if self.has_cluster_source() => {
                status.generation = self.checked_generation;
                status.serving = self.ingestor.spec.enabled && self.active_spec.is_some();
            }
            (Ok(endpoint), Some(rate_limiter)) if owns_path && self.ingestor.spec.enabled => {
                let (state, all_keys_read) =
                    self.route_state(endpoint, key_objects, tenant, info, &mut status);
                let previous = previous_route.zip(self.reported_status.as_ref());
                if let Some((route, reported)) = previous.filter(|_| !all_keys_read) {
                    // The previous route keeps serving until the keys of the edited source have been read.
                    status = IngestorState {
                        endpoint: status.endpoint,
                        refused: self.refusal(),
                        destinations: status.destinations,
                        keep_for: status.keep_for,
                        history: status.history,
                        share_full: status.share_full,
                        writes_held: status.writes_held,
                        ..reported.clone()
                    };
                    self.route = Some(route);
                } else {
                    // The status reports the last checked generation, even if the Ingestor has a newer one. Otherwise a
                    // user who waits for the newer one would send events too early.
                    status.generation = self.checked_generation;
                    status.serving = all_keys_read && matches!(state, State::Open { .. });
                    self.is_source_edited = false;
                    self.route = Some(Arc::new(Route {
                        ingestor: self.uid.clone(),
                        endpoint: Arc::clone(endpoint),
                        state,
                        bucket: Arc::clone(rate_limiter),
                        share_full: Arc::clone(&self.is_quota_full),
                        copies: Arc::clone(&self.region_copies),
                    }));
                }
            }
            (Err(refused), _) => {
                status.refused = Some(Refusal::Configuration(refused.to_string()));
            }
            _ => {}
        }
        self.is_path_changed = false;
        status.registration = self.ingestor.spec.register().map(|_| HookReport::default());
        let changed = self.reported_status.as_ref() != Some(&status);
        self.reported_status = Some(status.clone());
        changed.then_some(status)
    }

    /// Returns the work on the Ingestor's hook, as of the last [`Entry::rebuild`].
    pub(super) fn hook_job(&self, key_objects: &KeyCaches) -> Option<Job> {
        hook::job(&self.ingestor, self.reported_status.as_ref()?, key_objects)
    }

    /// Returns the spec for new events.
    fn usable_spec(&self) -> Option<Spec> {
        // A spec without any output remains if `normalize` doesn't compile in the edit that removes the last Destination.
        let has_outputs = |spec: &Spec| {
            let has_none = spec.only_forwards && spec.forward_queues.is_empty();
            !has_none && !self.lacks_queues
        };
        self.active_spec.clone().filter(has_outputs)
    }

    fn is_spec_coming(&self) -> bool {
        let wants_output = self.ingestor.spec.makes_observations()
            || !self.queue_specs.entries(&self.ingestor).is_empty();
        self.pending_spec.is_some() || (self.spec_refusal.is_none() && wants_output)
    }

    /// Builds the endpoint's state: open with a verifier for each usable `auth` entry, or closed for now (`NotInSync`)
    /// or until its keys or spec are fixed (`Closed`). Also returns whether all referenced Secrets, `ConfigMap`s and
    /// URLs have been read. Problems with keys are added to `status`.
    fn route_state(
        &self,
        endpoint: &Endpoint,
        key_objects: &KeyCaches,
        tenant: &Arc<Tenant>,
        info: EndpointInfo<'_>,
        status: &mut IngestorState,
    ) -> (State, bool) {
        if let Some(conflict) = &self.key_conflict {
            status.secret = conflict.clone();
            return (State::Closed(Kind::Closed), true);
        }
        let (mut verifiers, mut unusable_auth) = (Vec::new(), UnusableAuth::default());
        let (mut secret_faults, mut all_keys_read) = (Vec::new(), true);
        // `remembered` is the idempotency window, in seconds.
        let info = EndpointInfo {
            namespace: &endpoint.namespace,
            remembered: Some(endpoint.replay.window.as_secs()),
            ..info
        };
        let has_register = endpoint.registered_at.is_some();
        for auth in &endpoint.auth {
            let reason = match build_verifier(info, auth, key_objects, has_register) {
                Ok((verifier, unused_values, keys_note)) => {
                    verifiers.push(verifier);
                    status.unused.extend(unused_values);
                    status.keys.extend(keys_note);
                    continue;
                }
                Err(reason) => reason,
            };
            unusable_auth.add(auth);
            match reason {
                NoVerifier::KeysNotRead => all_keys_read = false,
                NoVerifier::Secret(state) => secret_faults.push(state),
                NoVerifier::Configuration(why) => {
                    status.refused = Some(Refusal::Configuration(why));
                }
            }
        }
        status.secret = SecretState::of_all(secret_faults, verifiers.is_empty());
        let closed = |kind| (State::Closed(kind), all_keys_read);
        if verifiers.is_empty() && all_keys_read {
            return closed(Kind::Closed);
        }
        if verifiers.is_empty() {
            return closed(Kind::NotInSync);
        }
        let spec = match self.usable_spec() {
            None if self.is_spec_coming() => return closed(Kind::NotInSync),
            None => return closed(Kind::Closed),
            Some(spec) => spec,
        };
        let security_headers = verifiers.iter().flat_map(Verifier::security_headers);
        let open = State::Open {
            security: security_headers.collect(),
            verifiers,
            absent: unusable_auth,
            spec,
            tenant: Arc::clone(tenant),
        };
        (open, all_keys_read)
    }
}

/// Returns why the API server gets no Observations of an Ingestor, if its status says so.
fn writes_held_message(ingestor: &Ingestor) -> Option<String> {
    let conditions = &ingestor.status.as_ref()?.conditions;
    let is_held = |reason: &str| reason == Reason::WritesHeld.as_str();
    let held = conditions.iter().find(|entry| is_held(&entry.reason))?;
    Some(held.message.clone())
}

/// Summarizes a decision spec (an Ingestor's mapping and filter rules, as JSON). `named` says that each event gives one
/// Observation whose name can be predicted from the Ingestor's `identity`. Both are unset if `text` is invalid.
fn spec_from_text(digest: SpecDigest, text: &str) -> Spec {
    let parsed: Option<DecisionSpec> = serde_json::from_str(text).ok();
    let has_predictable_name =
        |spec: &DecisionSpec| spec.explode.is_none() && spec.dedup.strategy == Strategy::Event;
    let only_forwards = parsed
        .as_ref()
        .is_some_and(|spec| !spec.makes_observations());
    Spec {
        digest,
        named: !only_forwards && parsed.as_ref().is_some_and(has_predictable_name),
        only_forwards,
        forward_queues: Arc::default(),
        identity: parsed.map(|spec| Arc::new(spec.ingestor)),
    }
}
