//! Defines a journal's head, and decides what a gateway does about one that it doesn't hold. It does no I/O.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use base::planted;
use serde::{Deserialize, Serialize};

use crate::{
    TakeoverCause,
    format::{CheckpointId, FORMAT, is_plain_name},
    older_formats::OLDEST_FORMAT,
};

/// Time between two writes of a head, which are most of an idle fleet's bill. It leaves a write 5.5 s of the lease.
pub(crate) const RENEW_EVERY: Duration = Duration::from_millis(2_500);

/// Time for which a holder may send, from its first attempt of the last successful write of the head.
pub(crate) const LEASE: Duration = Duration::from_secs(8);

/// Time for which a head must be unchanged before it is taken. The 2 s beyond the lease allow for clocks of different
/// speed, and for requests that began just before its end.
pub(crate) const SILENCE: Duration = Duration::from_secs(10);

/// Longest time between two reads of a gateway that runs: a pause of 1 s, and two requests of 2 s. After a longer one
/// it was frozen, perhaps together with the holder.
const LONGEST_GAP: Duration = Duration::from_secs(6);

/// Longest time between two successful reads across which missing probes count against a holder.
const LONGEST_STEADY_GAP: Duration = Duration::from_secs(2);

/// Number of journals below one prefix. One gateway must have the memory to serve them all.
pub(crate) const MAX_JOURNALS: usize = 8;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    #[default]
    Held,
    /// The holder will release the journal soon, so others fetch its blocks.
    Leaving,
    /// The holder has closed the journal, and any gateway may take it at once.
    Released,
    /// An adopter has closed the journal, and the gateway of its name may take it at once.
    Returned,
}

impl Phase {
    pub(crate) const fn is_closed(self) -> bool {
        matches!(self, Self::Released | Self::Returned)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Head {
    pub(crate) format: u8,
    /// Names the folder with the journal's data. It is random, so that a new journal never finds an old one's.
    pub(crate) id: String,
    pub(crate) cluster: String,
    pub(crate) epoch: u64,
    pub(crate) holder: String,
    /// Random for each takeover, so that two takers never write equal bytes.
    pub(crate) incarnation: String,
    /// Rises with each write, because equal bytes have an equal `ETag`.
    pub(crate) beat: u64,
    pub(crate) phase: Phase,
    /// `None` until the journal is first opened.
    pub(crate) checkpoint: Option<CheckpointId>,
    /// A commit of the checkpoint's epoch that is known to be stored. Later ones may exist.
    pub(crate) commit: u64,
    /// The keys that a restore may need.
    pub(crate) key_ids: BTreeSet<String>,
    pub(crate) waiting: u64,
    pub(crate) bytes: u64,
    /// The first beat at which the holder couldn't commit, while that lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stuck_at_beat: Option<u64>,
}

impl Head {
    /// Returns the head of a journal that nobody has taken yet.
    pub(crate) fn unborn(id: String, cluster: String) -> Self {
        Self {
            id,
            cluster,
            ..Self::default()
        }
    }

    pub(crate) fn parse(json: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u64,
        }
        if let Ok(Versioned { format }) = serde_json::from_slice(json)
            && !(u64::from(OLDEST_FORMAT)..=u64::from(FORMAT)).contains(&format)
        {
            return Err(format!(
                "its head has format {format}, and this release knows only {OLDEST_FORMAT} to {FORMAT}: upgrade the gateway"
            ));
        }
        let head = serde_json::from_slice::<Self>(json).ok();
        head.filter(Self::is_consistent).ok_or_else(|| {
            "its head isn't what a gateway has written: put an undamaged copy back".to_owned()
        })
    }

    fn is_consistent(&self) -> bool {
        let fits_checkpoint = match &self.checkpoint {
            Some(checkpoint) => checkpoint.epoch <= self.epoch,
            None => (self.commit, self.waiting, self.bytes) == (0, 0, 0),
        };
        fits_checkpoint && is_plain_name(&self.id)
    }

    /// Returns whether the holder has restored the journal, and stored it as its own.
    pub(crate) fn is_restored(&self) -> bool {
        let checkpoint = self.checkpoint.as_ref();
        checkpoint.is_some_and(|it| it.epoch == self.epoch)
    }

    /// Returns the head by which `holder` takes the journal. It raises the format, so that no object of this epoch is
    /// ever found below a head of an older one.
    pub(crate) fn taken_by(mut self, holder: &str, incarnation: String, key_id: String) -> Self {
        self.key_ids.insert(key_id);
        Self {
            format: FORMAT,
            epoch: self.epoch.saturating_add(1),
            holder: holder.to_owned(),
            incarnation,
            beat: self.beat.wrapping_add(1),
            phase: Phase::Held,
            stuck_at_beat: None,
            ..self
        }
    }

    /// Returns why a gateway of this `cluster` and with these keys must not use the prefix of this head.
    pub(crate) fn objection(
        &self,
        name: &str,
        cluster: &str,
        has_key: impl Fn(&str) -> bool,
    ) -> Option<String> {
        if self.cluster != cluster {
            return Some(format!(
                "journal {name} in the store belongs to another cluster, whose namespace kube-system has the UID {}: give each cluster its own prefix in --store",
                self.cluster
            ));
        }
        let missing = self.key_ids.iter().find(|id| !has_key(id))?;
        Some(format!(
            "journal {name} in the store is encrypted with the key {missing}, which --store-key-file lacks: add the key that the other gateways use, or have used"
        ))
    }
}

/// Returns why a gateway whose own journal `name` has no head must not create one. The store has so many `journals`.
pub(crate) fn objection_to_creating(
    name: &str,
    has_cache: bool,
    journals: usize,
) -> Option<String> {
    if has_cache {
        return Some(format!(
            "journal {name} has a cache on this disk, but is missing from the store: check that --store names the same bucket and prefix as before. Otherwise the cache may be the only copy of its events. To keep it and begin an empty journal, move the folder store/{name} in the data directory to set-aside/{name}"
        ));
    }
    (journals >= MAX_JOURNALS).then(|| {
        format!(
            "the store has {journals} journals, and journal {name} would be one too many: run at most {MAX_JOURNALS} gateways. For more load, give each of them more CPUs, and then add a region (docs/scaling.md#beyond-eight-gateways). If this gateway replaces one of another name, give it that name with --store-journal"
        )
    })
}

/// One gateway's view of how a head changes over time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watch {
    read_at: Instant,
    /// End of the last read, even if it has failed.
    tried_at: Instant,
    changed_at: Instant,
    /// Since when silence counts against the holder. `None`: this gateway has trouble with the store itself.
    blamed_since: Option<Instant>,
    has_seen_change: bool,
    steady_since: Instant,
}

impl Watch {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            read_at: now,
            tried_at: now,
            changed_at: now,
            blamed_since: None,
            has_seen_change: false,
            steady_since: now,
        }
    }

    /// Notes that a read, which has ended at `now`, found other bytes than the one before.
    pub(crate) const fn note_change(&mut self, now: Instant) {
        self.changed_at = now;
        self.blamed_since = None;
        self.has_seen_change = true;
    }

    /// Notes that a read has ended at `now`. That is later than the holder's lease began.
    pub(crate) fn note_read(&mut self, now: Instant) {
        self.note_attempt(now);
        self.steady_since = self.read_steadily_since(now).unwrap_or(now);
        self.read_at = now;
        self.blamed_since.get_or_insert(now);
    }

    /// Notes that this gateway runs. A failed read restarts no silence: equal bytes before and after it prove that.
    pub(crate) fn note_attempt(&mut self, now: Instant) {
        if now > self.tried_at + LONGEST_GAP {
            self.note_trouble();
        }
        self.tried_at = now;
    }

    /// Notes that this gateway lacks its own lease. The holder may have the same trouble.
    pub(crate) fn note_trouble(&mut self) {
        if !planted!(OutageCountsAsSilence) {
            self.blamed_since = None;
        }
    }

    /// `None`: this gateway was frozen or cut off just now, perhaps together with the holder.
    pub(crate) fn read_steadily_since(&self, now: Instant) -> Option<Instant> {
        let is_steady = now <= self.read_at + LONGEST_STEADY_GAP;
        (is_steady || planted!(CommonFreezeCountsAsSilence)).then_some(self.steady_since)
    }

    pub(crate) const fn changed_at(&self) -> Instant {
        self.changed_at
    }

    /// Returns whether the head was seen unchanged for so long that its holder has no lease.
    pub(crate) fn is_silent(&self) -> bool {
        self.read_at >= self.changed_at + SILENCE
    }

    /// Returns whether the head was seen to change within the last [`SILENCE`], so that its holder is alive.
    pub(crate) fn is_renewed(&self) -> bool {
        self.has_seen_change && !self.is_silent()
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.blamed_since
            .is_some_and(|since| self.read_at >= since + SILENCE)
    }
}

/// Says which rights a gateway has to a journal that it doesn't hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GatewayRole {
    Owner,
    /// It has just renewed its own head, so the store works.
    Adopter,
    Bystander,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Wait,
    Take(TakeoverCause),
    /// Fetch the blocks, in order to take the journal soon.
    Prefetch,
    /// Fetch the commits, in case the holder stays silent.
    ReadAhead,
    /// Fetch the blocks, and then ask the adopter for the journal.
    AskBack,
    /// Show a holder that can't commit that this gateway can.
    Offer,
    DeleteCache,
}

/// A gateway's knowledge of a head's holder, beyond what the head shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HolderState {
    Unknown,
    /// It was this gateway's previous process.
    Ended,
    /// Its permit is about to become usable.
    LateInRing,
    /// Its permit has become usable.
    SilentInRing,
}

/// Decides what to do about a head that was just read.
pub(crate) fn next_step(
    head: &Head,
    watch: &Watch,
    role: GatewayRole,
    holder: HolderState,
) -> Step {
    let take_released = Step::Take(TakeoverCause::Released);
    match (role, head.phase) {
        (GatewayRole::Owner | GatewayRole::Adopter, Phase::Held | Phase::Leaving)
            if holder == HolderState::Ended =>
        {
            Step::Take(TakeoverCause::Restart)
        }
        (GatewayRole::Owner, phase) if phase.is_closed() || planted!(TakeBackAtOnce) => {
            take_released
        }
        (GatewayRole::Adopter, Phase::Released) if !planted!(ReleasedWaits) => take_released,
        (GatewayRole::Adopter, Phase::Returned) if planted!(AnybodyTakesReturned) => take_released,
        (GatewayRole::Owner | GatewayRole::Adopter, _) if watch.is_abandoned() => {
            Step::Take(TakeoverCause::HeadSilence)
        }
        (GatewayRole::Owner | GatewayRole::Adopter, _) if holder == HolderState::SilentInRing => {
            Step::Take(TakeoverCause::RingSilence)
        }
        (GatewayRole::Owner, _) => Step::AskBack,
        (GatewayRole::Adopter, _) if holder == HolderState::LateInRing => Step::ReadAhead,
        (GatewayRole::Adopter, Phase::Leaving) => Step::Prefetch,
        (GatewayRole::Adopter, Phase::Held) if head.stuck_at_beat.is_some() => Step::Offer,
        (_, Phase::Held) if watch.is_renewed() && head.is_restored() => Step::DeleteCache,
        _ => Step::Wait,
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskSpace {
    pub(crate) total: u64,
    pub(crate) free: u64,
}

/// Returns why a journal of `bytes` can't be adopted by a gateway whose journals have `used` of `limit` bytes.
pub(crate) fn lack_of_room(bytes: u64, used: u64, limit: u64, disk: DiskSpace) -> Option<String> {
    if used.saturating_add(bytes) > limit {
        return Some(format!(
            "its {bytes} bytes don't fit beside the {used} bytes of this gateway's journals, with the caches that are set aside: raise --journal-total-bytes, or add a gateway"
        ));
    }
    lack_of_disk(bytes, limit, disk)
}

/// Returns why a journal of `bytes` doesn't fit on the disk of a gateway whose journals may have `limit` bytes.
pub(crate) fn lack_of_disk(bytes: u64, limit: u64, disk: DiskSpace) -> Option<String> {
    // Until compaction, the journal's files may hold as many finished bytes as live ones. The quarter is for new events.
    let wanted = bytes.saturating_add(limit / 4);
    // A fifth alone would be too much of a large disk that is shared, as with a node's local volumes.
    let reserve = wanted.min(disk.total / 5);
    let free = disk.free;
    (free.saturating_sub(bytes) < reserve).then(|| {
        format!(
            "its {bytes} bytes and a reserve of {reserve} don't fit into the {free} free bytes of this gateway's disk: free some space, enlarge the volume, or add a gateway"
        )
    })
}
