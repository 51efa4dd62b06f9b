//! Greets the user of `zen-fabric dev`: with one screen of addresses and commands to paste, and with sample events.

use std::{fmt, path::Path};

use tracing::warn;

use super::{
    api::ApiServer,
    children::ChildInfo,
    sample::{INGESTOR_NAME, NAMESPACE, SERVICE},
};
use command::output::shell_word;
use ops::trial;

/// Folder of the sample scan, in a clone of the repository.
pub(super) const SAMPLE_SCAN: &str = "examples/scan";

/// The text that `dev` prints for a new user: addresses, and commands to paste.
pub(super) struct Hints<'a> {
    pub(super) gateway: &'a str,
    /// URL at which senders reach the gateway.
    pub(super) public_url: &'a str,
    pub(super) admin: &'a str,
    /// Link to the web page that shows the events.
    pub(super) page: &'a str,
    pub(super) api: &'a ApiServer,
    pub(super) data_dir: &'a Path,
    pub(super) program: &'a str,
    /// Secret of the sample Ingestor; `None` if the sample was deleted.
    pub(super) secret: Option<&'a str>,
    /// URL of the receiver that prints forwarded requests.
    pub(super) service_url: &'a str,
    pub(super) cores: &'a [ChildInfo],
    pub(super) offers_scan: bool,
    /// True if the data directory has a `.gitignore`.
    pub(super) has_ignore_file: bool,
}

fn push_body(repository: &str) -> String {
    format!(r#"{{"ref":"refs/heads/main","repository":{{"full_name":"octo/{repository}"}}}}"#)
}

fn sample_url(gateway: &str) -> String {
    let gateway = gateway.trim_end_matches('/');
    format!("{gateway}/hooks/{NAMESPACE}/{INGESTOR_NAME}")
}

/// Sends three pushes to the sample Ingestor. Their ids are fixed, so a restart soon afterwards adds none.
pub(super) async fn send_sample_events(gateway: &str, secret: &str) {
    let url = sample_url(gateway);
    for repository in ["site", "api", "docs"] {
        let id = format!("sample-{repository}");
        match operate::send::push(&url, secret, &id, push_body(repository)).await {
            Ok(200..300) => {}
            Ok(status) => return warn!(status, "the sample Ingestor has refused a sample event"),
            Err(failure) => {
                return warn!(cause = failure.in_one_line(), "cannot send a sample event");
            }
        }
    }
}

impl Hints<'_> {
    /// Returns the command that reaches the API server of `dev`, whichever context is current by then.
    fn kubectl(&self) -> String {
        let files = shell_word(&self.api.selection.names());
        let kubectl = match self.api.only_file() {
            Some(_) => format!("kubectl --kubeconfig {files}"),
            None => format!("env KUBECONFIG={files} kubectl"),
        };
        match self.api.trial_context() {
            Some(context) => format!("{kubectl} --context {}", shell_word(context)),
            None => kubectl,
        }
    }

    fn write_scan(&self, out: &mut fmt::Formatter<'_>, secret: &str, kubectl: &str) -> fmt::Result {
        let (program, gateway) = (self.program, self.public_url.trim_end_matches('/'));
        let objects = "ingestor/scan remediationrule/keep-settings-internal";
        writeln!(
            out,
            "Send a sample scan, and see its findings and a proposed fix in the web UI:"
        )?;
        writeln!(
            out,
            "  {kubectl} apply -f {SAMPLE_SCAN}/objects.yaml && {kubectl} -n {NAMESPACE} wait --for=condition=Ready --timeout=2m {objects}"
        )?;
        writeln!(
            out,
            "  {program} send --url {gateway}/hooks/{NAMESPACE}/scan --scheme github --secret {secret} --event scan --data @{SAMPLE_SCAN}/findings.json"
        )
    }

    fn write_sample(
        &self,
        out: &mut fmt::Formatter<'_>,
        secret: &str,
        kubectl: &str,
    ) -> fmt::Result {
        let (program, data_dir) = (self.program, self.data_dir.display());
        let (url, body) = (sample_url(self.public_url), push_body("hello"));
        writeln!(out, "Send a signed event, and see its Observation:")?;
        writeln!(
            out,
            "  {program} send --url {url} --scheme github --secret {secret} --event push --data '{body}'"
        )?;
        writeln!(out, "  {kubectl} get observations -A")?;
        writeln!(out, "Get the next events in your own code, on port 3000:")?;
        writeln!(
            out,
            "  {program} listen {NAMESPACE}/{INGESTOR_NAME} --to http://localhost:3000/ --data-dir {data_dir}"
        )?;
        let (kubectl, service_url) = (format!("{kubectl} -n {NAMESPACE}"), self.service_url);
        writeln!(
            out,
            "Forward them, with retries, to a service that prints them here:"
        )?;
        writeln!(
            out,
            r#"  echo '{{"apiVersion":"zen.watcher.io/v1","kind":"Destination","metadata":{{"name":"{SERVICE}"}},"spec":{{"http":{{"url":"{service_url}"}}}}}}' | {kubectl} apply -f -"#
        )?;
        writeln!(
            out,
            r#"  {kubectl} patch ingestor {INGESTOR_NAME} --type merge -p '{{"spec":{{"output":{{"destinations":[{{"name":"{SERVICE}"}}]}}}}}}'"#
        )
    }
}

impl fmt::Display for Hints<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (program, data_dir) = (self.program, self.data_dir.display());
        writeln!(out, "zen-fabric accepts events. See them in the web UI:\n")?;
        writeln!(out, "  {}\n", self.page)?;
        writeln!(out, "  gateway  {}", self.gateway)?;
        writeln!(out, "  admin    {}   (/livez /readyz /metrics)", self.admin)?;
        writeln!(out, "  API      {}\n", self.api.shown_url())?;
        if let Some(context) = self.api.trial_context() {
            writeln!(out, "This trial stays in the context {context}.")?;
            writeln!(out, "Note: {}.\n", trial::NO_REMEDIATIONS)?;
        }
        if let Some(secret) = self.secret {
            let kubectl = self.kubectl();
            self.write_sample(out, secret, &kubectl)?;
            if self.offers_scan {
                self.write_scan(out, secret, &kubectl)?;
            }
        }
        if let [_, .., last] = self.cores {
            writeln!(out, "Show the cores, and kill one:")?;
            writeln!(out, "  {program} status --data-dir {data_dir}")?;
            writeln!(out, "  kill -9 {}", last.pid)?;
        }
        writeln!(
            out,
            "\nCtrl-C stops everything. The data is kept in {data_dir}."
        )?;
        if !self.has_ignore_file {
            writeln!(out, "It includes secrets, so keep it out of Git.")?;
        }
        Ok(())
    }
}
