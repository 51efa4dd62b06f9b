//! Tests when keys are fetched, with paused time.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use rcgen::{KeyPair, PublicKeyData as _};
use serde_json::json;

use super::*;
use crate::hosted::settings::tests::VALID;
use base::testing::clock::RuntimeClock;
use signatures::{Key, Signer};

/// An issuer whose keys are all the same but for their ids.
struct Rig {
    keys: Keys,
    pair: KeyPair,
    /// The id of the key that the issuer has. `None`: it doesn't answer.
    published: Mutex<Option<&'static str>>,
    fetches: AtomicUsize,
    readiness: Readiness,
}

impl Rig {
    async fn start() -> Arc<Self> {
        let rig = Arc::new(Self {
            keys: Keys::default(),
            pair: KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            published: Mutex::new(Some("old")),
            fetches: AtomicUsize::new(0),
            readiness: Readiness::new(),
        });
        let own = Arc::clone(&rig);
        base::tasks::Tasks::new().spawn("keys", async move {
            let health = Health::register(&own.readiness, Registrar(&Default::default())).unwrap();
            let fetch = || std::future::ready(own.fetch());
            let clock = RuntimeClock::at(base::Millis(0));
            own.keys.keep_fresh(fetch, &clock, health).await;
        });
        sleep(Duration::from_secs(1)).await;
        rig
    }

    fn fetch(&self) -> Result<TokenVerifier, String> {
        self.fetches.fetch_add(1, Ordering::Relaxed);
        let id = self.published.lock().ok_or("no answer")?;
        let key = Key::from_spki(&self.pair.subject_public_key_info(), Some(id.into()));
        let login = Settings::parse(VALID).unwrap().login;
        let rules = Rules {
            issuer: login.issuer,
            audiences: vec![login.audience],
            algorithms: vec![Algorithm::Es256],
            ..Rules::default()
        };
        Ok(TokenVerifier::new(rules, &[key.unwrap()]))
    }

    async fn accepts(&self, id: &str) -> bool {
        let signer = Signer::read(self.pair.serialize_pem().as_bytes()).unwrap();
        let claims = json!({ "iss": "https://login.example.com", "aud": "ui", "exp": 1 });
        let token = signer.token(Some(id), &claims).unwrap();
        self.keys.claims(&token, 0).await.is_ok()
    }

    fn fetches(&self) -> usize {
        self.fetches.load(Ordering::Relaxed)
    }
}

#[tokio::test(start_paused = true)]
async fn keys_are_fetched_hourly_and_a_withdrawn_one_ends() {
    let rig = Rig::start().await;
    *rig.published.lock() = Some("new");
    sleep(Duration::from_mins(59)).await;
    assert!(rig.accepts("old").await);
    assert_eq!(rig.fetches(), 1);
    sleep(Duration::from_mins(1)).await;
    assert_eq!(rig.fetches(), 2);
    assert!(!rig.accepts("old").await);
}

#[tokio::test(start_paused = true)]
async fn a_new_key_works_at_the_first_request() {
    let rig = Rig::start().await;
    sleep(QUIET_TIME).await;
    *rig.published.lock() = Some("new");
    assert!(rig.accepts("new").await);
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_at_most_one_fetch_in_30_seconds() {
    let rig = Rig::start().await;
    for _ in 0..100 {
        assert!(!rig.accepts("unknown").await);
        sleep(Duration::from_secs(1)).await;
    }
    // At 0, 30, 60 and 90 s.
    assert_eq!(rig.fetches(), 4);
}

#[tokio::test(start_paused = true)]
async fn keys_outlast_a_silent_issuer_by_a_day() {
    let rig = Rig::start().await;
    *rig.published.lock() = None;
    sleep(Duration::from_hours(23)).await;
    assert!(rig.accepts("old").await);
    assert_eq!(rig.readiness.why("keys"), None);
    sleep(Duration::from_mins(61)).await;
    assert!(!rig.accepts("old").await);
    assert!(rig.readiness.why("keys").unwrap().contains("no answer"));
    *rig.published.lock() = Some("old");
    sleep(RETRY_WITHOUT_KEYS).await;
    assert!(rig.accepts("old").await);
}
