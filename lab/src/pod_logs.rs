//! Keeps the Pods' logs of a part that fails. A kubelet deletes a Pod's logs with the Pod, so each file gets a second
//! name while it exists.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use harness::{
    clock::wall_clock,
    error::{Attempt as _, Error, Result},
};

use crate::{print_progress, shell::Shell};

/// Folder of the lab with the kept logs. The lab never deletes it.
pub(crate) const KEPT: &str = "failed";

/// Folder of `work` with the second names.
const LINKS: &str = "pod-logs";

/// A container that has ended keeps its log for longer than this.
const INTERVAL: Duration = Duration::from_millis(500);

/// Gives each new log a second name. Returns only on an error.
pub(crate) async fn follow(lab: &Shell) -> Error {
    loop {
        if let Err(error) = link_all(&lab.path("logs"), &lab.path(LINKS)) {
            return error;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Copies the logs of all Pods that the lab has had, and prints where they are.
pub(crate) fn keep(lab: &Shell, part: &str) {
    let name = format!("{}-{part}", wall_clock()).replace(['/', ':', ' '], "-");
    let folder = lab.path("..").join(KEPT).join(name);
    let links = lab.path(LINKS);
    let kept = link_all(&lab.path("logs"), &links).and_then(|()| {
        copy_all(&links, &folder).attempt(format!("copy the Pods' logs to {}", folder.display()))
    });
    print_progress(&match kept {
        Ok(folder) => format!("the Pods' logs of {part} are in {}", folder.display()),
        Err(error) => error.chain(),
    });
}

/// Lists a folder. One that a kubelet has just removed is empty, and so is a file.
fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

fn name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Links each `NODE/pods/POD/CONTAINER/RESTARTS.log` as `POD.CONTAINER.RESTARTS.INODE.log`. After a rotation, the same
/// path has another inode.
fn link_all(logs: &Path, links: &Path) -> Result<()> {
    fs::create_dir_all(links).attempt(format!("make {}", links.display()))?;
    for pod in entries(logs).flat_map(|node| entries(&node.join("pods"))) {
        for container in entries(&pod) {
            for file in entries(&container) {
                let file_name = name(&file);
                let Some(restarts) = file_name.strip_suffix(".log") else {
                    continue;
                };
                let stem = format!("{}.{}.{restarts}", name(&pod), name(&container));
                link(&file, links, &stem).attempt(format!("keep {}", file.display()))?;
            }
        }
    }
    Ok(())
}

fn link(file: &Path, links: &Path, stem: &str) -> io::Result<()> {
    let linked = fs::metadata(file)
        .and_then(|it| fs::hard_link(file, links.join(format!("{stem}.{}.log", it.ino()))));
    let harmless = [io::ErrorKind::AlreadyExists, io::ErrorKind::NotFound];
    match linked {
        Err(error) if harmless.contains(&error.kind()) => Ok(()),
        other => other,
    }
}

/// Returns the shortest path of `folder`.
fn copy_all(links: &Path, folder: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(folder)?;
    for file in entries(links) {
        fs::copy(&file, folder.join(name(&file)))?;
    }
    folder.canonicalize()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn logs_outlive_their_rotation_and_their_pod() {
        let dir = tempfile::tempdir().unwrap();
        let lab = Shell::new(dir.path());
        let log = "logs/eu-1/pods/zen-system_gateway-0_uid/gateway/0.log";
        let look = || link_all(&lab.path("logs"), &lab.path(LINKS)).unwrap();
        lab.write(log, "first").unwrap();
        look();
        fs::rename(lab.path(log), lab.path(&format!("{log}.20270101"))).unwrap();
        let mut open = fs::File::create(lab.path(log)).unwrap();
        look();
        open.write_all(b"last").unwrap();
        fs::remove_dir_all(lab.path("logs/eu-1/pods")).unwrap();

        keep(&lab, "node-loss/upgrade");
        let files = entries(&dir.path().join(KEPT)).flat_map(|part| entries(&part));
        let mut texts: Vec<_> = files.map(|it| fs::read_to_string(it).unwrap()).collect();
        texts.sort();
        assert_eq!(texts, ["first", "last"]);
    }
}
