//! Waits and assertions for the tests of all crates.

#![allow(
    clippy::disallowed_methods,
    clippy::pedantic,
    clippy::restriction,
    reason = "a test fails by panicking, and waits on the runtime's clock"
)]

use std::time::Duration;

/// Maximum time that a test waits for a condition: enough for a debug build on a busy machine. A passing test
/// doesn't wait that long.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Waits until a future has a result, and fails if that takes longer than [`PATIENCE`].
pub async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(PATIENCE, future).await {
        Ok(value) => value,
        Err(_) => panic!("waited {PATIENCE:?} in vain: {what}"),
    }
}

/// Calls `ask` until it returns a value, and returns the value. Fails after [`PATIENCE`].
pub async fn found<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let asking = async {
        loop {
            let asked = tokio::time::Instant::now();
            if let Some(answer) = ask().await {
                return answer;
            }
            // A question can be a request or a whole process. Asked without rest, it takes more CPU than what is tested.
            let (least, most) = (Duration::from_millis(10), Duration::from_millis(250));
            tokio::time::sleep((asked.elapsed() * 20).clamp(least, most)).await;
        }
    };
    soon(what, asking).await
}

/// Calls `holds` until it returns true. Fails after [`PATIENCE`].
pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    found(what, async || holds().then_some(())).await;
}

/// Awaits `holds` until it returns true. Fails after [`PATIENCE`].
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    found(what, async || holds().await.then_some(())).await;
}

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// Asserts that a value matches a pattern, and shows the value if it doesn't.
#[macro_export]
macro_rules! assert_matches {
    ($value:expr, $pattern:pat $(if $guard:expr)? $(,)?) => {
        match &$value {
            $pattern $(if $guard)? => {}
            other => panic!("{other:?} is not {}", stringify!($pattern)),
        }
    };
}
