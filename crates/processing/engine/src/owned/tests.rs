use proptest::{prelude::*, sample::select};

use super::{work::MAX_RIVALS_REPORTED, *};
use base::time::{Clock as _, SystemClock};

const A: LogId = LogId(0xa);
const B: LogId = LogId(0xb);
const BUCKET: Bucket = Bucket(7);

fn now() -> Instant {
    SystemClock.instant()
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

fn notices(owned: &mut OwnedBuckets) -> Vec<Notice> {
    std::iter::from_fn(|| owned.pop_notice()).collect()
}

/// Claims the core's buckets in a journal, which agrees to all claims. Returns the steps that the core then takes.
fn grant_claims(owned: &mut OwnedBuckets, log: LogId, session: u64) -> Vec<Action> {
    let claims = owned.begin_missing_claims(log, session);
    owned.on_claims_answered(log, session, &claims, Some(&[]))
}

/// Returns the state of a core that owns nothing, and the number of its subscription to one journal.
fn subscribed() -> (OwnedBuckets, u64) {
    let mut owned = OwnedBuckets::default();
    owned.set_holder(Some(holder("me#1")));
    let a = owned.open_session(A);
    (owned, a)
}

/// Returns the state of a core that owns the bucket at epoch 5 and processes its events from two journals.
fn active_in_two_logs() -> (OwnedBuckets, u64, u64) {
    let (mut owned, a) = subscribed();
    let b = owned.open_session(B);
    assert_eq!(owned.acquire(BUCKET, Epoch(5)), []);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, B, b), [Action::Begin(B, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
    (owned, a, b)
}

#[test]
fn a_held_bucket_keeps_its_claims_and_is_released_after_its_last_hold() {
    let (mut owned, ..) = active_in_two_logs();
    assert!(owned.begin_hold(BUCKET) && owned.begin_hold(BUCKET));
    let drains = [Action::Drain(A, BUCKET), Action::Drain(B, BUCKET)];
    assert_eq!(owned.release(BUCKET, Epoch(5), now()), drains);
    assert!(!owned.begin_hold(BUCKET));
    assert_eq!(owned.on_queues_ended(A, BUCKET), []);
    let expired = owned.expire_releases(now() + RELEASE_TIMEOUT, |_| true);
    assert_eq!(expired, Default::default());
    assert_eq!(owned.end_hold(BUCKET), []);
    assert_eq!(owned.epoch(BUCKET), None);
    let owner = Some((holder("me#1"), Epoch(5)));
    assert_eq!(owned.finishing_owner(BUCKET), owner);

    assert_eq!(owned.end_hold(BUCKET), drains);
    assert_eq!(owned.on_queues_ended(A, BUCKET), [Action::Stop(A, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
    owned.on_queues_ended(B, BUCKET);
    assert_eq!(notices(&mut owned), [released(5)]);
    assert_eq!(owned.finishing_owner(BUCKET), None);
    assert!(!owned.has_holds());
}

#[test]
fn a_hold_delays_a_release_also_without_journals() {
    let (mut owned, _) = subscribed();
    owned.acquire(BUCKET, Epoch(5));
    assert!(owned.begin_hold(BUCKET));
    owned.release(BUCKET, Epoch(5), now());
    assert_eq!(notices(&mut owned), []);
    owned.end_hold(BUCKET);
    assert_eq!(notices(&mut owned), [released(5)]);
}

#[test]
fn a_hold_gives_a_stale_owner_no_right_to_write() {
    let losses: [fn(&mut OwnedBuckets); 4] = [
        |owned| drop(owned.drop_bucket(BUCKET)),
        |owned| drop(owned.set_holder(Some(holder("me#2")))),
        |owned| drop(owned.on_fenced(A, &fenced(BUCKET, 6, "other#1"))),
        |owned| assert!(owned.report_if_superseded(BUCKET, Epoch(5), &holder("other#1"))),
    ];
    for (lose, is_releasing) in losses.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let (mut owned, ..) = active_in_two_logs();
        assert!(owned.begin_hold(BUCKET));
        if is_releasing {
            owned.release(BUCKET, Epoch(5), now());
        }
        lose(&mut owned);
        assert_eq!(owned.finishing_owner(BUCKET), None);
    }
}

#[test]
fn many_buckets_are_one_claim_for_each_log() {
    let (mut owned, a) = subscribed();
    for bucket in 0..341 {
        owned.acquire(Bucket(bucket), Epoch(9));
    }
    let claims = owned.begin_missing_claims(A, a);
    assert_eq!(claims.len(), 341);
    assert!(claims.iter().all(|claim| claim.epoch == Some(Epoch(9))));
    assert_eq!(owned.begin_missing_claims(A, a), [], "asked already");
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions.len(), 341);
    assert_eq!(owned.begin_missing_claims(A, a), []);
}

#[test]
fn tenures_stay_the_same_map_until_a_bucket_changes() {
    let (mut owned, _, _) = active_in_two_logs();
    let first = owned.writable_buckets();
    assert_eq!(first[&BUCKET].epoch, Epoch(5));
    assert_eq!(owned.epoch(BUCKET), Some(Epoch(5)));
    assert!(Arc::ptr_eq(&first, &owned.writable_buckets()));
    owned.acquire(BUCKET, Epoch(6));
    assert_eq!(owned.writable_buckets()[&BUCKET].epoch, Epoch(6));
    owned.on_fenced(A, &fenced(BUCKET, 9, "other#1"));
    assert!(owned.writable_buckets().is_empty(), "another has it");
}

#[test]
fn owning_needs_a_holder() {
    let mut owned = OwnedBuckets::default();
    let a = owned.open_session(A);
    owned.acquire(BUCKET, Epoch(5));
    assert_eq!(owned.begin_missing_claims(A, a), []);
    assert_eq!(owned.epoch(BUCKET), None);
}

#[test]
fn a_higher_epoch_rises_log_by_log_without_a_pause() {
    let (mut owned, a, b) = active_in_two_logs();
    assert_eq!(owned.acquire(BUCKET, Epoch(4)), []);
    assert_eq!(owned.begin_missing_claims(A, a), [], "a lower one");
    assert_eq!(owned.acquire(BUCKET, Epoch(6)), []);
    assert_eq!(grant_claims(&mut owned, A, a), [], "its queues go on");
    assert_eq!(grant_claims(&mut owned, B, b), []);
    assert_eq!(owned.epoch(BUCKET), Some(Epoch(6)));
}

#[test]
fn epoch_raised_during_claim_is_reclaimed() {
    let (mut owned, a) = subscribed();
    owned.acquire(BUCKET, Epoch(5));
    let claims = owned.begin_missing_claims(A, a);
    owned.acquire(BUCKET, Epoch(6));
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Begin(A, BUCKET)]);
    let again = owned.begin_missing_claims(A, a);
    assert_eq!(again.first().and_then(|claim| claim.epoch), Some(Epoch(6)));
}

#[test]
fn a_release_ends_with_the_last_queue_of_all_logs() {
    let (mut owned, ..) = active_in_two_logs();
    let actions = owned.release(BUCKET, Epoch(5), now());
    assert_eq!(actions, [A, B].map(|log| Action::Drain(log, BUCKET)));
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
    let (mut owned, a) = subscribed();
    assert_eq!(owned.release(BUCKET, Epoch(5), now()), []);
    assert_eq!(notices(&mut owned), [released(5)]);
    owned.acquire(BUCKET, Epoch(6));
    let claims = owned.begin_missing_claims(A, a);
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
    let mut expire = |millis, unreachable| {
        owned.expire_releases(since + Duration::from_millis(millis), |log| {
            log == unreachable
        })
    };
    assert_eq!(expire(999, B), Default::default());
    assert_eq!(expire(1_000, A), Default::default(), "B is only slow");
    let stop = vec![Action::Stop(B, BUCKET)];
    assert_eq!(expire(1_000, B), (stop, [(B, 1)].into()));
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
    owned.acquire(BUCKET, Epoch(6));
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
    let actions = owned.acquire(BUCKET, Epoch(5));
    assert_eq!(actions, [Action::Stop(A, BUCKET), Action::Stop(B, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
}

#[test]
fn fence_stops_bucket_and_notifies_once() {
    let (mut owned, a, b) = active_in_two_logs();
    let refused = owned.on_fenced(A, &fenced(BUCKET, 6, "other#1"));
    assert_eq!(refused.actions, [Action::Stop(A, BUCKET)]);
    assert!(refused.is_superseded && !refused.needs_retry_delay);
    let again = owned.on_fenced(A, &fenced(BUCKET, 6, "other#1"));
    assert_eq!(again.actions, []);
    let refused = owned.on_fenced(B, &fenced(BUCKET, 6, "other#1"));
    assert_eq!(refused.actions, [Action::Stop(B, BUCKET)]);
    assert_eq!(notices(&mut owned), [fenced_notice(6, "other#1")]);
    assert_eq!(owned.begin_missing_claims(A, a), [], "not under this epoch");
    assert_eq!(owned.epoch(BUCKET), None);
    owned.acquire(BUCKET, Epoch(7));
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, B, b), [Action::Begin(B, BUCKET)]);
}

#[test]
fn a_claim_that_is_refused_leaves_the_other_buckets() {
    let (mut owned, a) = subscribed();
    owned.acquire(BUCKET, Epoch(5));
    owned.acquire(Bucket(8), Epoch(5));
    let claims = owned.begin_missing_claims(A, a);
    let refused = [fenced(BUCKET, 5, "other#1")];
    let actions = owned.on_claims_answered(A, a, &claims, Some(&refused));
    assert_eq!(actions, [Action::Begin(A, Bucket(8))]);
    assert_eq!(notices(&mut owned), [fenced_notice(5, "other#1")]);
    assert_eq!(owned.begin_missing_claims(A, a), []);
}

#[test]
fn a_claim_that_a_release_overtakes_is_made_again() {
    let (mut owned, a, _) = active_in_two_logs();
    owned.acquire(BUCKET, Epoch(9));
    let claims = owned.begin_missing_claims(A, a);
    let refused = owned.on_fenced(A, &fenced(BUCKET, 7, "other#1"));
    assert_eq!(refused.actions, [Action::Stop(A, BUCKET)]);
    assert!(!refused.is_superseded && !refused.needs_retry_delay);
    // The gateway has carried out the claim, and then the release.
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Stop(A, BUCKET)]);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
}

#[test]
fn stale_fence_is_ignored_during_first_claim() {
    let (mut owned, a) = subscribed();
    owned.acquire(BUCKET, Epoch(9));
    let claims = owned.begin_missing_claims(A, a);
    let refused = owned.on_fenced(A, &fenced(BUCKET, 7, "other#1"));
    assert_eq!(refused.actions, []);
    assert!(!refused.is_superseded && !refused.needs_retry_delay);
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Begin(A, BUCKET)]);
}

#[test]
fn unexplained_refusal_is_reclaimed() {
    let (mut owned, a, _) = active_in_two_logs();
    let refused = owned.on_fenced(A, &fenced(BUCKET, 5, "me#1"));
    assert!(refused.needs_retry_delay && !refused.is_superseded);
    assert_eq!(refused.actions, [Action::Stop(A, BUCKET)]);
    assert_eq!(notices(&mut owned), []);
    assert_eq!(grant_claims(&mut owned, A, a), [Action::Begin(A, BUCKET)]);
}

#[test]
fn newer_status_owner_is_reported_once() {
    let (mut owned, ..) = active_in_two_logs();
    let other = holder("other#1");
    assert!(!owned.report_if_superseded(BUCKET, Epoch(5), &holder("me#1")));
    assert!(!owned.report_if_superseded(BUCKET, Epoch(4), &other));
    assert!(owned.report_if_superseded(BUCKET, Epoch(5), &other));
    assert!(owned.report_if_superseded(BUCKET, Epoch(5), &other));
    assert_eq!(notices(&mut owned), [fenced_notice(5, "other#1")]);
    assert_eq!(owned.epoch(BUCKET), Some(Epoch(5)), "only one status");
    for epoch in 100..200 {
        owned.report_if_superseded(BUCKET, Epoch(epoch), &other);
    }
    assert!(notices(&mut owned).len() < MAX_RIVALS_REPORTED);
}

#[test]
fn outdated_claim_is_given_back() {
    let (mut owned, a, _) = active_in_two_logs();
    owned.acquire(BUCKET, Epoch(6));
    let claims = owned.begin_missing_claims(A, a);
    owned.drop_bucket(BUCKET);
    owned.acquire(BUCKET, Epoch(8));
    let actions = owned.on_claims_answered(A, a, &claims, Some(&[]));
    assert_eq!(actions, [Action::Stop(A, BUCKET)]);
    owned.set_holder(Some(holder("me#2")));
    assert_eq!(owned.on_claims_answered(A, a, &claims, Some(&[])), []);
    assert_eq!(owned.begin_missing_claims(A, a), [], "its session is over");
}

/// Random step of the test, such as a bucket that the core takes over, or a journal's refusal.
#[derive(Clone, Debug)]
enum Step {
    Own(Bucket, Epoch),
    Release(Bucket),
    Drop(Bucket),
    NewHolder,
    Open(LogId),
    Close(LogId),
    Claim(LogId),
    Answer(LogId, Answer),
    Refuse(LogId, Bucket, u64),
    Idle(LogId, Bucket),
    Send,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Answer {
    Lost,
    RefusesFirst,
    Grants,
}

fn step() -> impl Strategy<Value = Step> {
    let log = || select(&[A, B]);
    let bucket = || (0_u16..3).prop_map(Bucket);
    let answer = select(&[
        Answer::Lost,
        Answer::RefusesFirst,
        Answer::Grants,
        Answer::Grants,
    ]);
    prop_oneof![
        4 => (bucket(), 1_u64..20).prop_map(|(b, e)| Step::Own(b, Epoch(e))),
        3 => bucket().prop_map(Step::Release),
        1 => bucket().prop_map(Step::Drop),
        1 => Just(Step::NewHolder),
        2 => log().prop_map(Step::Open),
        1 => log().prop_map(Step::Close),
        4 => log().prop_map(Step::Claim),
        4 => (log(), answer).prop_map(|(l, a)| Step::Answer(l, a)),
        1 => (log(), bucket(), 1_u64..25).prop_map(|(l, b, e)| Step::Refuse(l, b, e)),
        3 => (log(), bucket()).prop_map(|(l, b)| Step::Idle(l, b)),
        2 => Just(Step::Send),
    ]
}

/// Carries out the steps that [`Owned`] returns, and fails if one can't be right, as to begin the same work twice.
#[derive(Default)]
struct Executor {
    owned: OwnedBuckets,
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
        for action in actions {
            match action {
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
        if let Some(Notice::Released { bucket, epoch }) = self.owned.pop_notice() {
            assert_eq!(self.releases.remove(&bucket), Some(epoch));
            assert!(!self.works_on(bucket), "released while it is worked on");
        }
    }

    fn works_on(&self, bucket: Bucket) -> bool {
        [A, B]
            .iter()
            .any(|log| self.buckets_in(*log).contains(&bucket))
    }

    fn buckets_in(&self, log: LogId) -> Vec<Bucket> {
        let keys = self.claimed_buckets.keys();
        keys.filter_map(|(id, bucket)| (*id == log).then_some(*bucket))
            .collect()
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Own(bucket, epoch) => {
                let releasing = self.releases.remove(&bucket).is_some();
                let actions = self.owned.acquire(bucket, epoch);
                let known = self.epochs.entry(bucket).or_insert(epoch);
                *known = if releasing { epoch } else { epoch.max(*known) };
                self.execute(actions);
            }
            Step::Release(bucket) if self.releases.contains_key(&bucket) => {}
            Step::Release(bucket) => {
                let epoch = self.epochs.remove(&bucket).unwrap_or(Epoch(1));
                self.releases.insert(bucket, epoch);
                let actions = self.owned.release(bucket, epoch, now());
                self.execute(actions);
            }
            Step::Drop(bucket) => {
                self.releases.remove(&bucket);
                self.epochs.remove(&bucket);
                let actions = self.owned.drop_bucket(bucket);
                self.execute(actions);
                assert!(!self.works_on(bucket));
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
            Step::Open(log) => {
                let open = || self.owned.open_session(log);
                self.sessions.entry(log).or_insert_with(open);
            }
            Step::Close(log) => {
                self.pending_claims.remove(&log);
                if let Some(session) = self.sessions.remove(&log) {
                    let actions = self.owned.close_session(log, session);
                    self.execute(actions);
                    assert_eq!(self.buckets_in(log), []);
                }
            }
            Step::Claim(log) => self.claim(log),
            Step::Answer(log, answer) => self.answer(log, answer),
            Step::Refuse(log, bucket, epoch) => {
                let refused = self.owned.on_fenced(log, &fenced(bucket, epoch, "other#1"));
                self.execute(refused.actions);
            }
            Step::Idle(log, bucket) => {
                if self.claimed_buckets.get(&(log, bucket)) == Some(&true) {
                    let actions = self.owned.on_queues_ended(log, bucket);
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
            let claims = self.owned.begin_missing_claims(log, *session);
            if !claims.is_empty() {
                self.pending_claims.insert(log, claims);
            }
        }
    }

    fn answer(&mut self, log: LogId, answer: Answer) {
        let Some(claims) = self.pending_claims.remove(&log) else {
            return;
        };
        let first = fenced(claims[0].bucket, claims[0].epoch.unwrap().0 + 1, "other#1");
        let refused = match answer {
            Answer::Lost => None,
            Answer::RefusesFirst => Some(&[first][..]),
            Answer::Grants => Some(&[][..]),
        };
        let (owned, session) = (&mut self.owned, self.sessions[&log]);
        let actions = owned.on_claims_answered(log, session, &claims, refused);
        self.execute(actions);
    }

    /// Grants every claim and ends all work. Then every release must be reported, and every owned bucket worked on.
    fn settle(mut self) {
        for (bucket, epoch) in &mut self.epochs {
            // Above all refusals, so that refused ones are claimed again.
            *epoch = Epoch(100);
            let actions = self.owned.acquire(*bucket, *epoch);
            assert_eq!(actions, []);
        }
        for log in [A, B] {
            self.answer(log, Answer::Grants);
            self.step(Step::Open(log));
            self.claim(log);
            self.answer(log, Answer::Grants);
            assert_eq!(
                self.owned.begin_missing_claims(log, self.sessions[&log]),
                []
            );
        }
        for (log, bucket) in self.claimed_buckets.clone().into_keys() {
            self.step(Step::Idle(log, bucket));
        }
        while self.owned.has_notice() {
            self.send();
        }
        assert_eq!(self.releases, BTreeMap::new(), "every release is told");
        let owned: Vec<Bucket> = self.epochs.keys().copied().collect();
        for log in [A, B] {
            assert_eq!(self.buckets_in(log), owned);
        }
        let tenures = self.owned.writable_buckets();
        assert!(tenures.keys().eq(&owned));
        assert!(tenures.values().all(|tenure| tenure.epoch == Epoch(100)));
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
