//! `zen-fabric send`: sends events to a webhook endpoint, signed as their provider would sign them.

pub mod deliver;
pub(super) mod payload;
pub mod sign;
pub(super) mod warnings;

use std::path::{Path, PathBuf};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, Uri};
use secrecy::SecretString;

use self::payload::Payload;
use super::{
    http::Client,
    senders::{NamedSender, SenderParser},
};
use command::{
    Environment, Exit, Failure, Streams,
    output::Format,
    request::{parse_header, read_body, read_file},
};
use verify::Descriptor;

/// Variable that may hold the secret: other users of the machine see flags, but not variables.
const SECRET_VARIABLE: &str = "ZEN_SEND_SECRET";

/// The arguments of `zen-fabric send`.
#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Request")]
pub struct Args {
    /// URL of the webhook endpoint, such as <http://127.0.0.1:8080/hooks/demo/github>
    #[arg(long, value_parser = parse_url)]
    url: Uri,
    /// Method of the request
    #[arg(long, default_value = "POST", value_parser = parse_method)]
    method: Method,
    /// The body: a file's name, `-` for standard input, or the text itself; `@NAME` is always a
    /// file. The lines of `get events --payloads` are sent one by one, as a Destination gets them
    /// [default: a sample event of --sender, or else {}]
    #[arg(long, value_name = "FILE|-|TEXT", allow_hyphen_values = true)]
    data: Option<String>,
    /// Content-Type of the body; default: application/json, or what --sender sends
    #[arg(long)]
    content_type: Option<HeaderValue>,
    /// An extra request header; may be given several times
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = parse_header)]
    headers: Vec<(HeaderName, HeaderValue)>,
    /// The event's type, where the scheme has a header for it, such as github
    #[arg(long)]
    event: Option<HeaderValue>,
    /// The delivery's id; default: random. With --repeat, `-1`, `-2`, … are appended
    #[arg(long)]
    id: Option<String>,
    /// Wait for the Observation, at most this many seconds (`Prefer: wait`)
    #[arg(long, value_name = "SECONDS")]
    wait: Option<u8>,
    /// Trust only the certificates of this PEM file
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,

    /// Sign as this sender of `zen-fabric init` does, instead of --scheme. Without --data, send its sample event
    #[arg(long, value_name = "NAME", value_parser = SenderParser, hide_possible_values = true, conflicts_with = "scheme", help_heading = "Signature")]
    sender: Option<NamedSender>,
    /// Signature scheme of the provider
    #[arg(long, value_parser = sign::scheme_parser(), default_value = "none", help_heading = "Signature")]
    scheme: &'static Descriptor,
    /// The secret or key [env: `ZEN_SEND_SECRET`, which other users of the machine can't see]
    #[arg(long, conflicts_with = "secret_file", help_heading = "Signature")]
    secret: Option<SecretString>,
    /// File with the secret or key; white space at either end is ignored
    #[arg(long, value_name = "FILE", help_heading = "Signature")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    options: sign::Options,

    /// How many events to send, each with an id of its own
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..), help_heading = "Repetition")]
    repeat: u64,
    /// Events per second; default: as fast as they are answered
    #[arg(long, value_parser = parse_rate, help_heading = "Repetition")]
    rate: Option<f64>,
    /// Print only the counts at the end
    #[arg(long, help_heading = "Repetition")]
    quiet: bool,
    /// Print text, or a line of JSON for each answer; with --quiet, only the counts
    #[arg(short, long, value_enum, default_value_t = Format::Text, help_heading = "Output")]
    output: Format,
}

/// Reads a URL with its scheme.
pub(crate) fn parse_url(text: &str) -> Result<Uri, String> {
    if !text.contains("://") {
        return Err("it is not a URL: begin it with http:// or https://".to_owned());
    }
    let url = Uri::try_from(text)
        .map_err(|error| format!("{error}: percent-encode special characters"))?;
    // `Uri` reads a port that is out of range as none, which would lead to port 80.
    let authority = url
        .authority()
        .map_or("", |it| it.as_str().trim_end_matches(':'));
    if url.port().is_none() && !authority.ends_with(url.host().unwrap_or_default()) {
        return Err("the port must be a number up to 65535".to_owned());
    }
    Ok(url)
}

/// Reads a method in any case: to a server, `put` isn't `PUT`.
fn parse_method(text: &str) -> Result<Method, http::method::InvalidMethod> {
    text.to_ascii_uppercase().parse()
}

/// Reads events per second, from about one a day to one a microsecond: no schedule makes sense beyond.
fn parse_rate(text: &str) -> Result<f64, String> {
    let rate: f64 = text.parse().map_err(|error| format!("{error}"))?;
    if (0.000_01..=1_000_000.0).contains(&rate) {
        Ok(rate)
    } else {
        Err("want 0.00001 to 1000000".to_owned())
    }
}

/// Runs `zen-fabric send`: signs a webhook request, sends it `--repeat` times, and prints the results.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let body = read_data(args.data.as_deref().unwrap_or("{}"), streams)?;
    let secret = read_secret(args, environment)?;
    let scheme = match args.sender {
        Some((_, sender)) => args.options.scheme_of_sender(sender, secret.as_ref()),
        None => args.options.scheme(args.scheme, secret.as_ref()),
    };
    let scheme = scheme.map_err(Failure::usage)?;
    let template = deliver::RequestTemplate {
        method: args.method.clone(),
        uri: checked_url(
            "--url",
            &args.url,
            "http://127.0.0.1:8080/hooks/demo/github",
        )?,
        content_type: payload::content_type(args, &body),
        headers: args.headers.iter().cloned().collect(),
        event: args.event.clone(),
        wait: args.wait,
        scheme,
        body,
    };
    let payload = Payload::new(args, &template)?;
    for warning in warnings::find(args, &template, &payload) {
        writeln!(streams.err, "warning: {warning}")?;
    }
    // For `mtls`, the secret is a client certificate with its key, which the TLS handshake uses.
    let identity = secret.as_ref().filter(|_| args.scheme.about.name == "mtls");
    let client = Client::with_identity(identity, args.ca_file.as_deref())?;
    deliver::send_all(&client, &template, &payload, args, streams).await
}

/// Reads `--data`, and refuses the export of a search that has found nothing.
fn read_data(data: &str, streams: &mut Streams<'_>) -> Result<Bytes, Failure> {
    let body = read_body(data, streams)?;
    let is_lines = Path::new(data).extension().is_some_and(|it| it == "jsonl");
    if is_lines && body.trim_ascii().is_empty() {
        let why = format!("--data: {data} has no events. For an empty body, write --data ''");
        return Err(Failure::usage(why));
    }
    Ok(body)
}

/// Sends one push event, signed as GitHub would, and returns the status of the answer.
pub async fn push(url: &str, secret: &str, id: &str, body: String) -> Result<u16, Failure> {
    let scheme = sign::Scheme::github(secret.into());
    let template = deliver::RequestTemplate {
        event: Some(HeaderValue::from_static("push")),
        body: body.into(),
        ..deliver::RequestTemplate::post(url.parse()?, scheme)
    };
    let answer = Client::new(None)?.send(template.request(id, 0)?).await?;
    Ok(answer.status().as_u16())
}

pub(crate) fn checked_url(flag: &str, url: &Uri, example: &str) -> Result<Uri, Failure> {
    let scheme = url.scheme_str().unwrap_or_default();
    if !["http", "https"].contains(&scheme) || url.authority().is_none() {
        return Err(Failure::usage(format!(
            "{flag}: `{url}` is not a URL such as {example}"
        )));
    }
    Ok(url.clone())
}

/// Returns the secret from the file, else from the flag, else from the variable.
fn read_secret(args: &Args, environment: &Environment) -> Result<Option<SecretString>, Failure> {
    if let Some(path) = &args.secret_file {
        return read_secret_file(path).map(Some);
    }
    let variable = command::variable(environment, SECRET_VARIABLE).map(SecretString::from);
    Ok(args.secret.clone().or(variable))
}

/// Reads a secret without what editors add at either end.
pub(crate) fn read_secret_file(path: &Path) -> Result<SecretString, Failure> {
    let text = String::from_utf8(read_file(path)?)
        .map_err(|_not_text| Failure::from(format!("{} is not UTF-8", path.display())))?;
    Ok(base::secret::trimmed(&text).into())
}
