//! Builds a history's summaries in the background, one after the other.

use std::{io, time::Duration};

use tokio::time::sleep;
use tracing::warn;

use super::Job;
use crate::History;

const IDLE_PAUSE: Duration = Duration::from_secs(1);
const FAILURE_PAUSE: Duration = Duration::from_mins(1);

/// Pause after a build, as a multiple of its time: it gets a quarter of a CPU, or a sixteenth during a burst of events.
const PAUSE_FACTOR: u32 = 3;
const BUSY_PAUSE_FACTOR: u32 = 15;

/// A build that took longer has waited for the store.
const MAX_COUNTED_TIME: Duration = Duration::from_secs(1);

impl History {
    pub(crate) async fn summarize(&self) -> ! {
        let mut pause = IDLE_PAUSE;
        loop {
            sleep(pause).await;
            let now = self.gateway.clock.now();
            let Some(job) = self
                .with_store(move |store| store.next_summary(now))
                .await
                .flatten()
            else {
                pause = IDLE_PAUSE;
                continue;
            };
            let ingestor = job.name.uid.clone();
            pause = match self.build_summary(job).await {
                Ok(took) if self.recorder.is_busy() => took * BUSY_PAUSE_FACTOR,
                Ok(took) => took * PAUSE_FACTOR,
                Err(error) => {
                    warn!(%ingestor, %error, "a summary of the history can't be built, so searches are slower; trying again");
                    FAILURE_PAUSE
                }
            };
        }
    }

    /// Returns the time that it has computed for.
    async fn build_summary(&self, job: Job) -> io::Result<Duration> {
        let clock = &self.gateway.clock;
        let queues = &self.gateway.queues;
        let name = job.name.clone();
        let job = base::blocking::run(move || job.prefetched()).await?;
        let began_at = clock.instant();
        let content = base::blocking::run(move || job.run().map(|it| it.to_file())).await??;
        let took = clock.instant().saturating_duration_since(began_at);

        let is_large = content.len() > journal::LARGE_EVENT_BYTES;
        let large_turn = if is_large {
            queues.wait_for_large_turn(&name.uid).await
        } else {
            None
        };
        self.with_store(move |store| store.add_summary(&name, &content))
            .await
            .transpose()?;
        if large_turn.is_some() {
            queues.erasure().sync().await.map_err(io::Error::other)?;
        }
        Ok(took.min(MAX_COUNTED_TIME))
    }
}
