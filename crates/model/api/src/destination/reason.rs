//! The reasons by which statuses and dead letters say how a Destination fares.

use base::with_names;

with_names! {
    /// Reason in a Destination's conditions, in an Ingestor's `status.destinations`, or of a forwarded event's dead
    /// letter. The variant's name is the text in the object.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub enum DestinationReason: as_str {
        /// No problem is known.
        AsExpected,
        /// No Ingestor names the Destination.
        Unused,
        /// No gateway has read the Destination yet.
        Pending,
        /// `spec.enabled` is false.
        Disabled,
        /// A CEL expression of the Destination doesn't compile.
        InvalidExpression,
        /// A CEL expression of the Destination failed on a recent Observation or event.
        ExpressionErrors,
        /// A value in the spec can't be used.
        InvalidConfiguration,
        /// A referenced Secret doesn't exist.
        SecretMissing,
        /// A referenced Secret lacks a key, or its value can't be used.
        SecretUnusable,
        /// Gateways may not read a referenced Secret.
        SecretForbidden,
        /// Gateways may not read Destinations.
        Forbidden,
        /// A gateway couldn't read an object that it needs.
        ReadFailed,
        /// Another Destination has taken the name.
        Gone,
        /// No Destination has the entry's name, or it is one that gets Observations.
        DestinationMissing,
        /// The receiver's address isn't one that gateways may reach.
        AddressRefused,
        /// The receiver doesn't answer.
        Unreachable,
        /// The receiver answers with an error that may pass.
        ReceiverFails,
        /// Single events keep failing, while the receiver accepts others.
        EventsFailing,
        /// The receiver refuses the message, the login, or its right to write.
        ReceiverRefuses,
        /// Kafka has no such topic, or NATS no stream for the subject.
        TopicMissing,
        /// The namespace's share of a gateway's clients for brokers is in use.
        TooManyBrokers,
        /// The namespace's share of a gateway's requests or memory is in use.
        GatewayBusy,
        /// No gateway takes the Observations.
        GatewayUnavailable,
        /// The API server returns no Observations.
        SourceUnavailable,
        /// A gateway can't read the events from its disk.
        JournalFails,
        /// The request can't be made of what is stored.
        Unreadable,
        /// A dead letter: the event exceeds a broker's limit.
        TooLarge,
        /// A dead letter: the receiver failed on this event for `giveUpAfter`, while it accepted others, or once with `retryOn: ConnectFailure`.
        ReceiverFailed,
        /// A dead letter: both the entry and its Destination were removed while the event waited.
        DestinationGone,
        /// A dead letter: the event's namespace was deleted, and another one has its name.
        NamespaceReplaced,
        /// A dead letter: the event has passed too many Destinations.
        Loop,
        /// A dead letter: the receiver answered with a status code of `giveUpOn`.
        ReceiverRejected,
        /// The token endpoint of `oauth2` gives no token.
        TokenRefused,
        /// Events wait for `rateLimit`, which is no failure.
        RateLimited,
        /// Events of an entry with `ordered` wait for earlier ones of their keys, which is no failure.
        WaitingForTurn,
        /// Ordered events wait for a journal that hasn't answered for a minute. The message names it, and the ways out.
        WaitingForGateway,
        /// A dead letter: `zen-fabric cancel` has given the event up.
        Skipped,
        /// Some events wait in a gateway that doesn't answer. The other gateways send theirs.
        GatewayMissing,
        /// A dead letter: the event was older than `expireAfter` when its turn came.
        Expired,
        /// A dead letter: the entry's `when` gave an error, so no request was made.
        WhenFailed,
        /// A dead letter: no version of the entry's `when` had compiled, so no request was made.
        WhenInvalid,
        /// A dead letter: `subscribers.when` gave an error for a team.
        SubscribersWhenFailed,
        /// Events wait for a subscriber that has no room for them. Other teams get theirs.
        SubscriberBehind,
        /// Events wait because the service takes them no faster, which is no failure.
        Paced,
        /// The clocks of two gateways differ by 100 ms or more, so ordered events can swap.
        ClockSkew,
    }
}

impl AsRef<str> for DestinationReason {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

/// Objects and gRPC messages have reasons as text, since another release may have written them.
impl PartialEq<DestinationReason> for String {
    fn eq(&self, reason: &DestinationReason) -> bool {
        self == reason.as_str()
    }
}
