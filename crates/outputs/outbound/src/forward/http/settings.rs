//! Keeps what all queues of an `http` Destination share: its compiled expressions, credentials and TLS settings.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use brokers::Tls;
use bytes::Bytes;
use fetch::SsrfGuard;
use http::{HeaderValue, Request, StatusCode};
use kube::ResourceExt as _;
use parking_lot::Mutex;
use secrecy::{ExposeSecret as _, SecretString};
use tokio::sync::OnceCell;

use super::{HttpClient, login::Login, oauth::TokenSource, rejections::Rejections};
use crate::forward::{
    health::{problem, problem_of_field},
    no_receiver::NoReceiver,
    objects::ObjectReader,
    secrets::{SecretReader, Versions, text},
};
use api::{
    Destination,
    destination::{DestinationReason, Http, Pace},
    duration,
};
use base::Event;
use delivery::{
    pace,
    shape::{Shape, header_value},
};
use reports::facts::ForwardProblem;

/// Time for which settings outlast their last lookup. A queue without a token looks up every ten seconds.
const UNUSED_KEPT_FOR: Duration = Duration::from_mins(1);

/// Values of a Destination's Secrets, except that of `sign`.
#[derive(Default)]
pub(super) struct SecretValues {
    /// A value for each header with a `secretRef`.
    headers: Vec<HeaderValue>,
    /// Id and secret of the client for `oauth2`.
    client: Option<(SecretString, SecretString)>,
    tls: Option<Tls>,
    token_tls: Option<Tls>,
}

/// Meaning of a status code for the event.
pub(super) enum Rejection {
    None,
    Final,
    /// `giveUpOn` has the code, but the receiver may be rejecting everything.
    OneTooMany,
}

/// One version of a Destination and its Secrets.
pub(super) struct Settings {
    pub(super) shape: Shape,
    header_secrets: Vec<HeaderValue>,
    /// Values that are redacted in the receiver's answers.
    pub(super) hidden: Vec<HeaderValue>,
    pub(super) tokens: Option<TokenSource>,
    pub(super) guard: SsrfGuard,
    pub(super) timeout: Duration,
    pub(super) concurrency: usize,
    pub(super) give_up_after: Duration,
    pub(super) expire_after: Option<Duration>,
    /// True with `retryOn: ConnectFailure`.
    pub(super) sends_once: bool,
    has_fixed_pace: bool,
    pub(super) give_up_on: Vec<u16>,
    pub(super) rejections: Mutex<Rejections>,
    /// Set once `rejections` has those of the dead letters.
    pub(super) recalled: OnceCell<()>,
}

impl Settings {
    pub(super) fn new(
        spec: &Http,
        secrets: SecretValues,
        guard: &SsrfGuard,
    ) -> Result<Self, ForwardProblem> {
        let parse = |field: &str, text: &str| {
            duration::parse(text).map_err(|error| {
                problem(
                    DestinationReason::InvalidConfiguration,
                    &format!("spec.http.{field}: {error}"),
                )
            })
        };
        let token_guard = with_tls(guard, secrets.token_tls.as_ref(), "oauth2.tls")?;
        let client_secret = secrets
            .client
            .iter()
            .flat_map(|(_, secret)| header_value(secret.expose_secret()));
        let login = spec.oauth2.as_ref().zip(secrets.client.as_ref());
        Ok(Self {
            shape: Shape::new(spec).map_err(|it| problem_of_field(&it))?,
            hidden: secrets
                .headers
                .iter()
                .cloned()
                .chain(client_secret)
                .collect(),
            header_secrets: secrets.headers,
            tokens: login.map(|(oauth2, (id, secret))| {
                TokenSource::new(
                    oauth2.url.clone(),
                    Login::new(oauth2, id, secret),
                    token_guard,
                )
            }),
            guard: with_tls(guard, secrets.tls.as_ref(), "tls")?,
            timeout: parse("timeout", &spec.timeout)?,
            concurrency: usize::try_from(spec.concurrency).unwrap_or(1),
            give_up_after: parse("giveUpAfter", &spec.give_up_after)?,
            expire_after: spec
                .expire_after
                .as_deref()
                .map(|it| parse("expireAfter", it))
                .transpose()?,
            sends_once: spec.forbids_repeats(),
            has_fixed_pace: spec.pace == Some(Pace::Fixed),
            give_up_on: spec.give_up_on.clone(),
            rejections: Mutex::default(),
            recalled: OnceCell::new(),
        })
    }

    pub(super) fn pace(&self) -> pace::Settings {
        pace::Settings {
            timeout: self.timeout,
            is_fixed: self.has_fixed_pace,
            sends_once: self.sends_once,
            event_lifetime: self
                .give_up_after
                .min(self.expire_after.unwrap_or(Duration::MAX)),
        }
    }

    /// Makes the request for the copy of an event, without token and signature.
    pub(super) fn request(&self, copy: &Event) -> Result<Request<Bytes>, String> {
        self.shape.request(copy, &self.header_secrets)
    }

    pub(super) fn record_success(&self) {
        if !self.give_up_on.is_empty() {
            self.rejections.lock().record_success();
        }
    }

    /// Counts an answer if `giveUpOn` has its status.
    pub(super) fn record_rejection(&self, status: StatusCode) -> Rejection {
        if !self.give_up_on.contains(&status.as_u16()) {
            return Rejection::None;
        }
        if self.rejections.lock().record_rejection() {
            Rejection::Final
        } else {
            Rejection::OneTooMany
        }
    }
}

/// Returns a client with the certificates that `field` of `spec.http` names.
fn with_tls(
    guard: &SsrfGuard,
    tls: Option<&Tls>,
    field: &str,
) -> Result<SsrfGuard, ForwardProblem> {
    let config = tls.map(Tls::client_config).transpose().map_err(|error| {
        let why = error.detail;
        let message = format!("a Secret that spec.http.{field} names can't be used: {why}");
        problem(DestinationReason::SecretUnusable, &message)
    })?;
    Ok(config.map_or_else(|| guard.clone(), |config| guard.with_tls(config)))
}

struct CachedSettings {
    versions: Versions,
    settings: Arc<Settings>,
    looked_up_at: Instant,
}

/// The newest settings of each Destination, by its UID.
#[derive(Default)]
pub(super) struct SettingsCache(Mutex<HashMap<String, CachedSettings>>);

impl SettingsCache {
    fn get(&self, uid: &str, versions: &Versions, now: Instant) -> Option<Arc<Settings>> {
        let mut all = self.0.lock();
        let cached = all.get_mut(uid).filter(|it| it.versions == *versions)?;
        cached.looked_up_at = now;
        Some(Arc::clone(&cached.settings))
    }

    /// Keeps the settings that another queue has made of the same versions meanwhile, so that both share one token.
    fn insert(
        &self,
        uid: String,
        versions: Versions,
        settings: Settings,
        now: Instant,
    ) -> Arc<Settings> {
        let mut all = self.0.lock();
        let known = all.remove(&uid).filter(|it| it.versions == versions);
        let cached = known.unwrap_or_else(|| CachedSettings {
            versions,
            settings: Arc::new(settings),
            looked_up_at: now,
        });
        Arc::clone(&all.entry(uid).or_insert(cached).settings)
    }

    pub(super) fn sweep(&self, now: Instant) {
        self.0.lock().retain(|_, cached| {
            Arc::strong_count(&cached.settings) > 1 || now < cached.looked_up_at + UNUSED_KEPT_FOR
        });
    }
}

/// Reads a Destination's Secrets, and returns its settings. They are made anew only if something has changed.
pub(super) async fn read(
    client: &HttpClient,
    objects: &mut ObjectReader<'_>,
    destination: &Destination,
    spec: &Http,
) -> Result<Arc<Settings>, NoReceiver> {
    let guard = client.guard.for_namespace(objects.namespace);
    let mut reader = SecretReader::new(objects, destination);
    let secrets = read_secrets(&mut reader, spec).await?;
    let (uid, now) = (
        destination.uid().unwrap_or_default(),
        client.clock.instant(),
    );
    if let Some(known) = client.settings.get(&uid, &reader.versions, now) {
        return Ok(known);
    }
    let settings = Settings::new(spec, secrets, &guard)?;
    Ok(client.settings.insert(uid, reader.versions, settings, now))
}

async fn read_secrets(
    reader: &mut SecretReader<'_, '_>,
    spec: &Http,
) -> Result<SecretValues, NoReceiver> {
    let mut values = SecretValues {
        headers: reader.header_values(&spec.headers).await?,
        ..SecretValues::default()
    };
    if let Some(oauth2) = &spec.oauth2 {
        let secret = reader.sendable(&oauth2.secret_ref.name).await?;
        values.client = Some((
            text(&secret, "client-id")?.into(),
            text(&secret, "client-secret")?.into(),
        ));
        if let Some(tls) = &oauth2.tls {
            values.token_tls = Some(reader.tls(tls).await?);
        }
    }
    if let Some(tls) = &spec.tls {
        values.tls = Some(reader.tls(tls).await?);
    }
    Ok(values)
}
