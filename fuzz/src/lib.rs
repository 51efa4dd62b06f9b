//! Has one module for each target. Its `run` takes any bytes, and panics only where the product has a fault.
//!
//! An input is made of [`parts`], so that the fuzzer can change one without breaking the others. Where a checksum or
//! a key would reject nearly all inputs, a part gets the right one.

pub mod cel;
pub mod forms;
pub mod framing;
pub mod history;
pub mod json;
pub mod segments;
pub mod signatures;
pub mod store;

use std::{
    alloc::System,
    path::{Path, PathBuf},
    sync::LazyLock,
};

use cap::Cap;
use tokio::runtime::{Builder, Runtime};

/// libFuzzer's `-malloc_limit_mb` sees allocations only through a sanitizer, and `-rss_limit_mb` misses memory that
/// is never touched. This aborts at either. The largest object of a store may take 128 MiB, and that twice.
#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, 512 << 20);

const SEPARATOR: &[u8] = b"\n=~=\n";

/// Splits an input at each line `=~=`.
pub fn parts(input: &[u8]) -> Vec<&[u8]> {
    let (mut parts, mut rest) = (Vec::new(), input);
    while let Some(at) = memchr::memmem::find(rest, SEPARATOR) {
        parts.push(&rest[..at]);
        rest = &rest[at + SEPARATOR.len()..];
    }
    parts.push(rest);
    parts
}

/// Reverses [`parts`].
pub fn input_of(parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let parts: Vec<_> = parts.iter().map(AsRef::as_ref).collect();
    parts.join(SEPARATOR)
}

/// Returns the first `N` parts. Those that an input lacks are empty.
fn first_parts<const N: usize>(input: &[u8]) -> [&[u8]; N] {
    let parts = parts(input);
    std::array::from_fn(|index| parts.get(index).copied().unwrap_or_default())
}

/// Returns the first line as a text, and the rest.
fn first_line(part: &[u8]) -> (String, &[u8]) {
    let mut halves = part.splitn(2, |byte| *byte == b'\n');
    let line = String::from_utf8_lossy(halves.next().unwrap_or_default());
    (line.into_owned(), halves.next().unwrap_or_default())
}

/// Returns a path of the repository.
pub fn in_tree(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Returns the paths in a folder, sorted. One that is missing has none.
pub fn paths_in(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().into_iter().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Runs `work` in paused time, so that no wait takes any.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        let mut builder = Builder::new_current_thread();
        builder.enable_time().start_paused(true).build().unwrap()
    });
    RUNTIME.block_on(work)
}
