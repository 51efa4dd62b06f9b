//! Changes how the kernel treats this process: it writes no core dumps, and gives some threads a lower priority.

use std::io;

use rustix::process::{Resource, Rlimit, setrlimit};

/// Keeps the process's memory, which holds secrets, out of core dumps.
///
/// The limit stops cores that the kernel writes to a file. Those that it pipes to a program don't
/// mind the limit: on Linux the process is marked as not dumpable, which also keeps out debuggers
/// of its own user.
pub fn forbid_core_dumps() -> io::Result<()> {
    let zero = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    setrlimit(Resource::Core, zero)?;
    #[cfg(target_os = "linux")]
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    Ok(())
}

/// Lowers the priority of the calling thread and of the threads that it starts. If there isn't CPU for all, they
/// get a tenth of what another thread of the process gets.
pub fn step_back() -> io::Result<()> {
    // Elsewhere than on Linux this would hold for the whole process.
    #[cfg(target_os = "linux")]
    rustix::process::nice(10)?;
    Ok(())
}
