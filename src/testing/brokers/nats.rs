//! Runs one NATS server with `JetStream`, and reads its streams.

use std::{io, time::Duration};

use async_nats::{ConnectOptions, Error, jetstream};

use super::{Broker, Mode, PASSWORD, PATIENCE, Setup, Stored, Topic};
use crate::testing::{cluster::Process, provided};

/// Writes the server's settings.
pub(super) fn prepare(setup: &Setup<'_>) -> io::Result<Process> {
    let ([address, ..], dir) = (setup.addresses, setup.dir.display());
    let open = format!("listen: \"{address}\"\njetstream {{ store_dir: \"{dir}/data\" }}\n");
    let secured = format!(
        r#"tls {{ cert_file: "{dir}/broker.pem", key_file: "{dir}/broker.pem", ca_file: "{dir}/ca.pem", verify: true, timeout: 60 }}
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
    let is_secured = setup.mode == Mode::Secured;
    std::fs::write(&file, if is_secured { open + &secured } else { open })?;
    let program = provided::find("nats-server").map_err(io::Error::other)?;
    let args = vec!["-c".into(), file.into()];
    Process::alone(program, args, setup.dir.join("log")).map_err(io::Error::other)
}

impl Broker {
    async fn jetstream(&self) -> Result<jetstream::Context, Error> {
        let mut options = ConnectOptions::new().connection_timeout(PATIENCE);
        if self.mode == Mode::Secured {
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
            subjects: vec![name.to_owned()],
            max_message_size: topic.max_message_bytes.unwrap_or(-1),
            // The default of two minutes would make tests depend on the machine's speed.
            duplicate_window: Duration::from_hours(1),
            ..Default::default()
        };
        self.jetstream().await?.create_stream(config).await?;
        Ok(())
    }

    pub(super) async fn read_stream(&self, name: &str) -> Result<Vec<Stored>, Error> {
        let stream = self.jetstream().await?.get_stream(name).await?;
        let mut all = Vec::new();
        for sequence in 1..=stream.cached_info().state.last_sequence {
            let message = stream.get_raw_message(sequence).await?;
            let headers = message.headers.iter();
            let first_values = headers
                .filter_map(|(name, values)| Some((name.to_string(), values.first()?.to_string())));
            all.push(Stored {
                key: None,
                headers: first_values.collect(),
                body: String::from_utf8(message.payload.to_vec())?,
            });
        }
        Ok(all)
    }
}
