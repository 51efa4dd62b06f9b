//! The subcommands beside [`Command`], which the library has released as an exhaustive enum.

use super::{Command, Environment, Exit, Failure, Streams, block_on, dispatch};
use operate::{
    recover,
    verbs::{change, describe, erase, get, suspend},
};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Verb {
    /// List events and what became of them: get events
    Get(Box<get::Args>),
    /// Show an event with its attempts, or a Destination's last refusal
    Describe(Box<describe::Args>),
    /// Deliver waiting or failed events now, with the same webhook-id
    Retry(Box<change::RetryArgs>),
    /// Send delivered events again, with a new webhook-id
    Resend(Box<change::ResendArgs>),
    /// Stop retrying waiting events, or mark dead letters as not needed
    Cancel(Box<change::CancelArgs>),
    /// Remove events and their attempts from all gateways and the store, for good
    Erase(Box<erase::Args>),
    /// Pause deliveries to a Destination; its events wait
    Suspend(suspend::Args),
    /// Continue deliveries to a suspended Destination
    Resume(suspend::Args),
    /// Move the waiting events of a stopped cluster from its bucket into this one
    Recover(Box<recover::Args>),
}

#[derive(Debug)]
pub(super) enum Invocation {
    Command(Box<Command>),
    Verb(Verb),
}

impl Invocation {
    pub(super) fn run(
        self,
        environment: Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Exit, Failure> {
        let verb = match self {
            Self::Command(command) => return dispatch(*command, environment, streams),
            Self::Verb(verb) => verb,
        };
        match verb {
            Verb::Get(args) => block_on(get::run(&args, &environment, streams)),
            Verb::Describe(args) => block_on(describe::run(&args, &environment, streams)),
            Verb::Retry(args) => block_on(change::retry(&args, &environment, streams)),
            Verb::Resend(args) => block_on(change::resend(&args, &environment, streams)),
            Verb::Cancel(args) => block_on(change::cancel(&args, &environment, streams)),
            Verb::Erase(args) => block_on(erase::run(&args, &environment, streams)),
            Verb::Suspend(args) => block_on(suspend::suspend(&args, &environment, streams)),
            Verb::Resume(args) => block_on(suspend::resume(&args, &environment, streams)),
            Verb::Recover(args) => block_on(recover::run(&args, &environment, streams)),
        }
    }
}
