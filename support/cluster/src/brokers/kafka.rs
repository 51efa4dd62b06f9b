//! Runs Kafka as brokers that are their own controllers, and Kafka's command-line tools.

use std::{
    ffi::OsString,
    io::{Error, Result},
};

use base::testing::provided;
use tokio::process::Command;

use super::{Broker, Mode, PASSWORD, PATIENCE, Setup, Stored, Topic};
use crate::Process;

/// Returns the arguments with which `java` runs a class of Kafka.
fn java_args(mode: Mode, class: &str) -> Result<Vec<OsString>> {
    let jars = provided::find("kafka").map_err(Error::other)?;
    let flags: &[&str] = match mode {
        Mode::Measured => &["-Xmx1g"],
        Mode::Open | Mode::Secured | Mode::HandshakeFirst | Mode::Misadvertised => {
            &["-Xmx384m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        }
    };
    let mut args: Vec<OsString> = flags.iter().map(Into::into).collect();
    // Without the second, a killed Java leaves a file in /tmp.
    args.extend(["-Dfile.encoding=UTF-8", "-XX:-UsePerfData", "-cp"].map(Into::into));
    args.extend([jars.join("*").into(), class.into()]);
    Ok(args)
}

/// Runs a tool of Kafka to its end, and returns what it has printed.
async fn run(mode: Mode, class: &str, args: &[&str]) -> Result<String> {
    let mut command = Command::new("java");
    command.args(java_args(mode, class)?).args(args);
    let output = tokio::time::timeout(PATIENCE, command.kill_on_drop(true).output()).await?;
    let output = output.map_err(|why| Error::other(format!("run java, 17 or later: {why}")))?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(Error::other(format!("{class} failed: {printed}{errors}")));
    }
    Ok(printed)
}

/// Writes the broker's settings, and formats its storage.
pub(super) async fn prepare(setup: &Setup<'_>) -> Result<Process> {
    let file = setup.dir.join("server.properties").display().to_string();
    std::fs::write(&file, properties(setup))?;
    let mut args = vec!["format", "-t", "emVuLWZhYnJpYy10ZXN0cw", "-c", &file];
    let users = [("256", "shop"), ("512", "shop"), ("512", "guest")].map(|(bits, user)| {
        format!("--add-scram=SCRAM-SHA-{bits}=[name={user},password={PASSWORD}]")
    });
    args.extend(users.iter().map(String::as_str));
    run(Mode::Open, "kafka.tools.StorageTool", &args).await?;
    let mut args = java_args(setup.mode, "kafka.Kafka")?;
    args.push(file.into());
    Process::alone("java".into(), args, setup.dir.join("log")).map_err(Error::other)
}

fn properties(setup: &Setup<'_>) -> String {
    let ([open, sasl, mutual, controller], dir) = (setup.addresses, setup.dir.display());
    let voters = setup.cluster.iter().enumerate();
    let voters: Vec<_> = voters
        .map(|(id, [.., address])| format!("{id}@{address}"))
        .collect();
    let (id, voters, majority) = (setup.node, voters.join(","), setup.cluster.len() / 2 + 1);
    // The timeouts are for a machine so busy that the broker would miss its own heartbeats.
    let common = format!(
        "process.roles=broker,controller
node.id={id}
controller.quorum.voters={voters}
min.insync.replicas={majority}
controller.listener.names=CONTROLLER
controller.quorum.request.timeout.ms=30000
initial.broker.registration.timeout.ms=300000
inter.broker.listener.name=OPEN
listener.security.protocol.map=OPEN:PLAINTEXT,SASL:SASL_SSL,MUTUAL:SSL,CONTROLLER:PLAINTEXT
log.dirs={dir}/data
log.cleaner.dedupe.buffer.size=4194304
offsets.topic.replication.factor={majority}
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
"
    );
    if setup.mode != Mode::Secured {
        let advertised = if setup.mode == Mode::Misadvertised {
            sasl
        } else {
            open
        };
        return format!(
            "{common}listeners=OPEN://{open},CONTROLLER://{controller}\nadvertised.listeners=OPEN://{advertised}\n"
        );
    }
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    format!(
        r#"{common}listeners=OPEN://{open},SASL://{sasl},MUTUAL://{mutual},CONTROLLER://{controller}
ssl.keystore.type=PEM
ssl.keystore.location={dir}/broker.pem
ssl.truststore.type=PEM
ssl.truststore.location={dir}/ca.pem
ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/
listener.name.mutual.ssl.client.auth=required
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN
listener.name.sasl.scram-sha-256.sasl.jaas.config={scram}
listener.name.sasl.scram-sha-512.sasl.jaas.config={scram}
listener.name.sasl.plain.sasl.jaas.config={plain} user_shop="{PASSWORD}";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
"#
    )
}

impl Broker {
    /// Runs one of Kafka's tools against the open listener. `args` are separated by spaces.
    async fn kafka_tool(&self, class: &str, args: &str) -> Result<String> {
        let class = format!("org.apache.kafka.tools.{class}");
        let server = ["--bootstrap-server", &self.address];
        let args: Vec<&str> = server.into_iter().chain(args.split(' ')).collect();
        run(Mode::Open, &class, &args).await
    }

    pub(super) async fn create_topic(&self, name: &str, topic: Topic) -> Result<()> {
        let policy = if topic.is_compacted {
            "compact"
        } else {
            "delete"
        };
        let limit = topic.max_message_bytes;
        let limit = limit.map(|bytes| format!(" --config max.message.bytes={bytes}"));
        let args = format!(
            "--create --if-not-exists --topic {name} --partitions 3 --replication-factor {} --config cleanup.policy={policy}{}",
            self.replicas,
            limit.unwrap_or_default()
        );
        // The tool waits a minute for a broker that listens and isn't ready.
        if self.kafka_tool("TopicCommand", &args).await.is_err() {
            self.kafka_tool("TopicCommand", &args).await?;
        }
        if self.mode == Mode::Secured && name == "hooks" {
            let right = "--add --allow-principal User:shop --operation Write --topic hooks";
            self.kafka_tool("AclCommand", right).await?;
        }
        Ok(())
    }

    pub async fn set_partitions(&self, topic: &str, count: usize) -> Result<()> {
        let args = format!("--alter --topic {topic} --partitions {count}");
        self.kafka_tool("TopicCommand", &args).await.map(drop)
    }

    /// Limits the bytes that our producers may write in a second.
    pub async fn set_quota(&self, bytes: usize) -> Result<()> {
        let args = format!(
            "--bootstrap-server {} --alter --entity-type clients --entity-name zen-fabric --add-config producer_byte_rate={bytes}",
            self.address
        );
        let args: Vec<&str> = args.split(' ').collect();
        run(Mode::Open, "kafka.admin.ConfigCommand", &args)
            .await
            .map(drop)
    }

    /// Returns the number of records in each partition.
    pub async fn partition_lengths(&self, topic: &str) -> Result<Vec<usize>> {
        let args = format!("--topic {topic}");
        let ends = self.kafka_tool("GetOffsetShell", &args).await?;
        let end_of = |line: &str| line.rsplit(':').next()?.parse().ok();
        Ok(ends.lines().filter_map(end_of).collect())
    }

    pub(super) async fn read_topic(&self, name: &str) -> Result<Vec<Stored>> {
        let count = self.partition_lengths(name).await?.into_iter().sum();
        let lines = self.consume(name, count).await?;
        Ok(lines.lines().filter_map(parse_record).collect())
    }

    /// Returns the first `count` records as Kafka's consumer prints them: headers, key and body, separated by tabs.
    pub async fn consume(&self, topic: &str, count: usize) -> Result<String> {
        if count == 0 {
            return Ok(String::new());
        }
        let format = "--property print.headers=true --property print.key=true --property headers.separator=|";
        let args = format!("--topic {topic} --from-beginning --max-messages {count} {format}");
        self.kafka_tool("consumer.ConsoleConsumer", &args).await
    }

    /// Lets Kafka's Java producer send `count` records with this value, and returns how many it has sent a second.
    pub async fn java_producer_rate(&self, topic: &str, value: &str, count: u64) -> Result<f64> {
        let file = self.dir.path().join("value").display().to_string();
        std::fs::write(&file, value)?;
        let args = format!(
            "--topic {topic} --num-records {count} --throughput -1 --producer-props bootstrap.servers={} acks=all linger.ms=5 batch.size=262144",
            self.address
        );
        let args: Vec<&str> = args.split(' ').chain(["--payload-file", &file]).collect();
        let class = "org.apache.kafka.tools.ProducerPerformance";
        let printed = run(self.mode, class, &args).await?;
        // The last line begins like `100000 records sent, 51234.5 records/sec`.
        let summary = printed.lines().last().unwrap_or_default();
        let rate = summary.split(' ').nth(3).and_then(|it| it.parse().ok());
        rate.ok_or_else(|| Error::other(format!("{class} names no rate: {printed}")))
    }
}

fn parse_record(line: &str) -> Option<Stored> {
    let (headers, rest) = line.split_once('\t')?;
    let (key, body) = rest.split_once('\t')?;
    let headers = headers.split('|').filter_map(|it| it.split_once(':'));
    Some(Stored {
        subject: String::new(),
        key: (key != "null").then(|| key.to_owned()),
        headers: headers.map(|(a, b)| (a.to_owned(), b.to_owned())).collect(),
        body: body.to_owned(),
    })
}
