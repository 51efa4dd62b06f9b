//! `zen-fabric page`: prints the link to the web page of a running gateway.

use std::path::PathBuf;

use crate::replicas;
use admin::token::{PAGE_FILE, Token};
use command::{Environment, Exit, Failure, Streams, output::Format};

/// The arguments of `zen-fabric page`, which prints the link to the web page of a running gateway.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Data directory of the running process, with the web UI's token [default: .zen-fabric/dev] [env:
    /// `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// Prints the link to the web page of a running gateway.
pub fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let data_dir = replicas::data_dir(args.data_dir.as_deref(), environment)?;
    let (token, url) = Token::read_file(&data_dir, PAGE_FILE)?;
    // The page is served only to loopback clients, such as `kubectl port-forward`. So only the port is taken.
    let port = url.rsplit(':').next().unwrap_or_default();
    let link = token.link(&format!("http://127.0.0.1:{port}"));
    match args.output {
        Format::Text => writeln!(streams.out, "{link}")?,
        Format::Json => streams.print_json(&serde_json::json!({ "link": link }))?,
    }
    Ok(Exit::Success)
}
