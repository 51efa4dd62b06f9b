//! Runs NATS servers with `JetStream`, and reads its streams.

use std::{io, time::Duration};

use async_nats::{
    ConnectOptions, Error,
    jetstream::{self, stream::RawMessageErrorKind},
};
use base::testing::provided;

use super::{Broker, Mode, PASSWORD, PATIENCE, Setup, Stored, Topic};
use crate::Process;

/// Writes the server's settings.
pub(super) fn prepare(setup: &Setup<'_>) -> io::Result<Process> {
    let ([address, ..], dir) = (setup.addresses, setup.dir.display());
    let open = format!(
        "listen: \"{address}\"\njetstream {{ store_dir: \"{dir}/data\" }}\n{}",
        cluster_settings(setup)
    );
    let is_first = setup.mode == Mode::HandshakeFirst;
    let secured = format!(
        r#"tls {{ cert_file: "{dir}/broker.pem", key_file: "{dir}/broker.pem", ca_file: "{dir}/ca.pem", verify: true, timeout: 60, handshake_first: {is_first} }}
authorization {{
  timeout: 60
  users: [
    {{ user: admin, password: "{PASSWORD}" }}
    {{ user: shop, password: "{PASSWORD}", permissions: {{ publish: hooks, subscribe: "_INBOX.>" }} }}
    {{ user: guest, password: "{PASSWORD}", permissions: {{ publish: {{ deny: ">" }} }} }}
  ]
}}
"#
    );
    let file = setup.dir.join("nats.conf");
    let is_secured = is_first || setup.mode == Mode::Secured;
    std::fs::write(&file, if is_secured { open + &secured } else { open })?;
    let program = provided::find("nats-server").map_err(io::Error::other)?;
    let args = vec!["-c".into(), file.into()];
    Process::alone(program, args, setup.dir.join("log")).map_err(io::Error::other)
}

fn cluster_settings(setup: &Setup<'_>) -> String {
    if setup.cluster.len() == 1 {
        return String::new();
    }
    let routes = setup.cluster.iter();
    let routes: Vec<_> = routes
        .map(|[.., address]| format!("\"nats://{address}\""))
        .collect();
    let (node, [.., own], routes) = (setup.node, setup.addresses, routes.join(", "));
    format!(
        "server_name: n{node}\ncluster {{ name: test, listen: \"{own}\", routes: [{routes}] }}\n"
    )
}

impl Broker {
    async fn jetstream(&self) -> Result<jetstream::Context, Error> {
        let mut options = ConnectOptions::new().connection_timeout(PATIENCE);
        if self.mode == Mode::HandshakeFirst {
            options = options.tls_first();
        }
        if matches!(self.mode, Mode::Secured | Mode::HandshakeFirst) {
            let identity = self.dir.path().join("broker.pem");
            // The library takes the process's provider, and a test may not have chosen one.
            drop(rustls::crypto::aws_lc_rs::default_provider().install_default());
            options = options
                .user_and_password("admin".into(), PASSWORD.into())
                .add_root_certificates(self.dir.path().join("ca.pem"))
                .add_client_certificate(identity.clone(), identity);
        }
        let mut context = jetstream::new(Box::pin(options.connect(&self.address)).await?);
        context.set_timeout(PATIENCE);
        Ok(context)
    }

    pub(super) async fn create_stream(&self, name: &str, topic: Topic) -> Result<(), Error> {
        let config = jetstream::stream::Config {
            name: name.to_owned(),
            subjects: vec![name.to_owned(), format!("{name}.ok.>")],
            num_replicas: self.replicas,
            no_ack: topic.has_no_ack,
            max_message_size: topic.max_message_bytes.unwrap_or(-1),
            // The default of two minutes would make tests depend on the machine's speed.
            duplicate_window: Duration::from_hours(1),
            ..Default::default()
        };
        let mut context = self.jetstream().await?;
        if self.replicas > 1 {
            // A cluster without a leader doesn't answer, so its caller has to ask again.
            context.set_timeout(Duration::from_secs(5));
        }
        context.create_stream(config).await?;
        Ok(())
    }

    /// Reads until the stream's leader has no next message. The last sequence in a stream's state is only a lower bound,
    /// since a member that has just restarted may report its own state before it has caught up.
    pub(super) async fn read_stream(&self, name: &str) -> Result<Vec<Stored>, Error> {
        let stream = self.jetstream().await?.get_stream(name).await?;
        let mut all = Vec::new();
        let known_end = stream.cached_info().state.last_sequence;
        for sequence in 1.. {
            let message = match stream.get_raw_message(sequence).await {
                Err(error)
                    if sequence > known_end
                        && error.kind() == RawMessageErrorKind::NoMessageFound =>
                {
                    break;
                }
                read => read?,
            };
            let headers = message.headers.iter();
            let first_values = headers
                .filter_map(|(name, values)| Some((name.to_string(), values.first()?.to_string())));
            all.push(Stored {
                subject: message.subject.to_string(),
                key: None,
                headers: first_values.collect(),
                body: String::from_utf8(message.payload.to_vec())?,
            });
        }
        Ok(all)
    }
}
