//! Verifies notifications of Amazon SNS for the topics that the user names. Their signature is in the body.
//!
//! <https://docs.aws.amazon.com/sns/latest/dg/sns-verify-signature-of-message.html>. A message names the certificate
//! that it is verified with. It is fetched only from SNS itself, for a topic of the entry, and kept.

use std::fmt;

use api::ingestor::{Auth, SnsAuth};
use jiff::Timestamp;
use signatures::sns::{self, Kind, Message, Topic};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, LearnsKeys, ReadsControlMessages, Rejected,
    Rejection,
    certificates::Certificates,
    request::{Outgoing, Request},
    scheme::{ControlAction, HeadersResult, KeyMaterial, Provider, Scheme, SchemeInfo},
};

/// Verifies messages of Amazon SNS, for the `auth` entry `sns`. Contains the certificates that were fetched.
pub struct Sns {
    topics: Vec<Topic>,
    tolerance: u32,
    certificates: Certificates,
}

impl fmt::Debug for Sns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Sns({} topics)", self.topics.len())
    }
}

impl Scheme for Sns {
    type Config = SnsAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "sns",
        flag: "sns",
        summary: "Amazon SNS: the signature in the body, for topics that you name",
        secret: None,
        headers: &[],
        event: None,
        // A delivery policy may name another type for notifications, and none for the subscription.
        provider: Some(Provider::new("Amazon SNS", &["text/plain"])),
        blind: &[],
    };

    fn config(auth: &Auth) -> Option<&SnsAuth> {
        auth.sns.as_ref()
    }

    fn key_places(_: &SnsAuth) -> KeyPlaces<'_> {
        KeyPlaces::NONE
    }

    fn demands(config: &SnsAuth) -> Demands {
        Demands::signed_within(config.max_age_seconds)
    }

    fn new(config: &SnsAuth, _material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let topic = |arn: &String| {
            let topic = arn.parse::<Topic>();
            let invalid = |why| AuthError::configuration("sns.topicArns", format!("{arn}: {why}"));
            topic.map_err(invalid)
        };
        Ok(Self {
            topics: config
                .topic_arns
                .iter()
                .map(topic)
                .collect::<Result<_, _>>()?,
            tolerance: config.max_age_seconds,
            certificates: Certificates::default(),
        })
    }

    /// Returns the number of accepted topics, which stand in for keys because this scheme has no Secret.
    fn keys(&self) -> usize {
        self.topics.len()
    }

    /// There is no Secret.
    fn unfit(_: &SnsAuth, _: &[u8]) -> Option<String> {
        None
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let message = self.verified_message(request)?;
        if message.kind != Kind::Notification {
            return Err(Rejected::Malformed.because("it is no notification"));
        }
        Ok(Accepted::new(Self::ABOUT.name).with_signed_id(message.message_id))
    }

    fn sign(_config: &SnsAuth, _secret: &[u8], _outgoing: &Outgoing<'_>) -> HeadersResult {
        Err("only Amazon SNS has the key: publish to the topic".to_owned())
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            fetched_keys: Some(self),
            control_messages: Some(self),
            ..Abilities::NONE
        }
    }
}

impl LearnsKeys for Sns {
    /// Returns the URL of the signing certificate that this verifier lacks, if the message's topic and URL are trusted.
    fn lacks(&self, request: &Request<'_>) -> Option<String> {
        let message = Message::read(request.body).ok()?;
        message
            .certificate_url(&self.topics)
            .ok()
            .map(str::to_owned)
    }

    fn learn(&self, url: &str, text: &[u8]) -> bool {
        self.certificates.add(url, text)
    }
}

impl ReadsControlMessages for Sns {
    /// Returns what a verified SNS control message asks for: to confirm a subscription by fetching a URL (`Visit`), or
    /// to log that a topic's subscription has `Ended`. `None`: it is a notification, or can't be verified.
    fn wish(&self, request: &Request<'_>) -> Option<ControlAction> {
        let message = self.verified_message(request).ok()?;
        match message.kind {
            Kind::Notification => None,
            Kind::SubscriptionConfirmation => {
                let url = message.confirmation(&self.topics)?;
                Some(ControlAction::Visit(url.to_owned()))
            }
            Kind::UnsubscribeConfirmation => Some(ControlAction::Ended(message.topic_arn)),
        }
    }
}

impl Sns {
    /// Returns the message in a request's body if Amazon SNS has signed it.
    fn verified_message(&self, request: &Request<'_>) -> Result<Message, Rejection> {
        let message = Message::read(request.body).map_err(|_other| {
            Rejected::MissingSignature
                .because("the body is no message of Amazon SNS; raw message delivery must be off")
        })?;
        let url = message
            .certificate_url(&self.topics)
            .map_err(to_rejection)?;
        let certificate = self.certificates.get(url).ok_or_else(|| {
            Rejected::UnknownKey.because("the certificate that the message names isn't here")
        })?;
        let verified = message.verify(&certificate, request.now, self.tolerance);
        let published: Option<Timestamp> = message.timestamp.parse().ok();
        verified.map_err(|why| match published {
            Some(at) if why == sns::MessageError::Stale => {
                Rejection::stale(request.now.saturating_sub(at.as_second()), self.tolerance)
            }
            _ => to_rejection(why),
        })?;
        Ok(message)
    }
}

fn to_rejection(why: sns::MessageError) -> Rejection {
    use sns::MessageError as Why;
    match why {
        Why::Malformed => Rejected::Malformed.because("the body is no message of Amazon SNS"),
        Why::Stale => Rejected::Stale.into(),
        Why::OtherTopic => {
            Rejected::BadSignature.because("it is of a topic that isn't among `topicArns`")
        }
        Why::ForeignCertificate => {
            Rejected::BadSignature.because("the certificate that it names isn't at Amazon SNS")
        }
        Why::BadSignature => {
            Rejected::BadSignature.because("its signature isn't of the certificate that it names")
        }
    }
}
