//! Reads the heads once a second, and acts on them.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use base::planted;
use futures::future::join_all;

use super::{Journal, Shared, Sighting, View, discovery::Discovery};
use crate::{
    Lease, StartError, TakeoverCause,
    context::random_id,
    failure::Failure,
    format::{head_name, is_plain_name},
    head::{
        GatewayRole, Head, RENEW_EVERY, Step, Watch, lack_of_room, next_step, objection_to_creating,
    },
    objects::Object,
    probe::check_conditions,
    tenure::TakeoverTimes,
};

/// Pause between two reads of each head while the gateway waits for its own journal.
const QUICK_PAUSE: Duration = Duration::from_millis(250);

/// At other times the pause is so many of these: 1 s. A released journal waits half of that, on average.
const QUICK_PAUSES_PER_ROUND: u32 = 4;

/// What one round has learned.
struct Round {
    /// The journals whose heads exist, and were just read.
    read: Vec<String>,
    /// True if the gateway's own journal has no head.
    lacks_own: bool,
    /// The other journals that have none.
    headless: Vec<String>,
    /// True if no read has failed.
    is_complete: bool,
}

impl Shared {
    /// Watches the heads for ever, unless the gateway must not start.
    pub(super) async fn watch_heads(self: &Arc<Self>) -> StartError {
        let (context, settings) = (&self.context, &self.context.settings);
        if !is_plain_name(&settings.own_journal) {
            return StartError(format!(
                "{:?} can't be the name of a stored journal: give --store-journal one of letters, digits, dashes and dots",
                settings.own_journal
            ));
        }
        let ended = context.ended_incarnations().await;
        self.ended_incarnations.get_or_init(|| ended);
        let mut discovery = Discovery::start(context).await;
        let (mut is_probed, mut lacks_head) = (false, false);
        loop {
            discovery.update(context, lacks_head).await;
            let round = self.read_heads(&discovery.names).await;
            if round.is_complete {
                self.view.lock().complete_at = Some(discovery.complete_at);
            }
            lacks_head = round.lacks_own || !round.headless.is_empty();
            let objection = self.note_objection(&round);
            let is_starting = !self.view.lock().has_held_own && !settings.is_retired;
            if let Some(objection) = objection.clone().filter(|_| is_starting) {
                return StartError(objection);
            }
            let may_act = !settings.is_retired && (round.is_complete || !is_starting);
            if may_act && !is_probed {
                if let Err(refusal) = check_conditions(&context.client, settings).await {
                    return refusal;
                }
                let (probing, stop) = (Arc::clone(context), context.leaving.clone());
                context.tasks.spawn("store probe", async move {
                    stop.run_until_cancelled(probing.run_upload_probes()).await;
                });
                // The probe may have waited for the end of an outage, so the heads are read again.
                is_probed = true;
                continue;
            }
            let acted_at = context.now();
            if may_act {
                let may_create = objection.is_none() && discovery.is_fresh(context.now());
                self.act(&round, may_create);
            }
            context.metrics.show(&self.status());
            let permit_at = self.next_usable_permit(acted_at);
            tokio::select! {
                biased;
                () = self.pause() => {}
                () = base::wait::sleep_until(context.clock.as_ref(), permit_at) => {}
            }
        }
    }

    /// Writes `alive/NAME` as often as a head while the gateway's own journal is damaged.
    pub(super) async fn renew_spare_lease(&self) -> ! {
        let (context, own) = (&self.context, &self.context.settings.own_journal);
        loop {
            let began_at = context.now();
            let is_damaged = (self.view.lock().journals.get(own)).is_some_and(Journal::is_damaged);
            if is_damaged && !context.settings.is_retired {
                let name = format!("alive/{own}");
                context.client.overwrite(&name, &random_id().into()).await;
                self.spare_lease.renew(began_at);
            }
            context.sleep_until(began_at + RENEW_EVERY).await;
        }
    }

    /// Returns whether the lease of the gateway's own journal, or else its spare one, `holds`.
    fn has_lease(&self, view: &View, holds: fn(&Lease) -> bool) -> bool {
        let own = view.journals.get(&self.context.settings.own_journal);
        own.and_then(Journal::tenure)
            .is_some_and(|it| holds(&it.lease))
            || holds(&self.spare_lease)
    }

    async fn pause(&self) {
        let (context, own) = (&self.context, &self.context.settings.own_journal);
        for _ in 0..QUICK_PAUSES_PER_ROUND {
            tokio::time::sleep(QUICK_PAUSE).await;
            let view = self.view.lock();
            if view
                .journals
                .get(own)
                .is_some_and(|it| it.tenure().is_none())
                && !context.leaving.is_cancelled()
                && self.expects_own_journal(&view)
            {
                return;
            }
        }
    }

    /// Reads all heads that this gateway doesn't write itself.
    async fn read_heads(&self, listed: &BTreeSet<String>) -> Round {
        let own = &self.context.settings.own_journal;
        let names: Vec<String> = {
            let journals = &mut self.view.lock().journals;
            for name in listed.iter().chain([own]) {
                journals.entry(name.clone()).or_default();
            }
            for open in journals.values_mut().filter(|it| it.is_open()) {
                (open.problem, open.has_damaged_data) = (None, false);
            }
            let unheld = journals.iter().filter(|(_, it)| it.tenure().is_none());
            unheld.map(|(name, _)| name.clone()).collect()
        };
        let reads = names.iter().map(|name| self.read_head(name));
        let results = join_all(reads).await;
        let mut round = Round {
            read: Vec::new(),
            lacks_own: false,
            headless: Vec::new(),
            is_complete: true,
        };
        for (name, exists) in names.into_iter().zip(results) {
            match exists {
                Ok(true) => round.read.push(name),
                Ok(false) if name == *own => round.lacks_own = true,
                Ok(false) => round.headless.push(name),
                Err(_) => round.is_complete = false,
            }
        }
        let now = self.context.now();
        let is_known = |_: &String, it: &mut Journal| {
            it.sighting.is_some() || it.job.is_some() || it.rests(now)
        };
        let mut view = self.view.lock();
        view.journals.retain(is_known);
        view.are_heads_current = round.is_complete;
        round
    }

    /// Returns whether the head exists.
    async fn read_head(&self, name: &str) -> Result<bool, Failure> {
        let (client, own) = (&self.context.client, &self.context.settings.own_journal);
        if name == own {
            let open_read = &mut self.view.lock().own_head_read;
            open_read.get_or_insert_with(|| client.begin(0, None));
        }
        let result = client.try_get(&head_name(name)).await;
        let (now, mut view) = (self.context.now(), self.view.lock());
        view.own_head_read
            .take_if(|_| name == own && result.is_ok());
        let is_well = name == own || self.has_lease(&view, Lease::is_renewed);
        let journal = view.journals.entry(name.to_owned()).or_default();
        if matches!(result, Ok(None))
            && let Some(Sighting { head: Ok(head), .. }) = &journal.sighting
        {
            tracing::warn!(
                journal = name,
                waiting = head.waiting,
                "somebody has deleted a journal's head from the store; its events aren't delivered unless the head is put back"
            );
        }
        let exists = result.map(|object| journal.note_read(object, now));
        if let Some(Sighting { watch, .. }) = journal.sighting.as_mut() {
            if !is_well || (exists.is_err() && planted!(FailedReadRestartsSilence)) {
                watch.note_trouble();
            } else if name != own {
                // The owner has no lease that would tell it of an outage, so only its successful reads count.
                watch.note_attempt(now);
            }
        }
        exists
    }

    /// Finds, remembers and returns what would refuse a start.
    fn note_objection(&self, round: &Round) -> Option<String> {
        let (context, own) = (&self.context, &self.context.settings.own_journal);
        let mut view = self.view.lock();
        view.has_held_own |= view.own_head(own).is_some();
        let mut heads = view.journals.iter().filter_map(|(name, journal)| {
            Some((name, journal.sighting.as_ref()?.head.as_ref().ok()?))
        });
        let mut objection = heads.find_map(|(name, head)| self.objection(name, head));
        if objection.is_none() && round.lacks_own && !context.settings.is_retired {
            let has_cache = context.caches.exists(own);
            let with_heads = view
                .journals
                .values()
                .filter(|it| it.sighting.is_some() || it.tenure().is_some());
            objection = objection_to_creating(own, has_cache, with_heads.count());
        }
        if let Some(problem) = &objection
            && view.has_held_own
            && view.objection.is_none()
        {
            tracing::warn!(problem, "the store has what would refuse a start");
        }
        view.objection.clone_from(&objection);
        objection
    }

    fn objection(&self, name: &str, head: &Head) -> Option<String> {
        let has_key = |id: &str| self.context.keys().has(id);
        head.objection(name, &self.context.settings.cluster, has_key)
    }

    fn act(self: &Arc<Self>, round: &Round, may_create: bool) {
        let (context, own) = (&self.context, &self.context.settings.own_journal);
        let set_aside: u64 = context.set_aside.lock().iter().map(|it| it.bytes).sum();
        let local_bytes = context.host.local_bytes().saturating_add(set_aside);
        let is_stuck = context
            .client
            .has_stuck_write(|name| name.contains("/commit-"));
        let mut view = self.view.lock();
        // A release sets this before it takes the lock, so it misses no job.
        if context.leaving.is_cancelled() {
            return;
        }
        if round.lacks_own && may_create {
            let journal = view.journals.entry(own.clone()).or_default();
            let times = TakeoverTimes::begin(TakeoverCause::Created, Duration::ZERO, context.now());
            self.start_tenure(own, journal, None, times);
        }
        // Only in a store that is known to be the right one. The inspection sets such a cache aside.
        for name in round.headless.iter().filter(|_| may_create) {
            let journal = view.journals.entry(name.clone()).or_default();
            if !journal.rests(context.now()) {
                self.start_deletion(name, journal);
            }
        }
        let may_adopt = self.has_lease(&view, Lease::is_fresh) && !is_stuck;
        for name in &round.read {
            let role = if context.upload_probe.bars_takeovers() {
                GatewayRole::Bystander
            } else if name == own {
                GatewayRole::Owner
            } else if may_adopt || planted!(OutageCountsAsSilence) {
                GatewayRole::Adopter
            } else {
                GatewayRole::Bystander
            };
            let used_bytes = local_bytes.saturating_add(view.held_bytes());
            if let Some(journal) = view.journals.get_mut(name) {
                self.act_on(name, journal, role, used_bytes);
            }
        }
    }

    fn act_on(self: &Arc<Self>, name: &str, journal: &mut Journal, role: GatewayRole, used: u64) {
        let Some(Sighting {
            head: Ok(head),
            object: Some(object),
            watch,
        }) = &journal.sighting
        else {
            return;
        };
        let watch = *watch;
        let step = next_step(head, &watch, role, self.holder_state(head, &watch));
        let (head, object) = (head.clone(), object.clone());
        if let Some(objection) = self.objection(name, &head) {
            return journal.note_problem(name, objection);
        }
        if journal.rests(self.context.now()) {
            return;
        }
        if role != GatewayRole::Owner
            && matches!(
                step,
                Step::Take(_) | Step::ReadAhead | Step::Prefetch | Step::Offer
            )
            && let Some(problem) = self.lack_of_room(name, &head, used)
        {
            return journal.note_problem(name, problem);
        }
        match step {
            Step::Wait => {}
            Step::Take(cause) => {
                if let Some(times) = self.begin_takeover(cause, &head, &watch) {
                    self.start_tenure(name, journal, Some((head, object)), times);
                }
            }
            Step::Prefetch | Step::AskBack => self.start_prefetch(name, journal, head, step),
            Step::ReadAhead => self.context.start_read_ahead(head),
            Step::Offer => self.start_offer(name, journal, &head),
            Step::DeleteCache => {
                journal.problem = None;
                self.start_deletion(name, journal);
            }
        }
    }

    /// `None`: a probe of the holder has come since the decision.
    fn begin_takeover(
        &self,
        cause: TakeoverCause,
        head: &Head,
        watch: &Watch,
    ) -> Option<TakeoverTimes> {
        let mut permits = self.permits.lock();
        let now = self.context.now();
        let last_sign_at = if cause == TakeoverCause::RingSilence {
            permits.claim(head, watch, now)?
        } else {
            watch.changed_at()
        };
        let times = TakeoverTimes::begin(cause, now - last_sign_at, now);
        Some(times.with_previous_holder(&head.holder))
    }

    fn lack_of_room(&self, name: &str, head: &Head, used: u64) -> Option<String> {
        match self.context.caches.space_for(name) {
            Ok(disk) => lack_of_room(head.bytes, used, self.context.settings.total_bytes, disk),
            Err(error) => Some(format!(
                "the free space of this gateway's disk is unknown: {error}"
            )),
        }
    }
}

impl View {
    fn own_head(&self, own: &str) -> Option<Head> {
        self.journals.get(own)?.tenure()?.head()
    }

    /// Returns the bytes of all journals that this gateway holds, or is taking.
    fn held_bytes(&self) -> u64 {
        let bytes = |journal: &Journal| match journal.tenure()?.head() {
            Some(head) => Some(head.bytes),
            None => Some(journal.sighting.as_ref()?.head.as_ref().ok()?.bytes),
        };
        let sizes = self.journals.values().filter_map(bytes);
        sizes.fold(0, u64::saturating_add)
    }
}

impl Journal {
    /// Notes what a read has found, and returns whether that is a head.
    fn note_read(&mut self, object: Option<Object>, now: Instant) -> bool {
        let previous = self.sighting.take();
        let Some(object) = object else {
            return false;
        };
        let mut watch = previous
            .as_ref()
            .map_or_else(|| Watch::new(now), |it| it.watch);
        match previous.and_then(|it| it.object) {
            Some(previous) if previous.bytes == object.bytes => {}
            Some(_) => watch.note_change(now),
            None => watch = Watch::new(now),
        }
        watch.note_read(now);
        self.sighting = Some(Sighting {
            head: Head::parse(&object.bytes),
            object: Some(object),
            watch,
        });
        true
    }
}
