//! Tests webhooks from Amazon SNS, simulated by a local server: its certificate, the confirmation of a
//! subscription, and notifications.

use base::time::{Clock as _, SystemClock};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use k8s_openapi::jiff::Timestamp;
use rcgen::{CertificateParams, KeyPair, PKCS_RSA_SHA256};
use serde_json::{Value, json};
use signatures::{Algorithm, Signer};

use super::{
    issuer::{Issuer, SNS},
    world::World,
};
use crate::common::{until, web::Answer};

const TOPIC: &str = "arn:aws:sns:eu-west-1:123456789012:alerts";
pub(super) const PEM: &str = "/SimpleNotificationService-0123456789abcdef.pem";
const TEXT: (&str, &str) = ("Content-Type", "text/plain; charset=UTF-8");

/// The private key of simulated Amazon SNS, and the certificate that it publishes.
pub(super) struct Sns(Signer, String);

impl Sns {
    pub(super) fn new() -> Self {
        let key = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
        let certificate = CertificateParams::default().self_signed(&key).unwrap();
        let signer = Signer::read(key.serialize_pem().as_bytes()).unwrap();
        Self(signer, certificate.pem())
    }

    fn message(&self, kind: &str, id: &str, topic: &str) -> Vec<u8> {
        let now = Timestamp::from_millisecond(SystemClock.now().0).unwrap();
        let mut message = json!({
            "Type": kind, "MessageId": id, "TopicArn": topic, "Message": "hello", "Timestamp": now.to_string(),
        });
        if kind != "Notification" {
            let url = format!("https://{SNS}/?Action=ConfirmSubscription&TopicArn={topic}&Token=t");
            message["SubscribeURL"] = url.into();
            message["Token"] = "t".into();
        }
        self.signed(message)
    }

    /// Signs a message as Amazon SNS does, and returns the request body.
    pub(super) fn signed(&self, mut message: Value) -> Vec<u8> {
        let fields = message.as_object().unwrap().iter();
        let mut lines: Vec<_> = fields
            .map(|(name, value)| format!("{name}\n{}\n", value.as_str().unwrap()))
            .collect();
        lines.sort();
        let signed = lines.concat();
        let signature = self.0.sign(Algorithm::Rs256, signed.as_bytes()).unwrap();
        message["Signature"] = STANDARD.encode(signature).into();
        message["SignatureVersion"] = "2".into();
        message["SigningCertURL"] = format!("https://{SNS}{PEM}").into();
        message.to_string().into_bytes()
    }
}

fn webhook() -> Value {
    json!({ "auth": [{ "sns": { "topicArns": [TOPIC] } }], "contentTypes": ["text/plain"] })
}

async fn send(world: &World, body: &[u8]) -> Answer {
    world.post("/hooks/team/sns", &[TEXT], body).await
}

#[tokio::test(flavor = "multi_thread")]
async fn subscription_and_notifications_work() {
    let (issuer, sns) = (Issuer::new().await, Sns::new());
    issuer.publish(PEM, Some(sns.1.clone()));
    issuer.publish("/", Some("<ConfirmSubscriptionResponse/>".to_owned()));
    let world = World::with_options(issuer.options()).await;
    let uid = world.serve("sns", webhook()).await;

    // Of another topic nothing is fetched, and nothing is visited.
    let strange = sns.message("SubscriptionConfirmation", "1", &format!("{TOPIC}2"));
    send(&world, &strange).await.is_problem(401);
    let forged = Sns::new().message("SubscriptionConfirmation", "1", TOPIC);
    send(&world, &forged).await.is_problem(401);
    assert_eq!((issuer.asked(PEM), issuer.asked("/")), (1, 0));

    let agreed = send(&world, &sns.message("SubscriptionConfirmation", "2", TOPIC)).await;
    assert_eq!(agreed.status, 200);
    assert_eq!(issuer.asked("/"), 1);
    let visited = issuer.last_asked().unwrap();
    assert!(visited.starts_with("/?Action=ConfirmSubscription"));
    let end = sns.message("UnsubscribeConfirmation", "3", TOPIC);
    assert_eq!(send(&world, &end).await.status, 200);
    assert_eq!(issuer.asked("/"), 1, "an end is not taken back");
    assert_eq!(world.tally(&uid).requests, 0);

    let note = sns.message("Notification", "4", TOPIC);
    assert_eq!(send(&world, &note).await.status, 202);
    assert!(send(&world, &note).await.is_replay());
    send(&world, b"hello").await.is_problem(401);
    assert_eq!(issuer.asked(PEM), 1);
    until("one is counted", || world.tally(&uid).requests == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_certificate_is_503() {
    let (issuer, sns) = (Issuer::new().await, Sns::new());
    let world = World::with_options(issuer.options()).await;
    world.serve("sns", webhook()).await;
    // SNS takes a 401 for final, and repeats after a 503.
    let note = sns.message("Notification", "1", TOPIC);
    send(&world, &note).await.is_problem(503);
}
