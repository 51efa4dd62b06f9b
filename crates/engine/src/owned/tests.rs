use proptest::prelude::*;

use super::{work::MAX_RIVALS_REPORTED, *};

const A: LogId = LogId(0xa);
const B: LogId = LogId(0xb);
const BUCKET: Bucket = Bucket(7);

#[expect(clippy::disallowed_methods, reason = "any moment will do as the first")]
fn now() -> Instant {
    Instant::now()
}

fn holder(name: &str) -> Holder {
    Holder(name.into())
}

fn fenced(bucket: Bucket, epoch: u64, by: &str) -> Fenced {
    Fenced {
        bucket,
        epoch: Epoch(epoch),
        holder: holder(by),
    }
}

fn released(epoch: u64) -> Notice {
    Notice::Released {
        bucket: BUCKET,
        epoch: Epoch(epoch),
    }
}

fn fenced_notice(epoch: u64, by: &str) -> Notice {
    Notice::Fenced {
        bucket: BUCKET,
        epoch: Epoch(epoch),
        holder: holder(by),
    }
}

fn notices(owned: &mut Owned) -> Vec<Notice> {
    std::iter::from_fn(|| owned.pop_notice()).collect()
}

/// Claims the core's buckets in a journal, which agrees to all claims. Returns the steps that the core then takes.
fn grant_claims(owned: &mut Owned, log: LogId, session: u64) -> Vec<Action> {
    let claims = owned.take_pending_claims(log, session);
    owned.on_claims_answered(log, session, &claims, Some(&[]))
}

/// Returns the state of a core that owns nothing, and the number of its subscription to one journal.
fn subscribed() -> (Owned, u64) {
    let mut owned = Owned::default();
    owned.set_holder(Some(holder("me#1")));
    let a = owned.open_session(A);
    (owned, a)
}

/// Returns the state of a core that owns the bucket at epoch 5 and processes its events from two journals.
fn active_in_two_logs() -> (Owned, u64, u64) {
    let mut owned = Owned::default();
    owned.set_holder(Some(holder("me#1")));
    let (a, b) = (owned.open_session(A), owned.open_session(B));
    assert_eq!(owned.own(BUCKET, Epoch(5)), []);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, B, b), [Action::Begin(B, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
    (owned, a, b)
}

#[test]
fn many_buckets_are_one_claim_for_each_log() {
    let (mut owned, a) = subscribed();
    for bucket in 0..341 {
        owned.own(Bucket(bucket), Epoch(9));
    }
    let claims = owned.take_pending_claims(A, a);
    assert_eq!(claims.len(), 341);
    assert!(claims.iter().all(|claim| claim.epoch == Some(Epoch(9))));
    assert_eq!(
        owned.take_pending_claims(A, a),
        [],
        "they are asked already"
    );
    assert_eq!(
        owned.on_claims_answered(A, a, &claims, Some(&[])).len(),
        341
    );
    assert_eq!(owned.take_pending_claims(A, a), []);
}

#[test]
fn tenures_stay_the_same_map_until_a_bucket_changes() {
    let (mut owned, _, _) = active_in_two_logs();
    let first = owned.tenures();
    assert_eq!(first[&BUCKET].epoch, Epoch(5));
    assert_eq!(owned.epoch(BUCKET), Some(Epoch(5)));
    assert!(Arc::ptr_eq(&first, &owned.tenures()));
    owned.own(BUCKET, Epoch(6));
    assert_eq!(owned.tenures()[&BUCKET].epoch, Epoch(6));
    owned.on_fenced(A, &fenced(BUCKET, 9, "other#1"));
    assert!(owned.tenures().is_empty(), "another has it");
}

#[test]
fn owning_needs_a_holder() {
    let mut owned = Owned::default();
    let a = owned.open_session(A);
    owned.own(BUCKET, Epoch(5));
    assert_eq!(owned.take_pending_claims(A, a), []);
    assert_eq!(owned.epoch(BUCKET), None);
}

#[test]
fn a_higher_epoch_rises_log_by_log_without_a_pause() {
    let (mut owned, a, b) = active_in_two_logs();
    assert_eq!(owned.own(BUCKET, Epoch(4)), []);
    assert_eq!(
        owned.take_pending_claims(A, a),
        [],
        "what isn't above is ignored"
    );
    assert_eq!(owned.own(BUCKET, Epoch(6)), []);
    assert_eq!(grant_claims(&mut owned, A, a), [], "its queues go on");
    assert_eq!(grant_claims(&mut owned, B, b), []);
    assert_eq!(owned.epoch(BUCKET), Some(Epoch(6)));
}

#[test]
fn epoch_raised_during_claim_is_reclaimed() {
    let (mut owned, a) = subscribed();
    owned.own(BUCKET, Epoch(5));
    let claims = owned.take_pending_claims(A, a);
    owned.own(BUCKET, Epoch(6));
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Begin(A, BUCKET)]);
    let again = owned.take_pending_claims(A, a);
    assert_eq!(again.first().and_then(|claim| claim.epoch), Some(Epoch(6)));
}

#[test]
fn a_release_ends_with_the_last_queue_of_all_logs() {
    let (mut owned, ..) = active_in_two_logs();
    let actions = owned.release(BUCKET, Epoch(5), now());
    assert_eq!(
        actions,
        [Action::Drain(A, BUCKET), Action::Drain(B, BUCKET)]
    );
    assert_eq!(owned.epoch(BUCKET), None, "no effect is started");
    assert_eq!(owned.on_queues_ended(B, BUCKET), [Action::Stop(B, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
    assert_eq!(owned.on_queues_ended(A, BUCKET), [Action::Stop(A, BUCKET)]);
    assert_eq!(notices(&mut owned), [released(5)]);
    assert_eq!(owned.on_queues_ended(A, BUCKET), []);
    assert_eq!(notices(&mut owned), [], "once");
}

#[test]
fn unstarted_bucket_is_released_at_once() {
    let mut owned = Owned::default();
    owned.set_holder(Some(holder("me#1")));
    assert_eq!(owned.release(BUCKET, Epoch(5), now()), []);
    assert_eq!(notices(&mut owned), [released(5)]);
    let a = owned.open_session(A);
    owned.own(BUCKET, Epoch(6));
    let claims = owned.take_pending_claims(A, a);
    owned.release(BUCKET, Epoch(6), now());
    assert_eq!(notices(&mut owned), [released(6)], "its claim is under way");
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Stop(A, BUCKET)], "and is given back");
}

#[test]
fn release_gives_up_on_unreachable_log() {
    let (mut owned, ..) = active_in_two_logs();
    let since = now();
    owned.release(BUCKET, Epoch(5), since);
    owned.on_queues_ended(A, BUCKET);
    let unreachable = |log| log == B;
    let early = since + Duration::from_millis(999);
    assert_eq!(
        owned.expire_releases(early, unreachable),
        (vec![], BTreeMap::new())
    );
    let late = since + Duration::from_secs(1);
    assert_eq!(
        owned.expire_releases(late, |_| false),
        (vec![], BTreeMap::new()),
        "one that is only slow is waited for"
    );
    let given_up = BTreeMap::from([(B, 1)]);
    let actions = vec![Action::Stop(B, BUCKET)];
    assert_eq!(
        owned.expire_releases(late, unreachable),
        (actions, given_up)
    );
    assert_eq!(notices(&mut owned), [released(5)]);
    assert!(!owned.is_releasing());
}

#[test]
fn unsent_release_notice_is_withdrawn() {
    let release = || {
        let (mut owned, ..) = active_in_two_logs();
        owned.release(BUCKET, Epoch(5), now());
        owned.on_queues_ended(A, BUCKET);
        owned.on_queues_ended(B, BUCKET);
        assert!(owned.has_notice());
        owned
    };
    let mut owned = release();
    owned.own(BUCKET, Epoch(6));
    assert_eq!(notices(&mut owned), []);
    let mut owned = release();
    owned.drop_bucket(BUCKET);
    assert_eq!(notices(&mut owned), []);
    let mut owned = release();
    owned.set_holder(None);
    assert_eq!(notices(&mut owned), []);
}

#[test]
fn owning_during_release_restarts_bucket() {
    let (mut owned, a, _) = active_in_two_logs();
    owned.release(BUCKET, Epoch(5), now());
    let actions = owned.own(BUCKET, Epoch(5));
    assert_eq!(actions, [Action::Stop(A, BUCKET), Action::Stop(B, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
}

#[test]
fn fence_stops_bucket_and_notifies_once() {
    let (mut owned, a, b) = active_in_two_logs();
    let refused = owned.on_fenced(A, &fenced(BUCKET, 6, "other#1"));
    assert_eq!(refused.actions, [Action::Stop(A, BUCKET)]);
    assert!(refused.is_superseded && !refused.is_unexplained);
    assert_eq!(
        owned.on_fenced(A, &fenced(BUCKET, 6, "other#1")).actions,
        []
    );
    let refused = owned.on_fenced(B, &fenced(BUCKET, 6, "other#1"));
    assert_eq!(refused.actions, [Action::Stop(B, BUCKET)]);
    assert_eq!(notices(&mut owned), [fenced_notice(6, "other#1")]);
    assert_eq!(owned.take_pending_claims(A, a), [], "not under this epoch");
    assert_eq!(owned.epoch(BUCKET), None);
    owned.own(BUCKET, Epoch(7));
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, B, b), [Action::Begin(B, BUCKET)]);
}

#[test]
fn a_claim_that_is_refused_leaves_the_other_buckets() {
    let (mut owned, a) = subscribed();
    owned.own(BUCKET, Epoch(5));
    owned.own(Bucket(8), Epoch(5));
    let claims = owned.take_pending_claims(A, a);
    let refused = [fenced(BUCKET, 5, "other#1")];
    let actions = owned.on_claims_answered(A, a, &claims, Some(&refused));
    assert_eq!(actions, [Action::Begin(A, Bucket(8))]);
    assert_eq!(notices(&mut owned), [fenced_notice(5, "other#1")]);
    assert_eq!(owned.take_pending_claims(A, a), []);
}

#[test]
fn a_claim_that_a_release_overtakes_is_made_again() {
    let (mut owned, a, _) = active_in_two_logs();
    owned.own(BUCKET, Epoch(9));
    let claims = owned.take_pending_claims(A, a);
    let refused = owned.on_fenced(A, &fenced(BUCKET, 7, "other#1"));
    assert_eq!(
        refused.actions,
        [Action::Stop(A, BUCKET)],
        "its epoch before is"
    );
    assert!(!refused.is_superseded && !refused.is_unexplained);
    // The gateway has carried out the claim, and then the release.
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Stop(A, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
}

#[test]
fn stale_fence_is_ignored_during_first_claim() {
    let (mut owned, a) = subscribed();
    owned.own(BUCKET, Epoch(9));
    let claims = owned.take_pending_claims(A, a);
    let refused = owned.on_fenced(A, &fenced(BUCKET, 7, "other#1"));
    assert_eq!(refused.actions, []);
    assert!(!refused.is_superseded && !refused.is_unexplained);
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Begin(A, BUCKET)]);
}

#[test]
fn unexplained_refusal_is_reclaimed() {
    let (mut owned, a, _) = active_in_two_logs();
    let refused = owned.on_fenced(A, &fenced(BUCKET, 5, "me#1"));
    assert!(refused.is_unexplained && !refused.is_superseded);
    assert_eq!(refused.actions, [Action::Stop(A, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
}

#[test]
fn newer_status_owner_is_reported_once() {
    let (mut owned, ..) = active_in_two_logs();
    let other = holder("other#1");
    assert!(!owned.note_stored_owner(BUCKET, Epoch(5), &holder("me#1")));
    assert!(!owned.note_stored_owner(BUCKET, Epoch(4), &other));
    assert!(owned.note_stored_owner(BUCKET, Epoch(5), &other));
    assert!(owned.note_stored_owner(BUCKET, Epoch(5), &other));
    assert_eq!(notices(&mut owned), [fenced_notice(5, "other#1")]);
    assert_eq!(
        owned.epoch(BUCKET),
        Some(Epoch(5)),
        "one status is not the bucket"
    );
    for epoch in 100..200 {
        owned.note_stored_owner(BUCKET, Epoch(epoch), &other);
    }
    assert!(notices(&mut owned).len() < MAX_RIVALS_REPORTED);
}

#[test]
fn outdated_claim_is_given_back() {
    let (mut owned, a, _) = active_in_two_logs();
    owned.own(BUCKET, Epoch(6));
    let claims = owned.take_pending_claims(A, a);
    owned.drop_bucket(BUCKET);
    owned.own(BUCKET, Epoch(8));
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Stop(A, BUCKET)]);
    owned.set_holder(Some(holder("me#2")));
    assert_eq!(owned.on_claims_answered(A, a, &claims, Some(&[])), []);
    assert_eq!(
        owned.take_pending_claims(A, a),
        [],
        "its subscription is over"
    );
}

/// Random step of the test, such as a bucket that the core takes over, or a journal's refusal.
#[derive(Clone, Debug)]
enum Step {
    Own(u16, u64),
    Release(u16),
    Drop(u16),
    NewHolder,
    Open(bool),
    Close(bool),
    Claim(bool),
    /// The first (`true`) or second journal answers. 0: the answer is lost; 1: it refuses a bucket; else it agrees.
    Answer(bool, u8),
    Refuse(bool, u16, u64),
    Idle(bool, u16),
    Send,
}

fn step() -> impl Strategy<Value = Step> {
    let log = any::<bool>;
    let bucket = || 0_u16..3;
    prop_oneof![
        4 => (bucket(), 1_u64..20).prop_map(|(b, e)| Step::Own(b, e)),
        3 => bucket().prop_map(Step::Release),
        1 => bucket().prop_map(Step::Drop),
        1 => Just(Step::NewHolder),
        2 => log().prop_map(Step::Open),
        1 => log().prop_map(Step::Close),
        4 => log().prop_map(Step::Claim),
        4 => (log(), 0_u8..4).prop_map(|(l, answer_kind)| Step::Answer(l, answer_kind)),
        1 => (log(), bucket(), 1_u64..25).prop_map(|(l, b, e)| Step::Refuse(l, b, e)),
        3 => (log(), bucket()).prop_map(|(l, b)| Step::Idle(l, b)),
        2 => Just(Step::Send),
    ]
}

/// Carries out the steps that [`Owned`] returns, and fails if one can't be right, as to begin the same work twice.
#[derive(Default)]
struct Executor {
    owned: Owned,
    incarnations: u64,
    sessions: BTreeMap<LogId, u64>,
    pending_claims: BTreeMap<LogId, Vec<Claim>>,
    /// Buckets on which the core works, by journal. `true`: the bucket is being released.
    claimed_buckets: BTreeMap<(LogId, Bucket), bool>,
    /// Buckets that the core has to report as released, each with the epoch to name.
    releases: BTreeMap<Bucket, Epoch>,
    epochs: BTreeMap<Bucket, Epoch>,
}

impl Executor {
    fn execute(&mut self, actions: Vec<Action>) {
        for execute in actions {
            match execute {
                Action::Begin(log, bucket) => {
                    let before = self.claimed_buckets.insert((log, bucket), false);
                    assert_eq!(before, None, "begun twice");
                    assert!(self.epochs.contains_key(&bucket), "not ours");
                }
                Action::Drain(log, bucket) => {
                    let before = self.claimed_buckets.insert((log, bucket), true);
                    assert_eq!(before, Some(false), "drained what doesn't work");
                }
                Action::Stop(log, bucket) => drop(self.claimed_buckets.remove(&(log, bucket))),
            }
        }
    }

    fn send(&mut self) {
        match self.owned.pop_notice() {
            Some(Notice::Released { bucket, epoch }) => {
                assert_eq!(self.releases.remove(&bucket), Some(epoch));
                let busy = self
                    .claimed_buckets
                    .keys()
                    .any(|(_, claimed)| *claimed == bucket);
                assert!(!busy, "released while it is worked on");
            }
            Some(Notice::Fenced { .. } | Notice::Load(_)) | None => {}
        }
    }

    fn step(&mut self, step: Step) {
        let log = |first: bool| if first { A } else { B };
        match step {
            Step::Own(bucket, epoch) => {
                let (bucket, epoch) = (Bucket(bucket), Epoch(epoch));
                let releasing = self.releases.remove(&bucket).is_some();
                let actions = self.owned.own(bucket, epoch);
                if self.owned.holder().is_some() {
                    let known = self.epochs.entry(bucket).or_insert(epoch);
                    *known = if releasing { epoch } else { epoch.max(*known) };
                }
                self.execute(actions);
            }
            Step::Release(bucket) => {
                let bucket = Bucket(bucket);
                if self.releases.contains_key(&bucket) {
                    return;
                }
                let epoch = self.epochs.remove(&bucket).unwrap_or(Epoch(1));
                self.releases.insert(bucket, epoch);
                let actions = self.owned.release(bucket, epoch, now());
                self.execute(actions);
            }
            Step::Drop(bucket) => {
                let bucket = Bucket(bucket);
                self.releases.remove(&bucket);
                self.epochs.remove(&bucket);
                let actions = self.owned.drop_bucket(bucket);
                self.execute(actions);
                assert!(
                    self.claimed_buckets
                        .keys()
                        .all(|(_, claimed)| *claimed != bucket)
                );
            }
            Step::NewHolder => {
                self.incarnations += 1;
                self.releases.clear();
                self.epochs.clear();
                self.sessions.clear();
                self.pending_claims.clear();
                let name = holder(&format!("me#{}", self.incarnations));
                let actions = self.owned.set_holder(Some(name));
                self.execute(actions);
                assert!(self.claimed_buckets.is_empty());
            }
            Step::Open(first) => {
                if !self.sessions.contains_key(&log(first)) {
                    let session = self.owned.open_session(log(first));
                    self.sessions.insert(log(first), session);
                }
            }
            Step::Close(first) => {
                let log = log(first);
                self.pending_claims.remove(&log);
                if let Some(session) = self.sessions.remove(&log) {
                    let actions = self.owned.close_session(log, session);
                    self.execute(actions);
                    assert!(
                        self.claimed_buckets
                            .keys()
                            .all(|(claimed, _)| *claimed != log)
                    );
                }
            }
            Step::Claim(first) => self.claim(log(first)),
            Step::Answer(first, answer_kind) => self.answer(log(first), answer_kind),
            Step::Refuse(first, bucket, epoch) => {
                let by = fenced(Bucket(bucket), epoch, "other#1");
                let refused = self.owned.on_fenced(log(first), &by);
                self.execute(refused.actions);
            }
            Step::Idle(first, bucket) => {
                let key = (log(first), Bucket(bucket));
                if self.claimed_buckets.get(&key) == Some(&true) {
                    let actions = self.owned.on_queues_ended(key.0, key.1);
                    self.execute(actions);
                }
            }
            Step::Send => self.send(),
        }
    }

    fn claim(&mut self, log: LogId) {
        if let Some(session) = self.sessions.get(&log)
            && !self.pending_claims.contains_key(&log)
        {
            let claims = self.owned.take_pending_claims(log, *session);
            if !claims.is_empty() {
                self.pending_claims.insert(log, claims);
            }
        }
    }

    fn answer(&mut self, log: LogId, answer_kind: u8) {
        let (Some(claims), Some(session)) =
            (self.pending_claims.remove(&log), self.sessions.get(&log))
        else {
            return;
        };
        let refused: Vec<Fenced> = claims
            .iter()
            .take(usize::from(answer_kind == 1))
            .map(|claim| fenced(claim.bucket, claim.epoch.unwrap().0 + 1, "other#1"))
            .collect();
        let answer = (answer_kind != 0).then_some(&*refused);
        let actions = self
            .owned
            .on_claims_answered(log, *session, &claims, answer);
        self.execute(actions);
    }

    /// Lets the journals grant every claim, and lets all work end. Then the release of every bucket must have been
    /// reported, and every owned bucket must be worked on.
    fn settle(mut self) {
        if self.owned.holder().is_none() {
            return;
        }
        for (bucket, epoch) in &mut self.epochs {
            // Above all refusals, so that refused ones are claimed again.
            *epoch = Epoch(100);
            let actions = self.owned.own(*bucket, *epoch);
            assert_eq!(actions, []);
        }
        for log in [A, B] {
            self.answer(log, 2);
            self.step(Step::Open(log == A));
            self.claim(log);
            self.answer(log, 2);
            assert_eq!(self.owned.take_pending_claims(log, self.sessions[&log]), []);
        }
        let draining: Vec<_> = self
            .claimed_buckets
            .iter()
            .filter(|(_, drains)| **drains)
            .collect();
        let draining: Vec<_> = draining.into_iter().map(|(key, _)| *key).collect();
        for (log, bucket) in draining {
            let actions = self.owned.on_queues_ended(log, bucket);
            self.execute(actions);
        }
        while self.owned.has_notice() {
            self.send();
        }
        assert_eq!(self.releases, BTreeMap::new(), "every release is told");
        for log in [A, B] {
            let active: Vec<Bucket> = self
                .claimed_buckets
                .keys()
                .filter(|(claimed, _)| *claimed == log)
                .map(|(_, bucket)| *bucket)
                .collect();
            let owned: Vec<Bucket> = self.epochs.keys().copied().collect();
            assert_eq!(active, owned);
        }
        let tenures = self.owned.tenures();
        let epochs = tenures
            .iter()
            .map(|(bucket, tenure)| (*bucket, tenure.epoch));
        assert_eq!(epochs.collect::<BTreeMap<_, _>>(), self.epochs);
    }
}

proptest! {
    #[test]
    fn ownership_converges_after_random_steps(
        steps in prop::collection::vec(step(), 0..60),
    ) {
        let mut executor = Executor::default();
        executor.step(Step::NewHolder);
        for step in steps {
            executor.step(step);
        }
        executor.settle();
    }
}
