//! Converts the messages of the call `Pace`.

use std::collections::BTreeMap;

use super::{MAX_UID, Malformed, parse_epoch, parse_holder, parse_ingestor_uid};
use crate::pb;
use base::{
    IngestorUid, LogId, Millis,
    pace::{Bounds, LANES, Marks, Share, Turn, Usage},
};
use reports::pace::{Ask, LapsedMarks, MAX_ASKS, PaceAnswer, PaceRequest, Subject};

/// Longest id of a forward queue, in bytes: an Ingestor's UID, and the name of a Destination.
const MAX_QUEUE_ID: usize = MAX_UID + 254;

pub(crate) fn from_pace_request(request: PaceRequest) -> pb::PaceRequest {
    let from_ask = |ask: Ask| {
        let (queue, share, bounds) = match ask.subject {
            Subject::Limit(share) => (String::new(), share.map(from_share), None),
            Subject::Order(queue, bounds) => {
                (queue.to_string(), None, bounds.as_ref().map(from_bounds))
            }
        };
        pb::PaceAsk {
            destination: ask.destination.to_string(),
            epoch: ask.epoch.0,
            queue,
            share,
            bounds,
        }
    };
    pb::PaceRequest {
        holder: request.holder.0.as_ref().to_owned(),
        asks: request.asks.into_iter().map(from_ask).collect(),
    }
}

pub(crate) fn parse_pace_request(request: pb::PaceRequest) -> Result<PaceRequest, Malformed> {
    if request.asks.len() > MAX_ASKS {
        return Err(Malformed("a call has at most 64 asks"));
    }
    let parse_ask = |ask: pb::PaceAsk| {
        let subject = if ask.queue.is_empty() {
            Subject::Limit(ask.share.map(parse_share).transpose()?)
        } else {
            Subject::Order(
                parse_queue(ask.queue)?,
                ask.bounds.map(parse_bounds).transpose()?,
            )
        };
        Ok(Ask {
            destination: parse_ingestor_uid(ask.destination)?,
            epoch: parse_epoch(ask.epoch)?,
            subject,
        })
    };
    Ok(PaceRequest {
        holder: parse_holder(&request.holder)?,
        asks: request
            .asks
            .into_iter()
            .map(parse_ask)
            .collect::<Result<_, _>>()?,
    })
}

pub(crate) fn from_pace_answer(answer: PaceAnswer) -> pb::PaceResponse {
    let from_usage = |(destination, usage): (IngestorUid, Usage)| pb::RateUsage {
        destination: destination.to_string(),
        share: Some(from_share(usage.share)),
        demand: usage.demand,
    };
    let from_marks = |(queue, marks): (IngestorUid, Marks)| pb::LaneMarks {
        queue: queue.to_string(),
        floor: marks.floor.0,
        lanes: lanes_of(&marks.by_lane),
        times: marks.by_lane.values().map(|at| at.0).collect(),
    };
    let from_lapsed = |lapsed: LapsedMarks| pb::LapsedMarks {
        log: lapsed.log.0,
        marks: lapsed.marks.into_iter().map(from_marks).collect(),
    };
    pb::PaceResponse {
        usages: answer.usages.into_iter().map(from_usage).collect(),
        marks: answer.marks.into_iter().map(from_marks).collect(),
        lapsed: answer.lapsed.into_iter().map(from_lapsed).collect(),
        time: Some(answer.time.0),
    }
}

pub(crate) fn parse_pace_answer(answer: pb::PaceResponse) -> Result<PaceAnswer, Malformed> {
    let parse_usage = |usage: pb::RateUsage| {
        let (share, demand) = (parse_share(usage.share.unwrap_or_default())?, usage.demand);
        Ok((
            parse_ingestor_uid(usage.destination)?,
            Usage { share, demand },
        ))
    };
    let parse_marks = |marks: pb::LaneMarks| {
        let by_lane = by_lane(&marks.lanes, marks.times.into_iter().map(Millis))?;
        let floor = Millis(marks.floor);
        Ok((parse_queue(marks.queue)?, Marks { floor, by_lane }))
    };
    let parse_lapsed = |lapsed: pb::LapsedMarks| {
        let marks = lapsed.marks.into_iter().map(parse_marks);
        Ok(LapsedMarks {
            log: LogId(lapsed.log),
            marks: marks.collect::<Result<_, _>>()?,
        })
    };
    Ok(PaceAnswer {
        lapsed: answer
            .lapsed
            .into_iter()
            .map(parse_lapsed)
            .collect::<Result<_, _>>()?,
        usages: answer
            .usages
            .into_iter()
            .map(parse_usage)
            .collect::<Result<_, _>>()?,
        marks: answer
            .marks
            .into_iter()
            .map(parse_marks)
            .collect::<Result<_, _>>()?,
        time: Millis(
            answer
                .time
                .ok_or(Malformed("an answer has the gateway's time"))?,
        ),
    })
}

fn parse_queue(id: String) -> Result<IngestorUid, Malformed> {
    let id = (id.len() <= MAX_QUEUE_ID).then(|| IngestorUid(id.into()));
    id.filter(|id| id.split_forward_queue().is_some())
        .ok_or(Malformed(
            "a queue's id is an Ingestor's UID and a Destination's name",
        ))
}

const fn from_share(share: Share) -> pb::RateShare {
    pb::RateShare {
        requests_per_second: share.requests_per_second,
        open_requests: share.open_requests,
    }
}

fn parse_share(share: pb::RateShare) -> Result<Share, Malformed> {
    if !(0.0..f64::INFINITY).contains(&share.requests_per_second) {
        return Err(Malformed("a rate is finite, and not negative"));
    }
    Ok(Share {
        requests_per_second: share.requests_per_second,
        open_requests: share.open_requests,
    })
}

fn from_bounds(bounds: &Bounds) -> pb::LaneBounds {
    pb::LaneBounds {
        time: bounds.of_other_lanes.at.0,
        log: bounds.of_other_lanes.log.0,
        lanes: lanes_of(&bounds.by_lane),
        times: bounds.by_lane.values().map(|turn| turn.at.0).collect(),
        logs: bounds.by_lane.values().map(|turn| turn.log.0).collect(),
    }
}

fn parse_bounds(bounds: pb::LaneBounds) -> Result<Bounds, Malformed> {
    let turn = |(time, log)| Turn {
        at: Millis(time),
        log: LogId(log),
    };
    let turns = bounds.times.into_iter().zip(bounds.logs).map(turn);
    Ok(Bounds {
        of_other_lanes: turn((bounds.time, bounds.log)),
        by_lane: by_lane(&bounds.lanes, turns)?,
    })
}

fn lanes_of<T>(by_lane: &BTreeMap<u16, T>) -> Vec<u32> {
    by_lane.keys().map(|lane| u32::from(*lane)).collect()
}

fn by_lane<T>(
    lanes: &[u32],
    values: impl ExactSizeIterator<Item = T>,
) -> Result<BTreeMap<u16, T>, Malformed> {
    if lanes.len() != values.len() {
        return Err(Malformed("each listed lane has one value"));
    }
    let parse_lane = |(lane, value): (&u32, T)| {
        let lane = u16::try_from(*lane).ok().filter(|it| *it < LANES);
        Ok((lane.ok_or(Malformed("a lane is below 1024"))?, value))
    };
    lanes.iter().zip(values).map(parse_lane).collect()
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use base::{Epoch, Holder};

    #[test]
    fn the_largest_call_fits_and_comes_back_whole() {
        let turn = Turn {
            at: Millis(1 << 42),
            log: LogId(u32::MAX),
        };
        let bounds = Bounds {
            of_other_lanes: turn,
            by_lane: (0..LANES).map(|lane| (lane, turn)).collect(),
        };
        let destination = IngestorUid("d".repeat(MAX_UID).into());
        let ask = Ask {
            subject: Subject::Order(destination.forward_queue(&"n".repeat(253)), Some(bounds)),
            destination,
            epoch: Epoch(1),
        };
        let request = PaceRequest {
            holder: Holder("core-0#1".into()),
            asks: vec![ask; MAX_ASKS],
        };
        let mut message = from_pace_request(request.clone());
        assert!(message.encoded_len() < crate::MAX_REQUEST_BYTES);
        assert_eq!(parse_pace_request(message.clone()), Ok(request));
        message.asks[0].bounds.as_mut().unwrap().lanes[0] = LANES.into();
        assert!(parse_pace_request(message).is_err());
    }

    #[test]
    fn an_answer_keeps_its_time_and_needs_one() {
        let answer = PaceAnswer {
            time: Millis(7),
            ..PaceAnswer::default()
        };
        let mut message = from_pace_answer(answer.clone());
        assert_eq!(parse_pace_answer(message.clone()), Ok(answer));
        message.time = None;
        assert!(parse_pace_answer(message).is_err());
    }
}
