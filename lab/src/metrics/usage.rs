//! Measures the CPU and memory of the lab's containers.

use std::{collections::BTreeMap, fs, sync::Arc, time::Duration};

use base::tasks::Tasks;
use harness::{
    clock::{Moment, wall_clock},
    error::{Error, Result},
    objects::text,
    process::{cpu_of, memory_of},
};
use parking_lot::Mutex;
use rustix::process::Pid;
use serde_json::Value;

/// The same as metrics-server's.
pub(super) const INTERVAL: Duration = Duration::from_secs(15);

/// Usage of one container in the last [`INTERVAL`].
pub(super) struct Usage {
    /// 0.5 is half of one CPU.
    pub(super) cpus: f64,
    pub(super) bytes: u64,
    /// In RFC 3339.
    pub(super) measured_at: String,
}

/// By the id of the container.
pub(super) type SharedUsage = Arc<Mutex<BTreeMap<String, Usage>>>;

/// Keeps measuring until the lab ends.
pub(super) fn measure(tasks: &Tasks) -> SharedUsage {
    let shared = SharedUsage::default();
    let (newest, stop) = (Arc::clone(&shared), tasks.token());
    tasks.spawn("usage", async move {
        while let Some(usage) = stop.run_until_cancelled(measure_interval()).await {
            *newest.lock() = usage;
        }
    });
    shared
}

async fn measure_interval() -> BTreeMap<String, Usage> {
    let cpu_seconds = |pids: &[u32]| pids.iter().copied().map(cpu_of).sum::<f64>();
    let containers = processes_by_control_group();
    let before: Vec<f64> = containers.values().map(|pids| cpu_seconds(pids)).collect();
    let start = Moment::now();
    tokio::time::sleep(INTERVAL).await;
    let usage = |pids: &[u32], before: f64| Usage {
        cpus: (cpu_seconds(pids) - before).max(0.0) / start.elapsed().as_secs_f64(),
        bytes: pids.iter().map(|pid| memory_of(*pid).current).sum(),
        measured_at: wall_clock(),
    };
    let all = containers.into_iter().zip(before);
    all.map(|((id, pids), before)| (id, usage(&pids, before)))
        .collect()
}

/// Returns the process of a Pod's first container.
pub(crate) fn first_process(pod: &Value) -> Result<Pid> {
    let container = text(pod, "/status/containerStatuses/0/containerID");
    let pids = processes_by_control_group().remove(container.trim_start_matches("containerd://"));
    let pid = pids.and_then(|pids| Pid::from_raw(i32::try_from(*pids.first()?).ok()?));
    pid.ok_or_else(|| Error::new(format!("find the process of the container {container}")))
}

/// The control group of a container is named by its id.
fn processes_by_control_group() -> BTreeMap<String, Vec<u32>> {
    let mut groups: BTreeMap<String, Vec<u32>> = BTreeMap::new();
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    for pid in entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()) {
        let text = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        let path = text.lines().find_map(|line| line.strip_prefix("0::"));
        if let Some((_, name)) = path.and_then(|path| path.rsplit_once('/')) {
            groups.entry(name.to_owned()).or_default().push(pid);
        }
    }
    groups
}
