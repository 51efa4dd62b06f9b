//! Takes the API server or its etcd away for minutes.

use std::time::Duration;

use cluster::{Error, RealCluster};
use harness::{
    error::{Attempt as _, Result},
    report::Bar,
};

use super::Options;
use crate::{
    figures::Figures,
    run::{Run, Setup},
};

/// Time from the end of an outage until cores work on each Ingestor again.
const RESUMES: &str = "time until events are processed again after the outage";

type Action = fn(&RealCluster) -> std::result::Result<(), Error>;

pub(super) async fn api_server(options: &Options) -> Result<Figures> {
    let actions: [Action; 2] = [|it| it.apiserver().kill(), |it| it.apiserver().start()];
    outage(options, "api-away", actions).await
}

pub(super) async fn etcd(options: &Options) -> Result<Figures> {
    let actions: [Action; 2] = [|it| it.etcd().pause(), |it| it.etcd().resume()];
    outage(options, "etcd-stalled", actions).await
}

async fn outage(options: &Options, name: &str, [begin, end]: [Action; 2]) -> Result<Figures> {
    // So few events that what gathers in five minutes is worked off in one.
    let setup = Setup {
        per_second: 5,
        ..Setup::default()
    };
    let mut run = Run::start(options, name, setup).await?;
    if !options.short {
        run.until_calm().await?;
    }
    let before = run.mark()?;
    begin(&run.bed.cluster).attempt("begin the outage")?;
    run.figures.note("the outage begins");
    run.sleep(Duration::from_secs(options.pick(300, 20)))
        .await?;
    end(&run.bed.cluster).attempt("end the outage")?;
    let ready = run.bed.cluster.wait_ready().await;
    ready.attempt("wait for the API server")?;
    run.figures.note("the API server is ready");
    let back = run.mark()?.at;
    run.measure_resumption(RESUMES, &before, back).await;
    run.until_settled().await?;
    run.sleep(Duration::from_secs(10)).await?;
    run.check_nobody_died(&before);
    run.figures.goal(RESUMES, "ms", Bar::max(2000.0));
    run.finish().await
}
