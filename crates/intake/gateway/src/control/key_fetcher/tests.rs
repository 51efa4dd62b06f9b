//! Tests fetching keys from URLs whose host can't be resolved or doesn't answer. The time of the tests is simulated.

use futures::{FutureExt as _, future::BoxFuture};
use std::{
    io,
    net::SocketAddr,
    sync::atomic::{AtomicUsize, Ordering},
};

use super::*;
use crate::catalog::secrets::KeySource;
use base::time::SystemClock;

const URL: &str = "https://keys.example.test/jwks";

/// DNS resolver for tests that fails and counts how often it was asked. If `silent`, it never answers.
#[derive(Debug)]
struct Failing {
    asked: AtomicUsize,
    silent: bool,
}

impl fetch::Resolve for Failing {
    fn resolve<'a>(&'a self, _: fetch::Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        if self.silent {
            return std::future::pending().boxed();
        }
        std::future::ready(Err(io::Error::other("planted"))).boxed()
    }

    fn proxy(&self) -> Option<&fetch::Proxy> {
        None
    }
}

fn fetcher(silent: bool) -> (Arc<KeyFetcher>, Arc<Failing>) {
    let asked = AtomicUsize::new(0);
    let resolver = Arc::new(Failing { asked, silent });
    let options = fetch::Options {
        resolver: Arc::clone(&resolver) as _,
        ..fetch::Options::default()
    };
    let fetcher = KeyFetcher::new(SsrfGuard::new(options), Arc::new(SystemClock));
    (Arc::new(fetcher), resolver)
}

/// Starts to fetch keys regularly, and returns the reason in the first report, which must be a failure.
async fn first_failure(fetcher: &Arc<KeyFetcher>) -> String {
    let key = WatchKey {
        kind: KeySource::Url,
        namespace: "team".to_owned(),
        name: Some(URL.to_owned()),
    };
    let (sender, mut inputs) = mpsc::channel(4);
    let refreshing = Arc::clone(fetcher).refresh_regularly(key, sender, Arc::default());
    let input = tokio::select! {
        input = inputs.recv() => input,
        () = refreshing => None,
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
    let (failing, _) = fetcher(false);
    let why = first_failure(&failing).await;
    let expected = "keys.example.test can't be resolved: planted";
    assert!(why.contains(expected), "{why}");
    let (silent, _) = fetcher(true);
    assert_eq!(first_failure(&silent).await, "it has not answered yet");
}

#[tokio::test(start_paused = true)]
async fn urls_beyond_limit_report_reason() {
    let (fetcher, resolver) = fetcher(false);
    let slots = &fetcher.url_permits_by_namespace;
    let acquire = |_| slots.try_acquire("team".into(), usize::MAX);
    let _taken: Vec<_> = (0..MAX_URLS_PER_NAMESPACE).map(acquire).collect();
    let why = first_failure(&fetcher).await;
    assert!(why.contains("may name 64 URLs"), "{why}");
    let states: Vec<_> = (0..=MAX_URLS)
        .map(|n| fetcher.get_or_insert_entry(&format!("https://{n}.example.test/"), None))
        .collect();
    assert_eq!(states.iter().flatten().count(), MAX_URLS);
    assert_eq!(resolver.asked.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn invented_urls_cause_few_fetches() {
    let (fetcher, resolver) = fetcher(false);
    for _ in 0..100 {
        let why = fetcher.fetch_for_request(URL, "team").await.unwrap_err();
        assert!(why.contains("planted"), "{why}");
    }
    assert_eq!(resolver.asked.load(Ordering::Relaxed), 1);
    for url in (0..100).map(|n| format!("{URL}{n}")) {
        assert!(fetcher.fetch_for_request(&url, "team").await.is_err());
    }
    assert_eq!(resolver.asked.load(Ordering::Relaxed), MAX_URLS_PER_HOST);
    // What is sent to one namespace takes nothing from the others.
    let url = format!("{URL}-new");
    let why = fetcher.fetch_for_request(&url, "shop").await.unwrap_err();
    assert!(why.contains("planted"));
}

#[tokio::test]
async fn certificate_is_shared_and_not_counted() {
    let (fetcher, resolver) = fetcher(false);
    for url in (0..MAX_URLS_PER_HOST).map(|n| format!("{URL}{n}")) {
        let state = fetcher.get_or_insert_entry(&url, Some("team")).unwrap();
        state.certificate.set(url.clone().into()).unwrap();
        assert_eq!(fetcher.fetch_for_request(&url, "shop").await.unwrap(), url);
    }
    assert_eq!(resolver.asked.load(Ordering::Relaxed), 0);
    let why = fetcher.fetch_for_request(URL, "team").await.unwrap_err();
    assert!(why.contains("planted"));
}

#[tokio::test(start_paused = true)]
async fn hanging_hosts_of_one_namespace_leave_room_for_another() {
    let (fetcher, resolver) = fetcher(true);
    let url = |n: usize| format!("https://{n}.example.test/");
    let urls: Vec<_> = (0..MAX_URLS).chain([0; 300]).map(url).collect();
    let fetch = |url, namespace| {
        Box::pin(tokio::task::unconstrained(
            fetcher.fetch_for_request(url, namespace),
        ))
    };
    let mut hanging: Vec<_> = urls.iter().map(|url| fetch(url.as_str(), "team")).collect();
    hanging.retain_mut(|fetching| fetching.now_or_never().is_none());
    assert_eq!(
        (hanging.len(), resolver.asked.load(Ordering::Relaxed)),
        (128, 8)
    );
    // The second is one for which the other namespace waits.
    for url in [URL, urls[20].as_str()] {
        assert!(fetch(url, "shop").now_or_never().is_none());
    }
    assert_eq!(resolver.asked.load(Ordering::Relaxed), 10);
}
