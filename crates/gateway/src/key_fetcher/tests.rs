//! Tests fetching keys from URLs whose host can't be resolved or doesn't answer. The time of the tests is
//! simulated.

use futures::{FutureExt as _, future::BoxFuture};
use std::{
    io,
    net::SocketAddr,
    sync::atomic::{AtomicUsize, Ordering},
};

use super::*;
use crate::secrets::Holder;
use base::time::SystemClock;

const URL: &str = "https://keys.example.test/jwks";

/// DNS resolver for tests that fails and counts how often it was asked. If `silent`, it never answers.
#[derive(Debug, Default)]
struct Failing {
    asked: AtomicUsize,
    silent: bool,
}

impl fetch::Resolve for Failing {
    fn resolve<'a>(&'a self, _: &'a str, _: u16) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        if self.silent {
            return std::future::pending().boxed();
        }
        std::future::ready(Err(io::Error::other("planted"))).boxed()
    }
}

fn fetched(resolver: &Arc<Failing>) -> Arc<KeyFetcher> {
    let options = fetch::Options {
        resolver: Arc::clone(resolver) as _,
        ..fetch::Options::default()
    };
    Arc::new(KeyFetcher::new(Guard::new(options), Arc::new(SystemClock)))
}

fn key() -> WatchKey {
    WatchKey {
        kind: Holder::Url,
        namespace: "team".to_owned(),
        name: Some(URL.to_owned()),
    }
}

async fn first_failure(silent: bool) -> String {
    let resolver = Arc::new(Failing {
        silent,
        ..Failing::default()
    });
    failure_reported_by(fetched(&resolver)).await
}

async fn failure_reported_by(fetched: Arc<KeyFetcher>) -> String {
    let (sender, mut inputs) = mpsc::channel(4);
    let mut following = pin!(fetched.refresh_regularly(key(), sender, Arc::default()));
    let input = tokio::select! {
        input = inputs.recv() => input,
        () = following.as_mut() => None,
    };
    match input {
        Some(Input::Url(name, SecretRead::Away(why))) => {
            assert_eq!(name, ("team".to_owned(), URL.to_owned()));
            why
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn unreachable_url_reports_reason() {
    let why = first_failure(false).await;
    assert!(
        why.contains("keys.example.test can't be resolved: planted"),
        "{why}"
    );
    assert_eq!(first_failure(true).await, "it has not answered yet");
}

#[tokio::test(start_paused = true)]
async fn urls_beyond_limit_report_reason() {
    let resolver = Arc::<Failing>::default();
    let full = fetched(&resolver);
    let taken: Vec<_> = (0..quota::MAX_PER_NAMESPACE)
        .map(|_| full.quota.try_acquire("team"))
        .collect();
    let why = failure_reported_by(Arc::clone(&full)).await;
    assert!(why.contains("may name 64 URLs"), "{why}");
    drop(taken);
    let lines: Vec<_> = (0..=MAX_URLS)
        .map(|n| full.url_state(&format!("https://{n}.example.test/"), None))
        .collect();
    assert_eq!(lines.iter().flatten().count(), MAX_URLS);
    assert_eq!(resolver.asked.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn invented_urls_cause_few_fetches() {
    let resolver = Arc::<Failing>::default();
    let fetched = fetched(&resolver);
    for _ in 0..100 {
        let why = fetched.fetch_for_request(URL, "team").await.unwrap_err();
        assert!(why.contains("planted"), "{why}");
    }
    assert_eq!(resolver.asked.load(Ordering::Relaxed), 1);
    for n in 0..100 {
        assert!(
            fetched
                .fetch_for_request(&format!("{URL}{n}"), "team")
                .await
                .is_err()
        );
    }
    assert_eq!(resolver.asked.load(Ordering::Relaxed), MAX_URLS_PER_HOST);
    // What is sent to one namespace takes nothing from the others.
    let why = fetched
        .fetch_for_request(&format!("{URL}-new"), "shop")
        .await;
    assert!(why.unwrap_err().contains("planted"));
}

#[tokio::test]
async fn certificate_is_shared_and_not_counted() {
    let resolver = Arc::<Failing>::default();
    let fetched = fetched(&resolver);
    for n in 0..MAX_URLS_PER_HOST {
        let line = fetched
            .url_state(&format!("{URL}{n}"), Some("team"))
            .unwrap();
        let certificate = Bytes::from(format!("{n}"));
        line.certificate.set(certificate).unwrap();
    }
    for n in 0..MAX_URLS_PER_HOST {
        let found = fetched
            .fetch_for_request(&format!("{URL}{n}"), "shop")
            .await
            .unwrap();
        assert_eq!(found, format!("{n}"));
    }
    assert_eq!(resolver.asked.load(Ordering::Relaxed), 0);
    let new = fetched
        .fetch_for_request(&format!("{URL}-new"), "team")
        .await;
    assert!(new.unwrap_err().contains("planted"));
}
