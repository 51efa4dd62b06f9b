//! The one receiver of a Destination as an enum, so that the compiler lists the places that a new kind must reach.

use crate::{
    DestinationSpec,
    destination::{Chat, Http, Kafka, Nats, PagerDuty, Receiver, Subscribers},
    ingestor::{Auth, HmacAuth},
};

/// The field of a Destination's spec that is set.
#[derive(Clone, Copy, Debug)]
pub enum ReceiverSpec<'a> {
    /// `spec.slack`.
    Slack(&'a Chat),
    /// `spec.teams`.
    Teams(&'a Chat),
    /// `spec.pagerDuty`.
    PagerDuty(&'a PagerDuty),
    /// `spec.webhook`.
    Webhook(&'a Receiver),
    /// A receiver that gets the events of Ingestors, and no Observations.
    Forward(ForwardSpec<'a>),
}

/// A receiver of forwarded events.
#[derive(Clone, Copy, Debug)]
pub enum ForwardSpec<'a> {
    /// `spec.http`.
    Http(&'a Http),
    /// `spec.kafka`.
    Kafka(&'a Kafka),
    /// `spec.nats`.
    Nats(&'a Nats),
    /// `spec.subscribers`.
    Subscribers(&'a Subscribers),
}

impl DestinationSpec {
    /// Returns the receiver. `None`: it is of a kind that only a later release knows.
    #[must_use]
    pub const fn receiver(&self) -> Option<ReceiverSpec<'_>> {
        // Without `..`, so that a new field doesn't compile until it is sorted in here.
        let Self {
            slack,
            teams,
            pager_duty,
            webhook,
            http,
            kafka,
            nats,
            subscribers,
            min_severity: _,
            when: _,
            only_new: _,
            every: _,
            all_namespaces: _,
            enabled: _,
        } = self;
        Some(match () {
            () if let Some(chat) = slack => ReceiverSpec::Slack(chat),
            () if let Some(chat) = teams => ReceiverSpec::Teams(chat),
            () if let Some(pager) = pager_duty => ReceiverSpec::PagerDuty(pager),
            () if let Some(webhook) = webhook => ReceiverSpec::Webhook(webhook),
            () if let Some(http) = http => ReceiverSpec::Forward(ForwardSpec::Http(http)),
            () if let Some(kafka) = kafka => ReceiverSpec::Forward(ForwardSpec::Kafka(kafka)),
            () if let Some(nats) = nats => ReceiverSpec::Forward(ForwardSpec::Nats(nats)),
            () if let Some(teams) = subscribers => {
                ReceiverSpec::Forward(ForwardSpec::Subscribers(teams))
            }
            () => return None,
        })
    }
}

impl<'a> ReceiverSpec<'a> {
    /// Returns the URL in the spec. `None`: a Secret has it, or the receiver has none.
    #[must_use]
    pub fn url(self) -> Option<&'a str> {
        match self {
            Self::PagerDuty(pager) => Some(&pager.url),
            Self::Webhook(webhook) => webhook.url.as_deref(),
            Self::Forward(ForwardSpec::Http(http)) => Some(&http.url),
            Self::Slack(_)
            | Self::Teams(_)
            | Self::Forward(
                ForwardSpec::Kafka(_) | ForwardSpec::Nats(_) | ForwardSpec::Subscribers(_),
            ) => None,
        }
    }

    /// Returns the signature of the requests, with the path of its field.
    #[must_use]
    pub fn sign(self) -> Option<(&'a Auth, &'static str)> {
        match self {
            Self::Webhook(webhook) => Some((webhook.sign.as_ref()?, "spec.webhook.sign")),
            Self::Forward(ForwardSpec::Http(http)) => Some((http.sign.as_ref()?, "spec.http.sign")),
            Self::Slack(_)
            | Self::Teams(_)
            | Self::PagerDuty(_)
            | Self::Forward(
                ForwardSpec::Kafka(_) | ForwardSpec::Nats(_) | ForwardSpec::Subscribers(_),
            ) => None,
        }
    }

    /// Returns the path of the field `sign`, and why no request can be signed by its scheme. `None`: there is no fault.
    #[must_use]
    pub fn unusable_scheme(self) -> Option<(&'static str, &'static str)> {
        let (sign, field) = self.sign()?;
        if sign.mtls.is_some() {
            let why =
                "can't be mtls: a client certificate belongs into tls.clientSecretRef of spec.http";
            return Some((field, why));
        }
        let is_in_body =
            |it: &HmacAuth| it.signature_field.is_some() || it.timestamp_field.is_some();
        if sign.paypal.is_some()
            || sign.public_key.is_some()
            || sign.hmac.as_ref().is_some_and(is_in_body)
            || sign.api_key.as_ref().is_some_and(|it| it.query.is_some())
        {
            let why = "can't be paypal or publicKey, or write into the body or the query: use standardWebhooks, with a Secret of its own";
            return Some((field, why));
        }
        let why = "can't be sns: only Amazon has the key. Remove it: Amazon's signature is in the body, which is forwarded";
        sign.sns.is_some().then_some((field, why))
    }

    /// Returns the path of the receiver's field `resendSince`. `None`: it gets no Observations.
    #[must_use]
    pub const fn resend_field(self) -> Option<&'static str> {
        match self {
            Self::Slack(_) => Some("spec.slack.resendSince"),
            Self::Teams(_) => Some("spec.teams.resendSince"),
            Self::PagerDuty(_) => Some("spec.pagerDuty.resendSince"),
            Self::Webhook(_) => Some("spec.webhook.resendSince"),
            Self::Forward(_) => None,
        }
    }

    /// Returns whether the receiver gets summaries for people, at most one in `spec.every`.
    #[must_use]
    pub const fn is_chat(self) -> bool {
        match self {
            Self::Slack(_) | Self::Teams(_) => true,
            Self::PagerDuty(_) | Self::Webhook(_) | Self::Forward(_) => false,
        }
    }
}
