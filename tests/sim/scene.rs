//! Simulated fleet of replicas for tests that do one thing after another, such as the kill of a leader. All
//! invariants are checked meanwhile.

use std::{collections::BTreeMap, sync::Arc};

use base::Bucket;
use coordination::{
    event::Event as ReplicaEvent,
    names::Holder,
    port::{Input, Object, Record},
    records::{LeaderRecord, Life, MemberRecord, ShardMapSpec},
};

use crate::{
    api::encode,
    assigned,
    mutants::Planted,
    plan::{Family, Plan, Step},
    process::Process,
    run::number,
    time::{MS, SECOND, Time},
    trace::Trace,
    world::{BUCKETS, World},
};

/// Time in the simulation that is later than the end of any test.
pub(crate) const NEVER: Time = 1 << 50;

#[derive(Debug)]
pub(crate) struct Scene(World);

/// Returns a simulation plan without faults. Only bucket 0 has an Ingestor.
fn quiet(replicas: usize) -> Plan {
    Plan {
        family: Family::Crash,
        replicas,
        pods: replicas.max(3),
        keys: 1,
        loads: vec![1],
        logs: 1,
        fronts: 1,
        drift: 500,
        skew: 0,
        patience: 500 * MS,
        bookmarks: SECOND,
        pace: SECOND,
        mixed: false,
        steps: Vec::new(),
        heal: NEVER,
    }
}

impl Scene {
    /// Creates simulated replicas that are about to start. The variable `ZEN_SIM_SEED` selects other random delays.
    pub(crate) fn new(replicas: usize) -> Self {
        assigned::forget();
        let seed = number("ZEN_SIM_SEED").unwrap_or(1);
        let plan = quiet(replicas);
        let nothing = Planted::Nothing;
        let mut world = World::new(seed, plan, nothing, assigned::checked, Trace::default());
        world.told = Some(Vec::new());
        Self(world)
    }

    /// Creates simulated replicas and runs them until all are in the ShardMap, every bucket has an owner, and the
    /// loads are balanced.
    pub(crate) fn settled(replicas: usize) -> Self {
        let mut scene = Self::new(replicas);
        scene.run(40 * SECOND);
        scene.assert_healthy();
        scene
    }

    fn next(&mut self) {
        assert!(self.0.next(), "nothing is left to happen");
        if let Some(violation) = &self.0.check.violation {
            panic!("{violation}");
        }
    }

    pub(crate) fn run(&mut self, span: Time) {
        let end = self.0.now + span;
        while self.0.now < end {
            self.next();
        }
    }

    /// Runs the simulation until a condition holds, and returns how long that took. Panics if it takes longer than
    /// `most`.
    pub(crate) fn until(&mut self, most: Time, holds: impl Fn(&Self) -> bool) -> Time {
        let begun = self.0.now;
        while !holds(self) {
            assert!(
                self.0.now < begun + most,
                "not within {most} µs: {:#?}",
                self.map()
            );
            self.next();
        }
        self.0.now - begun
    }

    /// Executes a fault or other step of a simulation plan at once.
    pub(crate) fn execute(&mut self, step: Step) {
        let steps = &mut self.0.plan.steps;
        steps.push((self.0.now, step));
        let number = steps.len() - 1;
        self.0.step(number);
    }

    /// Kills the process of a replica, which doesn't start again.
    pub(crate) fn kill(&mut self, pod: usize) {
        self.execute(Step::Crash {
            pod,
            back: NEVER,
            renewed: false,
        });
    }

    /// Passes an input to the coordination logic of a replica.
    pub(crate) fn input(&mut self, pod: usize, input: Input) {
        let life = self.0.pods[pod].lives;
        self.0.feed(pod, life, input);
    }

    /// Writes a Lease or the ShardMap as an operator with `kubectl edit` would.
    pub(crate) fn put(&mut self, object: &Object, record: Record) {
        let step = match object {
            Object::Map => Step::EditMap { term: 0 },
            Object::Leader => Step::EditLeader { foreign: true },
            Object::Member(_) => Step::EditMember { pod: 0, up: 0 },
        };
        self.0.check.operated(&step);
        let (now, before) = (self.0.now, self.0.api.commits.len());
        let new = encode(object, &record);
        let done = self.0.api.edit(now, object, |value| {
            value["spec"] = new["spec"].clone();
            if let Some(annotations) = new["metadata"].get("annotations") {
                value["metadata"]["annotations"] = annotations.clone();
            }
        });
        assert!(done, "the edit is refused");
        self.0.after_commits(before, None);
    }

    /// Changes the ShardMap and raises its version, as an operator with `kubectl edit` would.
    pub(crate) fn edit_map(&mut self, edit: impl FnOnce(&mut ShardMapSpec)) {
        let mut map = ShardMapSpec::clone(&self.map());
        map.version += 1;
        edit(&mut map);
        self.put(&Object::Map, Record::Map(map.into()));
    }

    /// Restores an earlier ShardMap, as an operator would from a backup.
    pub(crate) fn restore(&mut self, map: Arc<ShardMapSpec>) {
        self.0.check.operated(&Step::DeleteMap);
        let (now, before) = (self.0.now, self.0.api.commits.len());
        self.0.api.restore(now, &Object::Map, Record::Map(map));
        self.0.after_commits(before, None);
    }

    /// Changes an annotation of the ShardMap, but not its content.
    pub(crate) fn annotate_map(&mut self, number: usize) {
        let (now, before) = (self.0.now, self.0.api.commits.len());
        self.0.api.edit(now, &Object::Map, |value| {
            value["metadata"]["annotations"]["note"] = number.to_string().into();
        });
        self.0.after_commits(before, None);
    }

    /// Sets how long a request takes to the API server, and how long the answer takes back to the replica.
    pub(crate) fn set_api_delays(&mut self, there: Time, back: Time) {
        self.0.ways = [(there, there), (back, back)];
    }

    /// Sets how long a replica needs to stop its work on these buckets. None of them may have an Ingestor.
    pub(crate) fn busy(&mut self, buckets: impl IntoIterator<Item = Bucket>, span: Time) {
        self.0.busy = buckets.into_iter().map(|bucket| (bucket, span)).collect();
    }

    /// Makes the API server refuse all deletions of Leases by replicas from now on, as an admission policy may do.
    pub(crate) fn protect_leases(&mut self) {
        self.0.api.protects = true;
    }

    /// Makes the API server execute the next write of each Lease and of the ShardMap, but lose its answer.
    pub(crate) fn lose_answers(&mut self) {
        let stored = self.0.api.stored_at(self.0.api.commits.len());
        self.0.lossy.next = stored.into_iter().map(|(object, _)| object).collect();
    }

    // === what there is ===

    pub(crate) fn now(&self) -> Time {
        self.0.now
    }

    /// Returns the process of the replica in a Pod, if it runs.
    pub(crate) fn process(&self, pod: usize) -> Option<&Process> {
        self.0.pods[pod].process.as_ref()
    }

    /// Returns the buckets that the replica in a Pod owns.
    pub(crate) fn owned(&self, pod: usize) -> Vec<Bucket> {
        let process = self.process(pod).into_iter();
        process.flat_map(|one| one.owned.keys().copied()).collect()
    }

    fn stored(&self, object: &Object) -> Option<&Record> {
        self.0.api.stored(object).map(|stored| &stored.record)
    }

    pub(crate) fn map(&self) -> Arc<ShardMapSpec> {
        match self.stored(&Object::Map) {
            Some(Record::Map(map)) => Arc::clone(map),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn lease(&self) -> LeaderRecord {
        match self.stored(&Object::Leader) {
            Some(Record::Leader(record)) => record.clone(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn object(&self, pod: usize) -> Object {
        Object::Member(self.0.pods[pod].name.clone())
    }

    pub(crate) fn member(&self, pod: usize) -> MemberRecord {
        match self.stored(&self.object(pod)) {
            Some(Record::Member(record)) => record.clone(),
            other => panic!("{other:?}"),
        }
    }

    fn pod(&self, holder: &Holder) -> Option<usize> {
        self.0.pods.iter().position(|one| one.name == holder.pod)
    }

    /// Returns the index of the Pod that the leader Lease names.
    pub(crate) fn leader(&self) -> usize {
        let holder = self.lease().holder.expect("somebody leads");
        self.pod(&holder).unwrap()
    }

    /// Returns the index of a Pod whose replica doesn't lead, and owns several buckets but not that of the
    /// Ingestor.
    pub(crate) fn follower(&self) -> usize {
        let leader = self.leader();
        let mut pods = (0..self.0.pods.len()).filter(|pod| *pod != leader);
        let fits = |owned: &[Bucket]| owned.len() > 1 && !owned.contains(&Bucket(0));
        pods.find(|pod| fits(&self.owned(*pod))).unwrap()
    }

    /// Returns how often each Lease and the ShardMap were written.
    pub(crate) fn writes(&self) -> BTreeMap<Object, usize> {
        let mut writes = BTreeMap::new();
        for commit in &self.0.api.commits {
            *writes.entry(commit.object.clone()).or_default() += 1;
        }
        writes
    }

    /// Returns how often replicas have read the ShardMap.
    pub(crate) fn map_reads(&self) -> usize {
        self.0.api.map_reads
    }

    /// Returns the number of events, such as "this replica leads", that `wanted` accepts among all that the
    /// replicas have reported.
    pub(crate) fn count(&self, wanted: impl Fn(&ReplicaEvent) -> bool) -> usize {
        let told = self.0.told.iter().flatten();
        told.filter(|event| wanted(event)).count()
    }

    pub(crate) fn marks(&self) -> usize {
        self.count(|event| matches!(event, ReplicaEvent::Marked(..)))
    }

    pub(crate) fn leaderships(&self) -> usize {
        self.count(|event| matches!(event, ReplicaEvent::Leads { .. }))
    }

    /// Returns whether the owner of each bucket in the ShardMap works on the bucket, and no other replica does.
    pub(crate) fn is_healthy(&self) -> bool {
        let Some(Record::Map(map)) = self.stored(&Object::Map) else {
            return false;
        };
        (0..BUCKETS).map(Bucket).all(|bucket| {
            let Some(grant) = map.grants.get(&bucket) else {
                return false;
            };
            let pods = self.0.pods.iter().filter(|one| one.answers());
            let processes = pods.filter_map(|one| one.process.as_ref());
            let mut owners = processes.filter(|one| one.owned.contains_key(&bucket));
            let owner = owners.next().filter(|_| owners.next().is_none());
            owner.is_some_and(|owner| {
                owner.gate
                    && owner.holder.as_ref() == Some(&grant.owner)
                    && owner.owned.get(&bucket) == Some(&grant.epoch)
            })
        })
    }

    pub(crate) fn assert_healthy(&self) {
        assert!(self.is_healthy(), "{:#?}", self.map());
    }

    /// Returns whether the Lease of the replica in a Pod says that the replica has left.
    pub(crate) fn is_gone(&self, pod: usize) -> bool {
        self.member(pod).life == Life::Gone
    }
}
