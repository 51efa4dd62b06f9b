//! Tests a search whose first read takes longer than its turn.

use std::time::Instant;

use super::*;
use base::time::Clock;

/// Jumps by an hour after its first reading, from which a scan computes its deadline.
#[derive(Debug)]
struct JumpingClock(ManualClock);

impl Clock for JumpingClock {
    fn now(&self) -> Millis {
        self.0.now()
    }

    fn instant(&self) -> Instant {
        let instant = self.0.instant();
        if self.0.now() == START {
            self.0.advance(HOUR);
        }
        instant
    }

    fn own(&self) -> Millis {
        self.0.own()
    }
}

#[test]
fn a_slow_read_leaves_time_for_the_events_of_its_file() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    assert!(bench.keep("a-x", 5, 0));
    let (folder, files) = bench.store.snapshot(&uid("a-x")).unwrap();
    let filter = Filter::new(&Selection::default(), LOG, START.minus(HOUR)).unwrap();
    let step = Step {
        is_newest_first: false,
        cursor: None,
        max_events: 100,
        max_bytes: usize::MAX,
    };
    let clock = JumpingClock(ManualClock::at(START));
    let (found, _) = scan(&folder, files, &filter, None, step, (&mut turn(), &clock));
    assert_eq!(found.events.len(), 5);
}
