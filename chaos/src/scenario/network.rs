//! Cuts the network between cores, or all connections of one core.

use std::time::Duration;

use harness::{error::Result, report::Bar};

use super::Options;
use testbed::proxy::Mode;

use crate::{
    check::moved_buckets,
    figures::{Figures, float},
    run::{Run, Setup, TAKEOVER},
};

const MOVES: &str = "buckets that moved";
const WAIT: &str = "an event's wait while no core reaches another";

fn proxied() -> Setup {
    Setup {
        proxied: true,
        ..Setup::default()
    }
}

/// Cuts one core off from the others, while all reach the API server and the gateway.
pub(super) async fn partition(options: &Options) -> Result<Figures> {
    let mut run = Run::start(options, "partition", proxied()).await?;
    let (core, links) = run.fleet.last_links()?;
    for (who, leads) in [("a follower", false), ("the leader", true)] {
        for (how, mode) in [("dropped", Mode::Drop), ("rejected", Mode::Reject)] {
            run.set_leading(core, leads).await?;
            run.until_it_owns_ingestors(core).await?;
            let before = run.mark()?;
            let fault = format!("{who} is cut off, connections are {how}");
            run.figures.note(&fault);
            links.peers.set_mode(mode);
            if options.too_strong {
                links.api_server.set_mode(mode);
            }
            // The work moves after 30 s, which the short form doesn't see.
            run.sleep(Duration::from_secs(options.pick(60, 15))).await?;
            let terms = run.map()?.term.saturating_sub(before.map.term);
            let wrong = (terms > 1).then(|| format!("{fault}: {terms} times"));
            run.figures
                .check("the leader changes at most once in a partition", wrong);
            links.set_mode(Mode::OPEN);
            run.until_settled().await?;
            run.until_caught_up().await;
            run.check_nobody_died(&before);
            let what = format!("an event's wait while {fault}");
            run.add_waits(&what, &before);
            run.figures.goal(&what, "ms", Bar::p99(5000.0));
        }
    }
    run.finish().await
}

/// Cuts one core off from everything. What it has sent meanwhile arrives when the network is back.
pub(super) async fn isolate(options: &Options) -> Result<Figures> {
    let mut run = Run::start(options, "isolate", proxied()).await?;
    let (core, links) = run.fleet.last_links()?;
    let cut = if options.too_strong {
        run.fleet.links.clone()
    } else {
        vec![links]
    };
    let rounds = options.pick(8, 2);
    for round in 0..rounds {
        run.set_leading(core, round >= rounds / 2).await?;
        run.until_it_owns_ingestors(core).await?;
        let before = run.mark()?;
        run.figures
            .note(format!("{round}: core-{core} is isolated"));
        for links in &cut {
            links.set_mode(Mode::Drop);
        }
        run.measure_takeover(&before, &[core]).await;
        // Longer than its Lease.
        let left = Duration::from_secs(20).saturating_sub(before.at.elapsed());
        run.sleep(left).await?;
        for links in &cut {
            links.set_mode(Mode::OPEN);
        }
        run.until_settled().await?;
    }
    run.figures
        .goal(TAKEOVER, "ms", Bar::p99(7000.0).and_p50(5000.0));
    run.finish().await
}

/// Blocks all connections between cores, and then kills one, which only its Lease can show.
pub(super) async fn gossip_blocked(options: &Options) -> Result<Figures> {
    let mut run = Run::start(options, "gossip-blocked", proxied()).await?;
    run.until_calm().await?;
    let before = run.mark()?;
    run.figures.note("gossip is blocked");
    for links in &run.fleet.links {
        links.peers.set_mode(Mode::Drop);
    }
    if options.too_strong {
        run.fleet.last_links()?.1.set_mode(Mode::Drop);
    }
    run.sleep(Duration::from_secs(options.pick(300, 40)))
        .await?;
    let moves = moved_buckets(&run.history.lock(), before.at);
    run.figures.add_count(MOVES, moves);
    run.add_waits(WAIT, &before);
    run.check_nobody_died(&before);

    let (core, before) = (run.owner()?, run.mark()?);
    run.fleet.core(core)?.kill()?;
    run.figures.note(format!("killed core-{core}"));
    run.measure_takeover(&before, &[core]).await;
    for links in &run.fleet.links {
        links.set_mode(Mode::OPEN);
    }
    run.restart(core).await?;
    run.figures.require(MOVES, "", Bar::max(0.0));
    run.figures.goal(WAIT, "ms", Bar::p99(5000.0));
    run.figures.goal(TAKEOVER, "ms", Bar::max(25_000.0));
    run.finish().await
}

/// Counts the bytes between ten cores, with those of TLS and HTTP/2.
pub(super) async fn gossip(options: &Options) -> Result<Figures> {
    const SENT: &str = "bytes that each of 10 cores sends to the others";
    let setup = Setup {
        cores: 10,
        per_second: 2,
        ..proxied()
    };
    let mut run = Run::start(options, "gossip", setup).await?;
    let links = run.fleet.links.clone();
    let bytes = || links.iter().map(|links| links.peers.bytes()).sum::<usize>();
    // The last cores still connect.
    run.sleep(Duration::from_secs(5)).await?;
    let (before, bytes_before) = (run.mark()?, bytes());
    for second in 0..options.pick(60, 20) {
        // Each new connection costs a handshake.
        let is_reset = options.too_strong && second % 2 == 0;
        for links in &links {
            links
                .peers
                .set_mode(if is_reset { Mode::Reject } else { Mode::OPEN });
        }
        run.sleep(Duration::from_secs(1)).await?;
    }
    let per_core = float(bytes() - bytes_before) / float(links.len());
    run.figures.add(
        SENT,
        [per_core / before.at.elapsed().as_secs_f64() / 1000.0],
    );
    run.figures.require(SENT, "KB/s", Bar::max(2.0));
    run.finish().await
}
