//! Writes to a topic of Kafka. No other file names krafka, whose API changes often.

use std::{
    sync::atomic::{AtomicBool, AtomicU32, Ordering},
    time::Duration,
};

use krafka::{
    Kafka, KrafkaError, Record,
    admin::{
        DescribeClusterOptions, DescribeTopicsOptions, ListOffsetsOptions, OffsetSpec,
        TopicPartition,
    },
    auth::{AuthConfig, TlsConfig},
    error::ErrorCode,
    producer::{Acks, Producer, RecordMetadata},
};
use parking_lot::Mutex;
use secrecy::ExposeSecret as _;
use tokio::{
    sync::{RwLock, Semaphore},
    time::timeout,
};

use crate::{CLIENT_NAME, Error, ErrorKind, KafkaTarget, Password, Tls};
use api::destination::{Compression, SaslMechanism};
use base::Event;
use decide::forward::{KEY_HEADER, header, original_value};

const LINGER: Duration = Duration::from_millis(5);
const BATCH_BYTES: usize = 256 * 1_024;

/// More than a request needs beside its record.
const REQUEST_OVERHEAD_BYTES: usize = 1_024;

/// Size of a record from which hosted brokers may close the connection instead of answering.
const LARGE_RECORD_BYTES: usize = 1_000_000;

/// Bytes that the producer has at once. [`DELIVERY_TIMEOUT`] includes the wait in its queue, and a batch that expires
/// on the wire is stored twice. So this must pass a quota of 64 KiB a second within that time.
const WINDOW_BYTES: u32 = 2 * 1_024 * 1_024;

/// Longest wait for the producer's id, which is the first request to an advertised address.
const PRODUCER_WITHIN: Duration = Duration::from_secs(12);

const MAX_RESPONSE_BYTES: usize = 8 * 1_024 * 1_024;

/// As much as one namespace may have under way, so that no record waits for room.
const BUFFER_BYTES: usize = 64 * 1_024 * 1_024;

/// Longest wait for a topic's metadata.
const MAX_BLOCK: Duration = Duration::from_secs(3);

/// Time for which the producer repeats a batch by itself. Kafka drops those repeats, so a broker's restart or a new
/// leader within this time doubles no record.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(40);

pub(crate) struct KafkaClient {
    cluster: Kafka,
    producer: Producer,
    topic: String,
    max_request_bytes: usize,
    window: Semaphore,
    /// Number of records that have timed out. Those that waited behind one fail with it, and not 40 s later.
    timeouts: AtomicU32,
    last_timeout: Mutex<Option<Error>>,
    /// Kafka refuses whole batches. A record that is sent while this is locked for writing has a batch to itself.
    batching: RwLock<()>,
    /// True if the last record without a key was refused. The next ones would spoil the batches of others.
    needs_keys: AtomicBool,
}

impl KafkaClient {
    pub(crate) async fn connect(
        brokers: &[String],
        tls: Option<&Tls>,
        target: &KafkaTarget,
    ) -> Result<Self, Error> {
        let mut security = target
            .sasl
            .as_ref()
            .map_or_else(AuthConfig::plaintext, login);
        if let Some(tls) = tls {
            security = security.with_tls(tls_config(tls)?);
        }
        let cluster = Kafka::builder(brokers.join(","))
            .client_id(CLIENT_NAME)
            .security(security)
            .allow_auto_create_topics(false)
            .max_response_size(MAX_RESPONSE_BYTES)
            .connect()
            .await?;
        let producer = match timeout(PRODUCER_WITHIN, producer(&cluster, target)).await {
            Ok(Ok(producer)) => producer,
            Ok(Err(error)) if error.kind != ErrorKind::Unreachable => return Err(error),
            Ok(Err(_)) | Err(_) => return Err(advertised_unreachable(&cluster).await),
        };
        producer.partitions_for(&target.topic).await?;
        Ok(Self {
            cluster,
            producer,
            topic: target.topic.clone(),
            max_request_bytes: target.max_request_bytes,
            window: Semaphore::new(WINDOW_BYTES as usize),
            timeouts: AtomicU32::new(0),
            last_timeout: Mutex::new(None),
            batching: RwLock::new(()),
            needs_keys: AtomicBool::new(false),
        })
    }

    /// Tells the producer of the topic's new partitions. After a failure, it goes on with what it has.
    pub(crate) async fn refresh(&self) -> Result<(), Error> {
        let admin = self.cluster.admin();
        let options = DescribeTopicsOptions::default().timeout(PRODUCER_WITHIN);
        let mut topics = admin.describe_topics([self.topic.clone()], options).await?;
        let topic = topics.remove(&self.topic).transpose()?;
        let known = self.producer.partitions_for(&self.topic).await?.len();
        if let Some(added) = topic.as_ref().and_then(|it| it.partitions.get(known)) {
            // krafka has no call that refreshes one topic, but does so for a request to a partition that it doesn't know.
            let partition = TopicPartition::new(&self.topic, added.partition);
            let options = ListOffsetsOptions::default().timeout(MAX_BLOCK);
            admin
                .list_offsets([(partition, OffsetSpec::Latest)], options)
                .await?;
        }
        Ok(())
    }

    pub(crate) async fn send(&self, copy: &Event) -> Result<(), Error> {
        let record = self.record(copy);
        let bytes = record.estimated_size();
        if bytes + REQUEST_OVERHEAD_BYTES > self.max_request_bytes {
            let detail = format!("its {bytes} bytes exceed maxRequestBytes");
            return Err(ErrorKind::TooLarge.with(detail));
        }
        let earlier_timeouts = self.timeouts.load(Ordering::Relaxed);
        let room = u32::try_from(bytes).map_or(WINDOW_BYTES, |it| it.min(WINDOW_BYTES));
        let _room = self.window.acquire_many(room).await;
        if self.timeouts.load(Ordering::Relaxed) != earlier_timeouts
            && let Some(earlier) = self.last_timeout.lock().clone()
        {
            return Err(earlier);
        }
        let mut result = self.send_in_window(copy, record).await;
        if let Err(error) = &mut result
            && matches!(error.kind, ErrorKind::Timeout | ErrorKind::Slow)
        {
            if bytes > LARGE_RECORD_BYTES {
                error.detail = format!(
                    "an event has {bytes} bytes: if the broker closes the connection for that, set spec.kafka.maxRequestBytes; {}",
                    error.detail
                );
            }
            *self.last_timeout.lock() = Some(error.clone());
            self.timeouts.fetch_add(1, Ordering::Relaxed);
        }
        result
    }

    async fn send_in_window(&self, copy: &Event, record: Record) -> Result<(), Error> {
        let key = header(copy, KEY_HEADER);
        if key.is_some() || !self.needs_keys.load(Ordering::Relaxed) {
            let _with_others = self.batching.read().await;
            match self.produce(record).await {
                Err(error) if may_be_another_records_fault(&error) => {}
                result => return check_stored(&result?),
            }
        }
        let Ok(_alone) = timeout(DELIVERY_TIMEOUT, self.batching.write()).await else {
            return Err(ErrorKind::Other.with("it refuses batches, so records go one by one"));
        };
        let result = self.produce(self.record(copy)).await;
        if key.is_none() {
            let is_refused = result.as_ref().err().and_then(code) == Some(ErrorCode::InvalidRecord);
            self.needs_keys.store(is_refused, Ordering::Relaxed);
            if is_refused {
                return Err(ErrorKind::KeyMissing.with("InvalidRecord"));
            }
        }
        check_stored(&result?)
    }

    fn record(&self, copy: &Event) -> Record {
        let mut record = Record::new(&self.topic, copy.body.clone());
        record.key = header(copy, KEY_HEADER).map(|key| key.to_owned().into());
        let headers = copy.headers.pairs();
        record.headers = headers
            .map(|(name, value)| {
                (
                    name.to_owned(),
                    Some(original_value(value).into_owned().into()),
                )
            })
            .collect();
        record
    }

    async fn produce(&self, record: Record) -> Result<RecordMetadata, KrafkaError> {
        self.producer.enqueue(record).await?.await
    }
}

async fn producer(cluster: &Kafka, target: &KafkaTarget) -> Result<Producer, Error> {
    let compression = match target.compression {
        Compression::Gzip => krafka::Compression::Gzip,
        Compression::Snappy => krafka::Compression::Snappy,
        Compression::Lz4 => krafka::Compression::Lz4,
        Compression::None => krafka::Compression::None,
    };
    let building = cluster
        .producer()
        .acks(Acks::All)
        .linger(LINGER)
        .compression(compression)
        .batch_size(BATCH_BYTES.min(target.max_request_bytes / 2))
        .max_request_size(target.max_request_bytes)
        .buffer_memory(BUFFER_BYTES)
        .max_block(MAX_BLOCK)
        .delivery_timeout(DELIVERY_TIMEOUT)
        .metrics_push(false)
        .build();
    Ok(building.await?)
}

/// Names the advertised addresses. If Kafka can't be asked for them, krafka's error names the one that it has tried.
async fn advertised_unreachable(cluster: &Kafka) -> Error {
    let options = DescribeClusterOptions::default().timeout(MAX_BLOCK);
    let detail = match cluster.admin().describe_cluster(options).await {
        Ok(description) => {
            let brokers = description.brokers.iter();
            let addresses: Vec<_> = brokers
                .map(|it| format!("{}:{}", it.host, it.port))
                .collect();
            addresses.join(",")
        }
        Err(error) => return describe(ErrorKind::AdvertisedUnreachable, &error),
    };
    ErrorKind::AdvertisedUnreachable.with(detail)
}

/// Checks that Kafka has named the record's offset. It also does so for a repeat of a batch that it has. krafka takes
/// the error `DuplicateSequenceNumber` for a success, but that compares only numbers, and a retry loses nothing.
fn check_stored(record: &RecordMetadata) -> Result<(), Error> {
    if record.is_success() && record.offset >= 0 {
        return Ok(());
    }
    let detail = format!(
        "the answer {:?} has no offset, so nothing shows that the event is stored",
        record.delivery
    );
    Err(ErrorKind::Other.with(detail))
}

fn login((mechanism, login): &(SaslMechanism, Password)) -> AuthConfig {
    let (username, password) = (&login.username, login.password.expose_secret());
    match mechanism {
        SaslMechanism::Plain => AuthConfig::sasl_plain(username, password),
        SaslMechanism::ScramSha256 => AuthConfig::sasl_scram_sha256(username, password),
        SaslMechanism::ScramSha512 => AuthConfig::sasl_scram_sha512(username, password),
    }
}

fn tls_config(tls: &Tls) -> Result<TlsConfig, Error> {
    let tls = tls.for_kafka()?;
    let config = match &tls.ca {
        Some(ca) => TlsConfig::new().with_ca_cert_pem(ca.as_bytes()),
        None => TlsConfig::new().with_native_roots(),
    };
    Ok(match &tls.client {
        Some((chain, key)) => {
            config.with_client_cert_pem(chain.as_bytes(), key.expose_secret().as_bytes().to_vec())
        }
        None => config,
    })
}

const fn code(error: &KrafkaError) -> Option<ErrorCode> {
    if let KrafkaError::Broker { code, .. } = error {
        return Some(*code);
    }
    None
}

/// krafka halves a batch that is too large only twice, and one with an invalid record not at all.
const fn may_be_another_records_fault(error: &KrafkaError) -> bool {
    matches!(
        code(error),
        Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidRecord)
    )
}

impl From<KrafkaError> for Error {
    fn from(error: KrafkaError) -> Self {
        let kind = match (&error, code(&error)) {
            // krafka has this error for failed TLS handshakes too.
            (KrafkaError::Auth { message, .. }, _) if message.contains("TLS") => {
                ErrorKind::Unreachable
            }
            // krafka's own text advises a setting that users don't have.
            (_, Some(ErrorCode::ClusterAuthorizationFailed)) => {
                let detail = "ClusterAuthorizationFailed: the user may write to no topic";
                return ErrorKind::Refused.with(detail);
            }
            (KrafkaError::Auth { .. }, _)
            | (
                _,
                Some(
                    ErrorCode::SaslAuthenticationFailed
                    | ErrorCode::UnsupportedSaslMechanism
                    | ErrorCode::TopicAuthorizationFailed,
                ),
            ) => ErrorKind::Refused,
            (KrafkaError::UnknownTopic { .. }, _)
            | (_, Some(ErrorCode::UnknownTopicOrPartition)) => ErrorKind::TopicMissing,
            (_, Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge)) => {
                ErrorKind::TooLarge
            }
            // Kafka did answer, such as with `NotEnoughReplicas`. krafka has the last error only as text.
            (KrafkaError::DeliveryTimeout { message, .. }, _)
                if message.contains("broker error") =>
            {
                ErrorKind::Slow
            }
            (KrafkaError::DeliveryTimeout { .. }, _) => ErrorKind::Timeout,
            (KrafkaError::Network(_) | KrafkaError::Timeout { .. }, _) => ErrorKind::Unreachable,
            _ => ErrorKind::Other,
        };
        describe(kind, &error)
    }
}

/// Keeps krafka's text out of the error's `detail` wherever Kafka may have written a part of it.
fn describe(kind: ErrorKind, error: &KrafkaError) -> Error {
    let is_local = kind == ErrorKind::Unreachable
        || matches!(
            error,
            KrafkaError::Network(_) | KrafkaError::Timeout { .. } | KrafkaError::Config { .. }
        );
    if is_local {
        return kind.with(error);
    }
    let detail = if let Some(code) = code(error) {
        format!("{code:?}")
    } else if let KrafkaError::DeliveryTimeout { message, .. } = error {
        let last_error = message.split_once("broker error: ").map(|(_, rest)| rest);
        let last_code = last_error.and_then(|it| it.split(' ').next());
        last_code.unwrap_or("delivery timed out").to_owned()
    } else if matches!(error, KrafkaError::Auth { .. }) {
        "authentication error".to_owned()
    } else {
        String::new()
    };
    kind.with(detail).quoting(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_code_of_kafkas_answer_is_a_detail() {
        let answer = || KrafkaError::broker(ErrorCode::InvalidRecord, "no customer ann");
        let last = format!("40 s; last error: {}", answer());
        for error in [answer(), KrafkaError::delivery_timeout(true, last)] {
            let error = Error::from(error);
            assert_eq!(error.detail, "InvalidRecord");
            assert!(error.quote.unwrap().expose().ends_with("no customer ann"));
        }
    }

    #[test]
    fn a_timeout_is_judged_by_its_last_error() {
        let kind_after = |last: KrafkaError| {
            Error::from(KrafkaError::delivery_timeout(
                true,
                format!("40 s; last error: {last}"),
            ))
            .kind
        };
        let answer = KrafkaError::broker(ErrorCode::NotEnoughReplicas, "");
        assert_eq!(kind_after(answer), ErrorKind::Slow);
        assert_eq!(
            kind_after(KrafkaError::timeout("produce")),
            ErrorKind::Timeout
        );
    }
}
