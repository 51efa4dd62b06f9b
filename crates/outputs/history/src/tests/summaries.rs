//! Checks through seeded histories that a search with summaries equals one without, and that erasures leave no hash.

mod checks;
mod world;

use base::{mistakes::Mistakes, testing::simulation::with_mistakes};

use self::world::World;
use super::*;
use crate::{mistakes::Mistake, summary::Shape};

const HOOK: &str = "shop-hook";
const STEPS: usize = 70;

/// `Err` names the rule that is broken.
type Verdict = Result<(), String>;

fn play(seed: u64) -> Verdict {
    let mut world = World::new(seed);
    (0..STEPS).try_for_each(|step| {
        world
            .step()
            .map_err(|rule| format!("seed {seed}, step {step}: {rule}"))
    })
}

#[test]
fn a_search_with_summaries_equals_one_without() {
    (0..40).try_for_each(play).unwrap();
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn the_seeds_find_each_mistake() {
    use Mistake::*;
    const MISTAKES: Mistakes = &[
        &BuildOutlivesErasure,
        &CompanionIsUnsynced,
        &DamagedFileIsCovered,
        &NeighboursAreIgnored,
        &OnlyWholeIdsAreHashed,
        &RemovalKeepsSummary,
        &RewriteKeepsSummary,
        &TailsAreIgnored,
    ];
    let is_missed = |planted: &Mistakes| {
        let Some(seed) = with_mistakes(planted, || (0..200).find(|seed| play(*seed).is_err()))
        else {
            return true;
        };
        eprintln!("{planted:?}: seed {seed}");
        play(seed).unwrap();
        false
    };
    let missed: Vec<_> = MISTAKES.chunks(1).filter(is_missed).collect();
    assert!(missed.is_empty(), "{missed:?}");
}

impl Bench {
    fn summarize(&mut self) {
        while let Some(job) = self.store.next_summary(self.now) {
            self.store
                .add_summary(&job.name, &job.run().unwrap().to_file())
                .unwrap();
        }
    }

    fn summaries(&self) -> Vec<String> {
        let names = self.disk.list().unwrap().into_iter();
        names.filter(|it| it.starts_with("summary")).collect()
    }

    /// Returns seven files of ten events, of which the first six have three summaries.
    fn with_summaries() -> Self {
        let mut bench = Self::new(64 * MIB, &[HOOK]);
        bench.store.shape.covered_bytes = 20_000;
        for _ in 0..7 {
            bench.keep(HOOK, 10, 1_000);
            bench.wait(HOUR + HOUR / 60);
        }
        bench.summarize();
        assert_eq!(bench.summaries().len(), 3);
        bench
    }

    fn find_id(&self, id: &str) -> (Vec<u64>, Vec<String>) {
        self.find(
            HOOK,
            &Selection {
                any_id: vec![id.to_owned()],
                ..Selection::default()
            },
            false,
        )
    }
}

#[test]
fn an_absent_id_costs_a_read_of_each_summary_and_of_the_last_file_also_after_a_restart() {
    let mut bench = Bench::with_summaries();
    bench.restart(LOG, 64 * MIB);
    bench.disk.set_faults(Faults {
        reads: Some(4),
        ..Faults::default()
    });
    assert_eq!(bench.find_id("absent"), whole(0..0));
}

#[test]
fn a_summary_does_not_hide_an_entry_that_cannot_be_decoded() {
    let mut bench = Bench::new(64 * MIB, &[HOOK]);
    bench.store.shape.covered_bytes = 1;
    let mut batch = bench.accept(HOOK, 3, 0);
    batch.events[1].1.set_payload(vec![0xFE; 200].into());
    assert!(bench.write(HOOK, &batch));
    bench.wait(HOUR + HOUR / 60);
    bench.keep(HOOK, 1, 0);
    bench.summarize();
    assert_eq!(bench.summaries().len(), 1);
    let (_, damage) = bench.find_id("absent");
    assert!(damage[0].contains("can't be decoded"), "{damage:?}");
}

#[test]
fn a_damaged_summary_hides_nothing_and_is_built_again() {
    let mut bench = Bench::with_summaries();
    let name = bench.summaries().remove(1);
    let content = bench.disk.contents(&name);
    assert!(bench.disk.damage(&name, 20));
    assert_eq!(bench.find_id("one"), whole(0..70));
    bench.summarize();
    assert_eq!(bench.disk.contents(&name), content);
}

#[test]
fn summaries_take_room_and_go_with_their_files_or_their_version() {
    let mut bench = Bench::with_summaries();
    let on_disk: usize = bench.disk.files().iter().map(|(_, len)| len).sum();
    assert_eq!(bench.store.bytes(), on_disk as u64);
    let name = bench.summaries().remove(0);
    bench
        .disk
        .rename(&name, &name.replace("summary1", "summary2"))
        .unwrap();
    bench.restart(LOG, 64 * MIB);
    assert_eq!(bench.summaries().len(), 2);
    bench.wait(9 * HOUR);
    assert_eq!((bench.summaries(), bench.store.bytes()), (vec![], 0));
}
