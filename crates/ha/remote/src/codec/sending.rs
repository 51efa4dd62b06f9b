//! Converts messages about Observations that a gateway sends to a Destination, and about the result.

use std::time::Duration;

use super::{Malformed, from_fenced, parse_epoch, parse_fenced, parse_holder, parse_ingestor_uid};
use crate::pb::{self, send_response::Outcome};
use reports::outgoing::{Answer, NotSent, SendRequest};

/// Parses a core's request to send Observations to a Destination, whose UID has the same form as an Ingestor's.
/// `others` has the number of omitted Observations for each severity; the receiver is only told how many there are.
pub fn sending(request: pb::SendRequest) -> Result<SendRequest, Malformed> {
    let others = <[u64; 5]>::try_from(request.others);
    if request.other_groups.len() != request.other_group_counts.len() {
        return Err(Malformed("each group has one count"));
    }
    let groups = request.other_groups.into_iter();
    Ok(SendRequest {
        destination: parse_ingestor_uid(request.destination)?,
        namespace: request.namespace.into(),
        name: request.name.into(),
        generation: request.generation,
        holder: parse_holder(&request.holder)?,
        epoch: parse_epoch(request.epoch)?,
        observations: request.observations,
        others: others.map_err(|_other| Malformed("there are five severities"))?,
        other_groups: groups.zip(request.other_group_counts).collect(),
    })
}

/// Encodes the request of the core `holder` to send Observations to a Destination. `others` has the number of omitted
/// Observations for each severity.
#[must_use]
pub fn from_sending(request: SendRequest) -> pb::SendRequest {
    let (other_groups, other_group_counts) = request.other_groups.into_iter().unzip();
    pb::SendRequest {
        destination: request.destination.0.as_ref().to_owned(),
        namespace: request.namespace.into(),
        name: request.name.into(),
        generation: request.generation,
        holder: request.holder.0.as_ref().to_owned(),
        epoch: request.epoch.0,
        observations: request.observations,
        others: request.others.to_vec(),
        other_groups,
        other_group_counts,
    }
}

/// Encodes the result of sending to a Destination as protobuf. `Held` means that sending is blocked for now, as by an
/// unusable Secret. It fails for `Unreachable`, for which the protocol has no variant.
pub fn from_sent(result: Result<Answer, NotSent>) -> Result<pb::SendResponse, NotSent> {
    let outcome = match result {
        Ok(answer) => Outcome::Answered(pb::Answered {
            status: answer.status.into(),
            retry_after: answer.retry_after.map(|wait| wait.as_secs()),
            text: String::new(),
            error_code: answer.error_code,
            host: answer.host,
        }),
        Err(NotSent::Held { reason, message }) => Outcome::Held(pb::Held { reason, message }),
        Err(NotSent::Fenced(fenced)) => Outcome::Fenced(from_fenced(&fenced)),
        Err(NotSent::Closing) => Outcome::Closing(true),
        Err(error @ NotSent::Unreachable(_)) => return Err(error),
    };
    let outcome = Some(outcome);
    Ok(pb::SendResponse { outcome })
}

/// Parses a gateway's result of sending to a Destination: the receiver's answer, or why there is none. `Held`: sending
/// is blocked for now. `Fenced`: another core owns the Destination. A response without an outcome is malformed.
pub fn parse_send_response(response: pb::SendResponse) -> Result<Answer, NotSent> {
    let malformed = |error: Malformed| NotSent::Unreachable(error.to_string());
    match response.outcome {
        Some(Outcome::Answered(answer)) => Ok(Answer {
            status: u16::try_from(answer.status).unwrap_or_default(),
            retry_after: answer.retry_after.map(Duration::from_secs),
            error_code: answer.error_code,
            host: answer.host,
        }),
        Some(Outcome::Held(pb::Held { reason, message })) => Err(NotSent::Held { reason, message }),
        Some(Outcome::Fenced(owner)) => Err(parse_fenced(owner).map_err(malformed)?.into()),
        Some(Outcome::Closing(_)) => Err(NotSent::Closing),
        None => Err(malformed(Malformed("an answer says what became of it"))),
    }
}
