//! `zen-fabric verify`: explains why a captured request is refused, and what to do.
//!
//! ```text
//!  capture ──▶ Captured ──┐
//!  file or cluster ──▶ Ingestor, keys ──▶ judge ──▶ steps ──▶ report
//!                                              └─ a signature that doesn't fit ─▶ causes
//! ```

mod body_changes;
mod capture;
mod causes;
mod lookup;
mod report;

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use http::{HeaderName, HeaderValue, Method, header};
use rustls::pki_types::CertificateDer;

pub(super) use self::capture::CapturedRequest;
use self::{
    causes::Diagnosis,
    lookup::{AuthKeys, ObjectSource, load_missing_keys},
    report::{CheckResult, Report},
};
use crate::{judge, objects::secret};
use api::{Ingestor, ingestor::Auth, paths};
use base::time::{Clock as _, SystemClock};
use command::{
    Environment, Exit, Failure, Streams,
    connection::{ClusterFlags, qualified_name},
    output::Format,
    request,
};
use endpoint::routes::Endpoint;
use verify::{AuthError, EndpointInfo, Request, SecretBytes, Verifier};

/// Variable that may hold the secret: other users of the machine see flags, but not variables.
const SECRET_VARIABLE: &str = "ZEN_VERIFY_SECRET";

/// The arguments of `zen-fabric verify`.
#[derive(clap::Args, Debug)]
#[command(
    next_help_heading = "Request",
    after_help = "Exit code: 0 if the request is accepted, 1 if it is refused, 2 if it can't be judged."
)]
pub struct Args {
    /// The captured request: what `curl -v` printed, an HTTP message, or JSON as GitHub's API and request
    /// bins provide it; `-` is standard input
    #[arg(value_name = "FILE", required_unless_present = "headers")]
    capture: Option<PathBuf>,
    /// A header of the request that replaces the captured header of that name; may be given several times
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = request::parse_header)]
    headers: Vec<(HeaderName, HeaderValue)>,
    /// The body of the request: a file's name, `-` for standard input, or the text itself; `@NAME` is always a file
    #[arg(long, value_name = "FILE|-|TEXT", allow_hyphen_values = true)]
    data: Option<String>,
    /// The method of the request [default: the capture's, or POST]
    #[arg(long)]
    method: Option<Method>,
    /// URL to which the request was sent, or its path [default: the capture's]
    #[arg(long)]
    url: Option<String>,
    /// Time at which the request was sent, as RFC 3339 or Unix time [default: what the capture says, or now]
    #[arg(long, value_name = "TIME", value_parser = parse_time_flag)]
    at: Option<i64>,
    /// PEM file with the certificates that the client presented (mtls)
    #[arg(long, value_name = "FILE")]
    client_cert: Option<PathBuf>,

    /// The Ingestor that should accept the request [default: the one that has the path of the request]
    #[arg(long, value_name = "[NAMESPACE/]NAME", help_heading = "Endpoint")]
    ingestor: Option<String>,
    /// Namespace of the Ingestor that --ingestor names [default: that of the context, or `default` in a file]
    #[arg(
        short,
        long,
        value_name = "NAMESPACE",
        requires = "ingestor",
        help_heading = "Endpoint"
    )]
    namespace: Option<String>,
    /// YAML or JSON file with the Ingestor, and optionally its Secrets [default: read from the cluster]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["kubeconfig", "context"], help_heading = "Endpoint")]
    manifest: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Endpoint")]
    cluster: ClusterFlags,
    /// File with the secret or the keys; may be given several times [env: `ZEN_VERIFY_SECRET`, with the
    /// secret itself] [default: what the Ingestor references]
    #[arg(long, value_name = "FILE", help_heading = "Endpoint")]
    secret_file: Vec<PathBuf>,
    /// Part of the URL before the path, as senders see it, if the scheme signs it [default: as the Ingestor's
    /// status says]
    #[arg(long, value_name = "URL", help_heading = "Endpoint")]
    public_url: Option<String>,

    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text, help_heading = "Output")]
    output: Format,
}

fn parse_time_flag(text: &str) -> Result<i64, String> {
    let hint = || "write a time such as 2026-01-31T12:00:00Z, or a Unix time".to_owned();
    capture::parse_time(text).ok_or_else(hint)
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let captured = read_capture(args, streams)?;
    let report = judge_capture(args, captured, environment).await?;
    match args.output {
        Format::Text => write!(streams.out, "{report}")?,
        Format::Json => streams.print_json(&report)?,
    }
    Ok(Exit::from_success(report.accepted))
}

/// Returns the captured request, with the changes that the flags make to it.
fn read_capture(args: &Args, streams: &mut Streams<'_>) -> Result<CapturedRequest, Failure> {
    let mut captured = match &args.capture {
        None => CapturedRequest::default(),
        Some(path) => {
            let text = if path.as_os_str() == "-" {
                request::read_standard_input(streams)?
            } else {
                read_file(path)?
            };
            CapturedRequest::read(&text).map_err(Failure::usage)?
        }
    };
    for (name, _) in &args.headers {
        captured.headers.remove(name);
    }
    for (name, value) in &args.headers {
        captured.headers.append(name.clone(), value.clone());
    }
    if let Some(data) = &args.data {
        let body =
            request::read_body(data, streams).map_err(|error| error.with_exit(Exit::Usage))?;
        captured.body = Some(body.to_vec());
        captured.is_rewritten = false;
    }
    captured.method = args.method.clone().or(captured.method);
    captured.url = args.url.clone().or(captured.url);
    captured.sent_at = args.at.or(captured.sent_at);
    let content_length = captured.headers.get(header::CONTENT_LENGTH);
    if captured.body.is_none() && content_length.is_some_and(|content_length| content_length != "0")
    {
        return Err(Failure::usage(
            "the capture has no body, as `curl -v` doesn't print it: give it with --data",
        ));
    }
    trim_added_line_end(&mut captured);
    Ok(captured)
}

/// Removes a line end that a tool has added to the captured body, if the body is longer than `Content-Length` says.
fn trim_added_line_end(captured: &mut CapturedRequest) {
    let length = captured.headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.trim().parse::<usize>().ok());
    let (Some(length), Some(body)) = (length, &mut captured.body) else {
        return;
    };
    let actual = body.len();
    if captured.is_rewritten || actual == length {
        return;
    }
    let added = body.get(length..).unwrap_or_default();
    captured.notes.push(if !added.is_empty() && added.trim_ascii().is_empty() {
        body.truncate(length);
        format!("the capture has a line end behind the {length} bytes of the body, which isn't part of it")
    } else {
        format!("the capture has {actual} bytes of a body, and Content-Length says {length}")
    });
}

/// Returns the secrets that the user has given by flags or by the environment variable.
fn given_secrets(args: &Args, environment: &Environment) -> Result<Vec<SecretBytes>, Failure> {
    if args.secret_file.is_empty() {
        let variable = command::variable(environment, SECRET_VARIABLE);
        return Ok(variable.map(secret).into_iter().collect());
    }
    let files = args.secret_file.iter();
    files.map(|path| read_file(path).map(secret)).collect()
}

fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    request::read_file(path).map_err(|failure| failure.with_exit(Exit::Usage))
}

/// Looks up the Ingestor and its keys, runs a gateway's checks on the captured request, and reports each result.
async fn judge_capture(
    args: &Args,
    mut captured: CapturedRequest,
    environment: &Environment,
) -> Result<Report, Failure> {
    let objects = if let Some(path) = &args.manifest {
        ObjectSource::read(path)?
    } else {
        let (client, _) = args.cluster.connect(environment).map_err(Failure::usage)?;
        ObjectSource::Cluster(client)
    };
    let target = captured.target().to_owned();
    let path = endpoint_of(&target);
    let now = SystemClock.now().0.div_euclid(1_000);
    let now = captured.sent_at.unwrap_or(now);
    let ingestor_name = args.ingestor.as_deref();
    let qualified = ingestor_name.map(|name| qualified_name(name, args.namespace.as_deref()));
    let qualified = qualified.transpose()?.flatten();
    let ingestor_name = qualified.as_deref().or(ingestor_name);
    let Some(ingestor) = objects.find_ingestor(ingestor_name, path).await? else {
        let why = format!("no Ingestor has the path {target}: the gateway answers 404");
        return Ok(Report::new("none", now).with(CheckResult::route(Err(why))));
    };
    let mut report = Report::new(&title(&ingestor), now);
    report.notes.append(&mut captured.notes);
    let mut report = report.with(CheckResult::route(check_route(&ingestor, path)));
    let endpoint = match Endpoint::of(&ingestor) {
        Ok(endpoint) => endpoint,
        Err(refused) => return Ok(report.with(CheckResult::unusable(refused.to_string()))),
    };
    let user_keys = given_secrets(args, environment)?;
    let mut keys = Vec::new();
    for auth in &endpoint.auth {
        keys.push(if user_keys.is_empty() {
            objects.auth_keys(&ingestor, auth).await?
        } else {
            AuthKeys::List(user_keys.clone())
        });
    }
    let public_url = public_url(args, &ingestor, &captured);
    let replay_window_seconds = endpoint.replay.window.as_secs();
    let info = EndpointInfo {
        namespace: &endpoint.namespace,
        public_url: &public_url,
        any_host: has_ip_host(&public_url),
        remembered: Some(replay_window_seconds),
    };
    let entries: Vec<_> = endpoint.auth.iter().zip(&keys).collect();
    let (mut verifiers, mut unusable) = (Vec::new(), Vec::new());
    for (auth, keys) in &entries {
        match build_verifier(info, auth, keys) {
            Ok(verifier) => verifiers.push(verifier),
            Err(why) => unusable.push(why),
        }
    }
    if verifiers.is_empty() {
        return Ok(report.with(CheckResult::unusable(unusable.join("; "))));
    }
    let unusable = unusable.iter();
    let notes = unusable.map(|why| format!("an entry of `auth` accepts nobody: {why}"));
    report.notes.extend(notes);
    let certificates = read_client_certificates(args)?;
    let request = Request {
        headers: &captured.headers,
        body: captured.body.as_deref().unwrap_or_default(),
        now,
        method: captured.method.as_ref().unwrap_or(&Method::POST),
        target: &target,
        certificates: &certificates,
    };
    load_missing_keys(&verifiers, &request, &user_keys).await?;
    let diagnosis = Diagnosis {
        entries: &entries,
        info,
        base_url: captured.base_url(),
        verifiers: &verifiers,
    };
    Ok(add_checks(
        report, &endpoint, &diagnosis, &captured, request,
    ))
}

/// Adds the results of a gateway's checks to the report, with advice if the signature is wrong. If the capturing tool
/// has reformatted the body, the checks use the reconstructed body that the sender signed.
fn add_checks(
    mut report: Report,
    endpoint: &Endpoint,
    diagnosis: &Diagnosis<'_>,
    captured: &CapturedRequest,
    request: Request<'_>,
) -> Report {
    let original = captured
        .is_rewritten
        .then(|| diagnosis.signed_body(&request));
    let original = original.flatten();
    if let Some((change, _)) = &original {
        let note = format!("the capture has a rewritten body; {change}, it matches");
        report.notes.push(note);
    }
    let body = original.as_ref();
    let body = body.map_or(request.body, |(_, body)| body.as_slice());
    let request = Request { body, ..request };
    for step in judge::judge(endpoint, diagnosis.verifiers, &request) {
        let mut check = CheckResult::for_step(step);
        if check.check == "signature" && !check.ok {
            check.add_advice(diagnosis.find_cause(&request), captured.sent_at.is_some());
        }
        report = report.with(check);
    }
    if !endpoint.networks.is_empty() {
        let note = "allowedCIDRs wasn't checked, because a capture has no client address";
        report.notes.push(note.to_owned());
    }
    report
}

/// Reads a captured request in any of the supported forms, which must have its body.
pub(super) fn parse_capture(text: &[u8]) -> Result<CapturedRequest, String> {
    let mut captured = CapturedRequest::read(text).map_err(|error| error.to_string())?;
    let length = captured.headers.get(header::CONTENT_LENGTH);
    if captured.body.is_none() && length.is_none_or(|length| length != "0") {
        return Err(NO_BODY.to_owned());
    }
    trim_added_line_end(&mut captured);
    Ok(captured)
}

const NO_BODY: &str = "the capture has no body: add it after the headers and an empty line, or write `Content-Length: 0`";

fn title(ingestor: &Ingestor) -> String {
    let (namespace, name) = (&ingestor.metadata.namespace, &ingestor.metadata.name);
    let text = |name: &Option<String>| name.clone().unwrap_or_default();
    format!("{}/{}", text(namespace), text(name))
}

/// Returns the headers of a captured request, also of one without a body; `None` if the text is no capture.
pub(super) fn capture_headers(text: &[u8]) -> Option<http::HeaderMap> {
    Some(CapturedRequest::read(text).ok()?.headers)
}

/// Returns the namespace and the path of an Ingestor's endpoint from the target of a request.
pub(super) fn endpoint_of(target: &str) -> Option<(&str, &str)> {
    let path = target.split('?').next()?;
    path.strip_prefix("/hooks/")?.split_once('/')
}

/// Checks that the request was sent to the Ingestor's endpoint. Returns that URL, or else why a gateway answers 404.
/// `requested` is the namespace and name in the request's URL. `None`: it was captured elsewhere, as by a request bin.
fn check_route(ingestor: &Ingestor, requested: Option<(&str, &str)>) -> Result<String, String> {
    let endpoint_path = paths::path_of(ingestor);
    let (namespace, name) =
        endpoint_path.ok_or("the Ingestor has no webhook: the gateway answers 404")?;
    let url = format!("/hooks/{namespace}/{name}");
    if !ingestor.spec.enabled {
        return Err("spec.enabled is false: the gateway answers 404".to_owned());
    }
    match requested {
        Some(requested) if endpoint_path != Some(requested) => {
            let (namespace, name) = requested;
            Err(format!(
                "it was sent to /hooks/{namespace}/{name}, and the endpoint is {url}: the gateway answers 404"
            ))
        }
        Some(_) => Ok(url),
        None => Ok(format!("{url}, where it was not captured")),
    }
}

/// Creates the signature verifier of an entry of an Ingestor's `auth`, from the `data` of its Secret or from a plain
/// list of keys. The error says why the entry would refuse every request.
fn build_verifier(
    info: EndpointInfo<'_>,
    auth: &Auth,
    keys: &AuthKeys,
) -> Result<Verifier, String> {
    let verifier = match keys {
        AuthKeys::Missing(what) => return Err(format!("{what} doesn't exist")),
        AuthKeys::SecretData(data) => {
            let has_register = false;
            let data = api::ingestor::without_hook_token(data, has_register);
            Verifier::with_held(info, auth, &data).map(|(verifier, _used_keys)| verifier)
        }
        AuthKeys::List(list) => Verifier::at(info, auth, list),
    };
    verifier.map_err(|error: AuthError| error.to_string())
}

/// Returns the endpoint's URL before the path: by the flag, else the Ingestor's status, else the capture; or nothing.
fn public_url(args: &Args, ingestor: &Ingestor, captured: &CapturedRequest) -> String {
    let status = ingestor.status.as_ref();
    let endpoint = status.and_then(|status| status.endpoint.as_deref());
    let from_status = endpoint.and_then(|url| Some(url.split_once("/hooks/")?.0.to_owned()));
    let host = captured.headers.get(header::HOST);
    let host = host.and_then(|host| host.to_str().ok());
    args.public_url
        .clone()
        .or(from_status)
        .or_else(|| captured.base_url())
        .or_else(|| host.map(|host| format!("https://{host}")))
        .unwrap_or_default()
}

/// Returns whether a URL has an IP address and a port, as a gateway's has until somebody sets its public URL.
fn has_ip_host(url: &str) -> bool {
    let host = url.split_once("://").map(|(_, host)| host);
    host.is_some_and(|host| host.parse::<SocketAddr>().is_ok())
}

fn read_client_certificates(args: &Args) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let Some(path) = &args.client_cert else {
        return Ok(Vec::new());
    };
    let unreadable = |why: &dyn std::fmt::Display| {
        Failure::usage(format!(
            "cannot read certificates of {}: {why}",
            path.display()
        ))
    };
    let pem = fs::File::open(path)
        .and_then(request::read_bounded)
        .map_err(|error| unreadable(&error))?;
    pki::pem::certificates(&pem).map_err(|error| unreadable(&error))
}
