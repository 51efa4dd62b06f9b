//! Runs what a gateway does with one journal's cache, one job after the other.

use std::sync::Arc;

use base::planted;
use futures::FutureExt as _;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::{Journal, REST, Shared, Sighting};
use crate::{
    Lease,
    format::{DataFolder, offer_text, wanted_name},
    head::{Head, SILENCE, Step, Watch},
    inspection::Verdict,
    objects::Object,
    tenure::{TakeoverTimes, Tenure},
    volume::{Fault, Volume},
};

pub(super) struct Job {
    pub(super) stop: CancellationToken,
    pub(super) ended: CancellationToken,
    /// `None`: the job doesn't take the journal.
    pub(super) tenure: Option<Arc<Tenure>>,
}

impl Shared {
    pub(super) fn start_tenure(
        self: &Arc<Self>,
        name: &str,
        journal: &mut Journal,
        found: Option<(Head, Object)>,
        times: TakeoverTimes,
    ) {
        let tenure = Tenure::new(&self.context, name, times);
        journal.prefetched = None;
        let (shared, owned_name, held) = (Arc::clone(self), name.to_owned(), Arc::clone(&tenure));
        let work = async move {
            shared
                .leases
                .lock()
                .insert(owned_name.clone(), held.lease.clone());
            let fault = held.run(found).await;
            shared.leases.lock().remove(&owned_name);
            shared.end_tenure(&owned_name, &held, fault).await;
        };
        self.start_job(name, journal, tenure.release.clone(), Some(tenure), work);
    }

    async fn end_tenure(&self, name: &str, tenure: &Tenure, fault: Fault) {
        // Another gateway was faster, this one stops, or the cache is in the way.
        let Some(head) = tenure.head() else {
            return self.note_fault(name, fault).await;
        };
        let epoch = head.epoch;
        if fault == Fault::Closed {
            info!(journal = name, epoch, "has closed a stored journal");
        } else if fault == Fault::Fenced {
            *self.context.fenced_at.lock() = Some(self.context.now());
            warn!(
                journal = name,
                epoch, "lost a stored journal to another gateway"
            );
        }
        // After a failure of the cache, the open journal was released, and a fresh cache may well work.
        let may_retry = matches!(fault, Fault::Cache(_)) && head.phase.is_closed();
        self.note_fault(name, fault).await;
        let mut view = self.view.lock();
        view.has_held_own |= name == self.context.settings.own_journal;
        let journal = view.journals.entry(name.to_owned()).or_default();
        if may_retry
            && journal
                .retried_at
                .is_none_or(|at| self.context.now() >= at + REST)
        {
            (journal.rests_until, journal.retried_at) = (None, Some(self.context.now()));
        }
        journal.ended_epoch = Some(epoch);
        journal.sighting = Some(Sighting {
            head: Ok(head),
            object: None,
            watch: Watch::new(self.context.now()),
        });
    }

    /// Makes the gateway leave a journal alone for a while, if the fault would only happen again.
    async fn note_fault(&self, name: &str, fault: Fault) {
        if matches!(fault, Fault::Closed | Fault::Fenced) {
            return;
        }
        if matches!(fault, Fault::Cache(_)) {
            // After a failed sync, a block can pass its check from memory, and be wrong on the disk.
            (self.context.discard_cache(name, &self.context.leaving)).await;
        }
        let mut view = self.view.lock();
        let journal = view.journals.entry(name.to_owned()).or_default();
        (journal.rests_until, journal.prefetched) = (Some(self.context.now() + REST), None);
        journal.has_damaged_data = matches!(fault, Fault::Damaged(_));
        journal.note_problem(name, fault.to_string());
    }

    /// Fetches the blocks of a journal that another gateway still serves, so that the pause of its move is short.
    pub(super) fn start_prefetch(
        self: &Arc<Self>,
        name: &str,
        journal: &mut Journal,
        head: Head,
        step: Step,
    ) {
        let target = Some((head.epoch, head.checkpoint.clone()));
        let is_same_epoch = matches!(journal.prefetched, Some((epoch, _)) if epoch == head.epoch);
        if journal.prefetched == target || (is_same_epoch && journal.job.is_some()) {
            return;
        }
        journal.prefetched = target;
        let stop = self.context.leaving.child_token();
        let (shared, owned_name, stopped) = (Arc::clone(self), name.to_owned(), stop.clone());
        let work = async move {
            match shared.prefetch(&owned_name, &head, &stopped).await {
                // A newer checkpoint may have replaced a block. Only a takeover can tell that from damage.
                Ok(()) | Err(Fault::Damaged(_)) if step == Step::AskBack => {
                    let ask = shared.ask_back(&owned_name, head.epoch);
                    stopped.run_until_cancelled(ask).await;
                }
                Ok(()) | Err(Fault::Damaged(_)) => {}
                Err(fault) => shared.note_fault(&owned_name, fault).await,
            }
        };
        self.start_job(name, journal, stop, None, work);
    }

    /// Asks the holder of `epoch` for the journal, again and again: a write for an earlier epoch may arrive late.
    async fn ask_back(&self, name: &str, epoch: u64) -> ! {
        self.context.host.wait_for_cores().await;
        let (name, epoch) = (wanted_name(name), epoch.to_string().into());
        loop {
            self.context.client.overwrite(&name, &epoch).await;
            tokio::time::sleep(SILENCE).await;
        }
    }

    async fn prefetch(
        &self,
        name: &str,
        head: &Head,
        stop: &CancellationToken,
    ) -> Result<(), Fault> {
        // Such a cache stays whole until the takeover needs it.
        if self.context.protect_cache(name, stop).await? != Verdict::Replaceable {
            return Ok(());
        }
        let no_lease = Lease::new(self.context.pulse.clone());
        let volume =
            Volume::open(&self.context, name, head, no_lease, Verdict::Replaceable).await?;
        let load = volume.load_checkpoint(head.checkpoint.as_ref());
        let loaded = stop.run_until_cancelled(load).await;
        volume.close().await;
        loaded.unwrap_or(Err(Fault::Closed)).map(drop)
    }

    /// Tells a holder that can't commit that this gateway can, if a trial upload shows that.
    pub(super) fn start_offer(self: &Arc<Self>, name: &str, journal: &mut Journal, head: &Head) {
        let Some(beat) = head.stuck_at_beat.filter(|_| journal.job.is_none()) else {
            return;
        };
        let (context, wanted) = (Arc::clone(&self.context), wanted_name(name));
        let data = DataFolder::of(&head.id);
        let offering = async move {
            if context.probe_upload(&data).await || planted!(OfferWithoutProbe) {
                context
                    .client
                    .overwrite(&wanted, &offer_text(beat).into())
                    .await;
            }
            if !context.delete_probe(&data).await {
                // Only a deletion that works ends the problem, and upkeep may have nothing to delete.
                context.upload_probe.request_repeat();
            }
            tokio::time::sleep(SILENCE).await;
        };
        let stop = self.context.leaving.child_token();
        let work = stop.clone().run_until_cancelled_owned(offering).map(drop);
        self.start_job(name, journal, stop, None, work);
    }

    /// Deletes the cache of a journal that another gateway has taken.
    pub(super) fn start_deletion(self: &Arc<Self>, name: &str, journal: &mut Journal) {
        if let Some(job) = &journal.job {
            if !journal.is_deleting {
                job.stop.cancel();
            }
        } else if self.context.caches.exists(name) {
            journal.prefetched = None;
            let stop = self.context.leaving.child_token();
            let (shared, owned_name, stopped) = (Arc::clone(self), name.to_owned(), stop.clone());
            let work = async move {
                let context = &shared.context;
                if !context.discard_cache(&owned_name, &stopped).await && !stopped.is_cancelled() {
                    let until = context.now() + REST;
                    let mut view = shared.view.lock();
                    view.journals.entry(owned_name).or_default().rests_until = Some(until);
                }
            };
            self.start_job(name, journal, stop, None, work);
            journal.is_deleting = true;
        }
    }

    /// Stops the journal's current job, and runs `work` when that has ended. `work` must end soon after `stop`.
    fn start_job(
        self: &Arc<Self>,
        name: &str,
        journal: &mut Journal,
        stop: CancellationToken,
        tenure: Option<Arc<Tenure>>,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        let ended = CancellationToken::new();
        let job = Arc::new(Job {
            stop,
            ended,
            tenure,
        });
        journal.is_deleting = false;
        let previous = journal.job.replace(Arc::clone(&job));
        let (shared, name, work) = (Arc::clone(self), name.to_owned(), Box::pin(work));
        self.context.tasks.spawn("stored journal", async move {
            let _end = job.ended.clone().drop_guard();
            if let Some(previous) = previous {
                previous.stop.cancel();
                previous.ended.cancelled().await;
            }
            work.await;
            if let Some(journal) = shared.view.lock().journals.get_mut(&name) {
                journal.job.take_if(|current| Arc::ptr_eq(current, &job));
            }
        });
    }
}
