//! Changes how the kernel treats this process: it writes no core dumps, and gives some threads a lower priority.

use std::io;

use rustix::process::{Resource, Rlimit, setrlimit};

/// Keeps the process's memory, which holds secrets, out of core dumps.
///
/// `RLIMIT_CORE` only stops dumps to a file, not those that the kernel pipes to a program. So on Linux the process is
/// also marked as not dumpable, which keeps out debuggers of the same user, too.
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

/// Lowers the priority of the calling thread and of the threads that it starts. When CPU is scarce, each of them
/// gets a tenth of what a normal thread gets.
pub fn lower_thread_priority() -> io::Result<()> {
    // On other systems `nice` would affect the whole process.
    #[cfg(target_os = "linux")]
    rustix::process::nice(10)?;
    Ok(())
}
