//! Decides when a watch asks again for keys that it may not read. Each refusal is a line in the cluster's audit log.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use base::locks::FairLock;

/// Shortest pause after a refusal. A Secret that is granted soon is then used as quickly as a changed one.
pub(super) const MIN_PAUSE: Duration = Duration::from_secs(1);

/// Longest pause, which somebody who has just granted a Secret still waits out.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The pause is the sum of the earlier ones divided by this. It grows after two minutes, and stops after an hour.
const PAUSE_DIVISOR: u32 = 120;

/// Time between two retries of a gateway, however many objects are forbidden: four a second.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The rate of retries that all watches of a gateway share. Namespaces take turns.
#[derive(Debug, Default)]
pub(crate) struct RetryBudget {
    turn: FairLock,
    /// A successful retry lets the next one begin at once, since one role may have granted many objects.
    succeeded: Notify,
}

/// The backoff of one watch.
#[derive(Debug)]
pub(super) struct ForbiddenBackoff {
    budget: Arc<RetryBudget>,
    /// Sum of the pauses since the last success.
    paused_for: Duration,
}

impl ForbiddenBackoff {
    pub(super) const fn new(budget: Arc<RetryBudget>) -> Self {
        Self {
            budget,
            paused_for: Duration::ZERO,
        }
    }

    /// Records a refusal, and waits until the watch may ask again.
    pub(super) async fn wait(&mut self, namespace: &str) {
        // Jitter keeps gateways apart.
        let jitter = 0.25_f64.mul_add(rand::random(), 0.75);
        let pause = (self.paused_for / PAUSE_DIVISOR).min(MAX_PAUSE);
        let pause = pause.mul_f64(jitter).max(MIN_PAUSE);
        self.paused_for += pause;
        // Only one watch at a time spends the last part of its pause.
        sleep(pause.saturating_sub(RETRY_INTERVAL)).await;
        let _turn = self.budget.turn.lock(namespace).await;
        timeout(RETRY_INTERVAL, self.budget.succeeded.notified())
            .await
            .ok();
    }

    pub(super) fn record_success(&mut self) {
        if !std::mem::take(&mut self.paused_for).is_zero() {
            self.budget.succeeded.notify_one();
        }
    }
}
