//! Writes the text that `zen-fabric dev` prints when it accepts events: addresses, and commands that are ready to
//! paste.

use std::{fmt, path::Path};

use super::{children::ChildInfo, sample};
use verify::sign;

/// The text that `dev` prints for a new user: addresses, and commands to paste.
#[derive(Debug)]
pub(super) struct Hints<'a> {
    pub(super) gateway: &'a str,
    pub(super) admin: &'a str,
    /// Link to the web page that shows the events.
    pub(super) page: &'a str,
    pub(super) api: &'a str,
    pub(super) kubeconfig: &'a Path,
    pub(super) data_dir: &'a Path,
    pub(super) program: &'a str,
    /// URL and secret of the sample Ingestor's endpoint; absent if the sample was deleted.
    pub(super) sample: Option<Sample<'a>>,
    /// True if the sample files of the repository ([`INFORMER_EXAMPLE`] and [`REMEDIATION_EXAMPLE`]) are in the current folder. If not,
    /// the printed text doesn't mention them.
    pub(super) has_examples: bool,
    /// True if `dev` runs an API server of its own. In a real cluster, a remediation needs rights that an admin has to
    /// grant first, so that the printed commands would fail.
    pub(super) is_api_embedded: bool,
    /// The cores that run as child processes.
    pub(super) cores: &'a [ChildInfo],
}

/// Path in the repository of a sample Ingestor that follows objects of the cluster.
pub(super) const INFORMER_EXAMPLE: &str = "examples/cluster/config-changes.yaml";

/// Path in the repository of a sample remediation that a new user can approve.
pub(super) const REMEDIATION_EXAMPLE: &str = "examples/remediation/configmap.yaml";

/// URL and secret of the sample Ingestor's endpoint, for the printed commands.
#[derive(Debug)]
pub(super) struct Sample<'a> {
    url: String,
    secret: &'a str,
    /// Signature of the event [`BODY`] with the sample's secret, in the form of GitHub's signatures.
    signature: String,
}

impl<'a> Sample<'a> {
    /// Creates the URL and a signature for the sample Ingestor that `dev` installs for new users. `gateway` is
    /// scheme, host and port of the gateway.
    pub(super) fn new(gateway: &str, secret: &'a str) -> Self {
        let gateway = gateway.trim_end_matches('/');
        Self {
            url: format!("{gateway}/hooks/{}/{}", sample::NAMESPACE, sample::NAME),
            secret,
            signature: sign::github(secret.as_bytes(), BODY.as_bytes()),
        }
    }
}

/// Body of the event that the printed commands send.
pub(super) const BODY: &str = r#"{"ref":"refs/heads/main","repository":{"full_name":"octo/hello"},"sender":{"login":"mona"}}"#;

impl fmt::Display for Hints<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            gateway,
            admin,
            page,
            api,
            kubeconfig,
            data_dir,
            program,
            ..
        } = self;
        let kubeconfig = kubeconfig.display();
        let kubectl = format!("kubectl --kubeconfig {kubeconfig}");
        writeln!(out, "zen-fabric accepts events. See them in a browser:\n")?;
        writeln!(out, "  {page}\n")?;
        writeln!(out, "  gateway     {gateway}")?;
        writeln!(out, "  admin       {admin}   (/livez /readyz /metrics)")?;
        writeln!(out, "  API         {api}")?;
        writeln!(out, "  data        {}", data_dir.display())?;
        for ChildInfo { role, name, pid } in self.cores {
            writeln!(out, "  {role}        {name}   (pid {pid})")?;
        }
        writeln!(out)?;
        if let Some(Sample {
            url,
            secret,
            signature,
        }) = &self.sample
        {
            writeln!(out, "Send a signed event:\n")?;
            writeln!(
                out,
                "  {program} send --url {url} --scheme github --secret {secret} --event push --data '{BODY}'\n"
            )?;
            writeln!(out, "or with curl:\n")?;
            writeln!(
                out,
                "  curl -sS -i {url} -H 'content-type: application/json' -H 'x-github-event: push' -H \"x-github-delivery: $(date +%s%N)\" -H 'x-hub-signature-256: {signature}' -d '{BODY}'\n"
            )?;
        }
        writeln!(out, "See what became of it:\n")?;
        writeln!(out, "  {kubectl} get observations -A\n")?;
        if self.has_examples {
            writeln!(out, "Follow changes of ConfigMaps:\n")?;
            writeln!(out, "  {kubectl} apply -f {INFORMER_EXAMPLE}")?;
            writeln!(
                out,
                "  {kubectl} -n demo wait --for=condition=Ready ingestor/config-changes"
            )?;
            writeln!(
                out,
                "  {kubectl} -n demo create configmap shop --from-literal=color=blue\n"
            )?;
        }
        if self.has_examples && self.is_api_embedded {
            writeln!(out, "Approve a change of an object:\n")?;
            writeln!(out, "  {kubectl} apply -f {REMEDIATION_EXAMPLE}")?;
            writeln!(
                out,
                "  {program} approve --kubeconfig {kubeconfig} demo/paint-it-green\n"
            )?;
        }
        if let [_, .., last] = self.cores {
            writeln!(out, "Show the cores, and kill one:\n")?;
            writeln!(out, "  {program} status --data-dir {}", data_dir.display())?;
            writeln!(
                out,
                "  {program} ring --kubeconfig {kubeconfig} explain {}/{}",
                sample::NAMESPACE,
                sample::NAME
            )?;
            writeln!(out, "  kill -9 {}\n", last.pid)?;
        }
        writeln!(
            out,
            "Ctrl-C stops everything. The data is kept for the next start."
        )
    }
}
