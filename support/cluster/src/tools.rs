//! Finds the programs that a test's cluster needs, such as etcd.

use std::path::PathBuf;

use super::Error;
use base::testing::provided;

/// A program that the test bed runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    Etcd,
    KubeApiserver,
    KubeControllerManager,
    KubeScheduler,
    Kubectl,
}

impl Tool {
    /// Returns the program's file name.
    pub const fn file_name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::KubeApiserver => "kube-apiserver",
            Self::KubeControllerManager => "kube-controller-manager",
            Self::KubeScheduler => "kube-scheduler",
            Self::Kubectl => "kubectl",
        }
    }
}

/// Returns the path of `tool` on this machine.
///
/// # Errors
/// The program is not on this machine. The error says what to install.
pub fn find(tool: Tool) -> Result<PathBuf, Error> {
    provided::find(tool.file_name()).map_err(Error::Missing)
}
