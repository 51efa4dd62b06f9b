//! Keeps the public keys of the tokens' issuer up to date, and verifies tokens with them.
//!
//! One task fetches. A request can only wake it, so however many tokens name unknown keys, the issuer is asked seldom.

use std::{path::PathBuf, sync::Arc, time::Duration};

use axum::http::{Request, StatusCode};
use http_body_util::Full;
use ipnet::{Ipv4Net, Ipv6Net};
use prometheus::IntCounter;
use serde_json::Value;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};
use tracing::{info, warn};

use super::{
    refusal::Refusal,
    settings::{Login, Settings},
};
use base::time::Clock;
use fetch::{Bounds, KeepAlive, Proxy, Resolve, ReturnRedirects, SsrfGuard, SystemResolver};
use ops::{
    kube::trouble::LogThrottle,
    metrics::Registrar,
    ready::{Gate, Readiness},
};
use signatures::{
    Algorithm,
    jwt::{Rules, TokenError, TokenVerifier},
    keys::{self, Source},
};

/// Time after which a key that the issuer has withdrawn is no longer believed.
const REFRESH_EVERY: Duration = Duration::from_hours(1);

/// Least time between two fetches while there are keys.
const QUIET_TIME: Duration = Duration::from_secs(30);

/// Time between two fetches while there are no keys, and the Pod serves nobody.
const RETRY_WITHOUT_KEYS: Duration = Duration::from_secs(5);

/// Time for which the last keys serve while the issuer gives none.
const MAX_AGE: Duration = Duration::from_hours(24);

/// A hundred RSA keys with their certificates have some 200 KiB.
const BOUNDS: Bounds = Bounds {
    bytes: 1 << 20,
    time: Duration::from_secs(10),
};

/// Accepted difference between the clocks of the issuer and of the console.
const SKEW_SECONDS: u32 = 30;

/// The issuer's keys, as they were last fetched.
#[derive(Debug, Default)]
pub(super) struct Keys {
    state: watch::Sender<State>,
    /// Notified when a token names a key that isn't known.
    wanted: Notify,
}

#[derive(Clone, Debug, Default)]
struct State {
    verifier: Option<Arc<TokenVerifier>>,
    /// True for [`QUIET_TIME`] after a fetch.
    is_quiet: bool,
}

/// Where the task that fetches keys reports how it fares.
#[derive(Debug)]
pub(super) struct Health {
    gate: Gate,
    failures: IntCounter,
}

impl Health {
    pub(super) fn register(
        readiness: &Readiness,
        registrar: Registrar<'_>,
    ) -> prometheus::Result<Self> {
        let help = "Fetches of the login's keys that have failed";
        Ok(Self {
            gate: readiness.gate("keys"),
            failures: registrar.counter("ui_key_failures_total", help)?,
        })
    }
}

impl Keys {
    /// Returns the claims of a valid token. `now` is in Unix seconds.
    pub(super) async fn claims(&self, token: &str, now: i64) -> Result<Value, Refusal> {
        let verify = || {
            let verifier = self.state.borrow().verifier.clone();
            let verifier = verifier.ok_or(Refusal::NoKeys)?;
            verifier.verified_claims(token, now).map_err(Refusal::Token)
        };
        let verdict = verify();
        if verdict != Err(Refusal::Token(TokenError::UnknownKey)) {
            return verdict;
        }
        self.wanted.notify_one();
        let mut state = self.state.subscribe();
        // Whether or not the fetch has ended in time, the keys that are there then decide.
        drop(timeout(BOUNDS.time, state.wait_for(|state| state.is_quiet)).await);
        verify()
    }

    /// Fetches the keys again and again.
    #[expect(clippy::infinite_loop, reason = "its task is dropped at the stop")]
    pub(super) async fn keep_fresh<F>(
        &self,
        fetch: impl Fn() -> F,
        clock: &dyn Clock,
        health: Health,
    ) where
        F: Future<Output = Result<TokenVerifier, String>>,
    {
        let mut throttle = LogThrottle::<String>::default();
        let mut last_good = None;
        loop {
            let fetched = fetch().await;
            let (now, has_failed) = (clock.instant(), fetched.is_err());
            match fetched {
                Ok(verifier) => {
                    info!(keys = verifier.keys(), "fetched the keys of the login");
                    last_good = Some((Arc::new(verifier), now));
                    health.gate.open();
                }
                Err(why) => {
                    health.failures.inc();
                    last_good = last_good.filter(|(_, at)| now.duration_since(*at) < MAX_AGE);
                    if last_good.is_none() {
                        health
                            .gate
                            .shut(format!("ui.login.keysUrl gives no keys: {why}"));
                    }
                    if throttle.should_log(why.clone(), now) {
                        let has_older_keys = last_good.is_some();
                        warn!(%why, has_older_keys, "ui.login.keysUrl gives no keys; it is tried again");
                    }
                }
            }
            self.state.send_replace(State {
                verifier: last_good.as_ref().map(|(verifier, _)| Arc::clone(verifier)),
                is_quiet: true,
            });
            if last_good.is_none() {
                sleep(RETRY_WITHOUT_KEYS).await;
                continue;
            }
            sleep(QUIET_TIME).await;
            self.state.send_modify(|state| state.is_quiet = false);
            if !has_failed {
                let rest = REFRESH_EVERY.saturating_sub(QUIET_TIME);
                let _is_wanted = timeout(rest, self.wanted.notified()).await.is_ok();
            }
        }
    }
}

/// Fetches keys from `keysUrl`, and from nowhere else.
#[derive(Debug)]
pub(super) struct Issuer {
    http: SsrfGuard,
    login: Login,
}

impl Issuer {
    pub(super) fn new(settings: &Settings) -> Self {
        let login = settings.login.clone();
        let mut resolver: Arc<dyn Resolve> = Arc::new(SystemResolver);
        // An empty text is no URL.
        if let Ok(proxy) = settings.egress_proxy.parse() {
            resolver = Arc::new(Proxy::new(proxy, None, resolver));
        }
        let options = fetch::Options {
            // The administrator names the URL, and a company's provider often has a private address.
            allowed: vec![Ipv4Net::default().into(), Ipv6Net::default().into()],
            ca: (!login.ca_file.is_empty()).then(|| PathBuf::from(&login.ca_file)),
            resolver,
        };
        let http = SsrfGuard::new(options);
        Self { http, login }
    }

    pub(super) async fn fetch(&self) -> Result<TokenVerifier, String> {
        let request = Request::get(&self.login.keys_url).extension(ReturnRedirects);
        let request = request.body(Full::default()).map_err(|it| it.to_string())?;
        let keep_alive = &mut KeepAlive::default();
        let response = self.http.send(request, BOUNDS, &[], keep_alive).await;
        let response = response.map_err(|error| error.with_causes())?;
        match response.status() {
            StatusCode::OK => verifier_of(response.body(), &self.login),
            status if status.is_redirection() => Err(format!(
                "it answers {status}, and no redirect is followed: name the final URL"
            )),
            status => Err(format!("it answers {status}")),
        }
    }
}

fn verifier_of(jwks: &[u8], login: &Login) -> Result<TokenVerifier, String> {
    let keys = keys::read(jwks, None, Source::Public).map_err(|why| why.to_string())?;
    let algorithms = Algorithm::ALL.into_iter();
    let rules = Rules {
        issuer: login.issuer.clone(),
        audiences: vec![login.audience.clone()],
        algorithms: algorithms.filter(|it| *it != Algorithm::Hs256).collect(),
        skew_seconds: SKEW_SECONDS,
        ..Rules::default()
    };
    let verifier = TokenVerifier::new(rules, &keys);
    if verifier.keys() == 0 {
        return Err("it has no public key for signatures".to_owned());
    }
    Ok(verifier)
}

#[cfg(test)]
mod tests;
