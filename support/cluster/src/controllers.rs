//! Creates the controller manager and the scheduler of Kubernetes, which turn a test's API server into a cluster.

use std::{ffi::OsString, path::PathBuf};

use super::{Error, Process, RealCluster, Tool, User, credentials, find_tool, path_flag};

impl RealCluster {
    /// Creates the controller manager and the scheduler, which aren't started yet. The cluster must have been
    /// started with [`Options::controllers`](super::Options::controllers).
    pub fn controllers(&self) -> Result<[Process; 2], Error> {
        let kubeconfig = path_flag("--kubeconfig=", &self.kubeconfig(&User::admin()));
        let with_common_flags = |more: Vec<OsString>| {
            // One of each, and nobody asks them anything.
            let fixed = ["--leader-elect=false", "--secure-port=0"].map(OsString::from);
            let login = [kubeconfig.clone()].into_iter();
            login.chain(fixed).chain(more).collect()
        };
        let manager = with_common_flags(vec![
            path_flag(
                "--service-account-private-key-file=",
                &self.dir.join(credentials::SERVICE_ACCOUNT_KEY),
            ),
            path_flag("--root-ca-file=", &self.certificate().0),
            // It makes this folder where there is none, by default below /usr.
            path_flag("--flex-volume-plugin-dir=", &self.dir.join("plugins")),
        ]);
        Ok([
            self.program(Tool::KubeControllerManager, manager)?,
            self.program(Tool::KubeScheduler, with_common_flags(Vec::new()))?,
        ])
    }

    /// Returns the paths of two files: the API server's certificate, by which clients can also verify it, and its
    /// private key.
    pub fn certificate(&self) -> (PathBuf, PathBuf) {
        let certs = self.dir.join("certs");
        (certs.join("apiserver.crt"), certs.join("apiserver.key"))
    }

    fn program(&self, tool: Tool, args: Vec<OsString>) -> Result<Process, Error> {
        let log = self.dir.join(format!("{}.log", tool.file_name()));
        Ok(self.process(find_tool(tool)?, args, log))
    }
}
