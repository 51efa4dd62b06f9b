//! Measures searches in a long history, as whole commands: from the gateway's volume, and from the bucket alone.

mod files;

use std::{fs, process::Command, time::Duration};

use base::{
    IngestorUid,
    time::{Clock as _, SystemClock},
};
use cluster::store::{Link, Store};
use harness::{
    clock::{Moment, millis},
    endpoints::LOAD,
    error::{Attempt as _, Error, Result},
    objects::{INGESTORS, eventually, text},
    process::{flag, memory_of},
    report::{Bar, Measured, Results},
};
use http::Method;
use serde_json::json;

use self::files::{DESTINATION, FAILED, History, INGESTOR, RARE, RARE_TYPE, senders_id};
use super::forwarder;
use crate::rig::{Api, Bench, Rig, TIMEOUT, float};

const PREFIX: &str = "search";
const JOURNAL: &str = "dev";
const ROUND_TRIP: Duration = Duration::from_millis(30);

/// Number of times that a search is timed. The slowest counts.
const REPEATS: usize = 2;

/// Time without a new summary after which all count as built.
const QUIET_FOR: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Column {
    Small,
    Large,
    Cold,
}

struct Search {
    what: &'static str,
    args: String,
    events: u64,
    /// For each [`Column`].
    goal_seconds: [f64; 3],
}

/// The cost of one search, or the highest of several.
#[derive(Default)]
struct Cost {
    ms: f64,
    memory_bytes: u64,
    read_bytes: u64,
}

struct Site<'a> {
    bench: &'a Bench,
    rig: Rig,
    history: History,
    link: Link,
    store: Store,
}

fn searches(history: &History) -> [Search; 6] {
    let search = |what, args, events, goal_seconds| Search {
        what,
        args,
        events,
        goal_seconds,
    };
    let list = |filter: &str| format!("get events {filter}");
    let describe = |id| format!("describe event {id}");
    let quick = [0.3, 0.5, 1.0];
    [
        search(
            "a sender's id",
            describe(senders_id(history.events / 3)),
            1,
            quick,
        ),
        search(
            "a `webhook-id`",
            describe(history.webhook_id(history.events / 2)),
            1,
            quick,
        ),
        search("an absent type", list("--type=absent"), 0, quick),
        search(
            "10 failed among 1,000 retried",
            list("--failed"),
            FAILED,
            quick,
        ),
        search(
            "a type with 100 scattered events",
            list(&format!("--type={RARE_TYPE}")),
            RARE,
            [0.5, 1.0, 2.0],
        ),
        search(
            "absent text",
            list("--contains=nobody@example.com"),
            0,
            [3.0, 30.0, 40.0],
        ),
    ]
}

pub(in crate::rows) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let mut small = Site::start(bench, bench.search_events / 10).await?;
    small.measure(Column::Small, results).await?;
    drop(small);
    let mut large = Site::start(bench, bench.search_events).await?;
    large.measure(Column::Large, results).await?;
    large.link.set_round_trip(ROUND_TRIP);
    large.measure(Column::Cold, results).await
}

impl<'a> Site<'a> {
    async fn start(bench: &'a Bench, events: u64) -> Result<Self> {
        fs::create_dir_all(&bench.scratch).attempt("make the scratch folder")?;
        let store = Store::start(&bench.scratch)
            .await
            .attempt("start the store")?;
        let link = store.link().await.attempt("reach the store")?;
        let flags = format!(
            "--history-bytes=64GiB --store-journal={JOURNAL} {}",
            store.flags(&link, PREFIX).join(" ")
        );
        let rig = bench.start_with(Api::Real, 1, &flags).await?;
        let mut ingestor = forwarder(INGESTOR, &[DESTINATION]);
        ingestor["spec"]["output"]["keepFor"] = json!("168h");
        let ingestor = rig.load.create(INGESTORS, &ingestor).await?;
        let history = History {
            uid: IngestorUid(text(&ingestor, "/metadata/uid").into()),
            events,
            begins_at: SystemClock.now(),
        };
        let mut site = Self {
            bench,
            rig,
            history,
            link,
            store,
        };
        site.fill().await?;
        Ok(site)
    }

    /// Writes the history while the gateway is stopped, and waits for its summaries.
    async fn fill(&mut self) -> Result<()> {
        let uid = self.history.uid.to_string();
        eventually(
            "the stored history knows the Ingestor",
            TIMEOUT,
            async || Ok(self.cached_files(&uid) > 0),
        )
        .await?;
        self.rig.node.drain(TIMEOUT).await?;
        let system = self
            .rig
            .load
            .send(Method::GET, "/api/v1/namespaces/kube-system", None)
            .await;
        let system = system.into_result("read the cluster's id")?;
        let bucket = self.store.bucket(PREFIX).attempt("open the bucket")?;
        let cache = tempfile::tempdir_in(&self.bench.scratch).attempt("make a cache")?;
        let history = self.history.clone();
        let writing = bucket.change_journal(
            JOURNAL,
            text(&system, "/metadata/uid"),
            cache.path(),
            move |it| history.write(&*it.history_disk),
        );
        writing.await.attempt("write the history")?;
        drop(cache);

        self.rig.start_again().await?;
        self.until_served().await?;
        let mut summaries = None;
        while summaries.replace(self.cached_files("summary")) != summaries {
            tokio::time::sleep(QUIET_FOR).await;
        }
        Ok(())
    }

    fn cached_files(&self, prefix: &str) -> usize {
        let files = fs::read_dir(self.rig.data.join(format!("store/{JOURNAL}/history")));
        let files = files.into_iter().flatten().flatten();
        files
            .filter(|it| it.file_name().to_string_lossy().starts_with(prefix))
            .count()
    }

    async fn until_served(&self) -> Result<()> {
        let lists_newest = async || {
            Ok(self
                .count_events("get events --limit=1")
                .await
                .is_ok_and(|it| it == 1))
        };
        let served = eventually(
            "the history is served",
            Duration::from_mins(1),
            lists_newest,
        )
        .await;
        // The command's own error says more.
        self.count_events("get events --limit=1").await.and(served)
    }

    async fn count_events(&self, args: &str) -> Result<u64> {
        let mut command = Command::new(&self.bench.binary);
        command
            .args(args.split(' '))
            .args(["--output=json", "--namespace", LOAD])
            .arg(flag("data-dir", &self.rig.data))
            .arg(flag("kubeconfig", &self.rig.node.kubeconfig()));
        // The link to the store runs on this runtime.
        let output = base::blocking::run(move || command.output())
            .await
            .attempt(args)?
            .attempt(args)?;
        if !output.status.success() {
            return Err(Error::new(format!(
                "{args}: {}",
                String::from_utf8_lossy(&output.stderr)
            )));
        }
        Ok(String::from_utf8_lossy(&output.stdout).lines().count() as u64)
    }

    async fn measure(&mut self, column: Column, results: &mut Results) -> Result<()> {
        for search in searches(&self.history) {
            let mut highest = Cost::default();
            let mut fastest_ms = f64::MAX;
            for _ in 0..REPEATS {
                let cost = self.run(&search, column).await?;
                fastest_ms = fastest_ms.min(cost.ms);
                highest.ms = highest.ms.max(cost.ms);
                highest.memory_bytes = highest.memory_bytes.max(cost.memory_bytes);
                highest.read_bytes = highest.read_bytes.max(cost.read_bytes);
            }
            let (place, read) = if column == Column::Cold {
                (", from the bucket", "downloaded")
            } else {
                ("", "read")
            };
            let what = format!("{} in {} events{place}", search.what, self.history.events);
            let goal = Bar::max(1_000.0 * search.goal_seconds[column as usize]);
            results.add([
                Measured::from_value("search", &what, "ms", highest.ms, &goal)
                    .with("the faster run", format!("{fastest_ms:.0} ms"))
                    .with(read, format!("{:.0} MB", float(highest.read_bytes) / 1e6))
                    .with("more memory", format!("{} MiB", highest.memory_bytes >> 20)),
            ])?;
        }
        Ok(())
    }

    async fn run(&mut self, search: &Search, column: Column) -> Result<Cost> {
        if column == Column::Cold {
            // A start empties the history's cache.
            self.rig.restart().await?;
            self.until_served().await?;
        }
        let pid = self.rig.node.pid().unwrap_or_default();
        let read_bytes = || {
            if column == Column::Cold {
                Ok(self.link.bytes())
            } else {
                self.rig.io_counter("rchar")
            }
        };
        let memory_before = self.rig.reset_peak_memory()?;
        let read_before = read_bytes()?;
        let start = Moment::now();
        let found = self.count_events(&search.args).await?;
        if found != search.events {
            return Err(Error::new(format!(
                "{}: found {found} events of {}",
                search.args, search.events
            )));
        }
        Ok(Cost {
            ms: millis(start.elapsed()),
            memory_bytes: memory_of(pid).peak.saturating_sub(memory_before),
            read_bytes: read_bytes()? - read_before,
        })
    }
}
