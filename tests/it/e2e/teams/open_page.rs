//! Changes the gateways and the API server under a page that stays open in a browser.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    process::{Child, ChildStdout, Stdio},
    time::Instant,
};

use serde_json::{Value, json};

use super::{
    console::start_ui,
    world::{LEVELS, World},
};
use crate::{
    console::Console,
    page::{node_command, run_in_browser},
};

/// The view Events of `shop` in a browser, which nobody touches.
struct OpenPage {
    node: Child,
    replies: BufReader<ChildStdout>,
    _console: Console,
}

impl OpenPage {
    async fn open(world: &World) -> Self {
        let console = start_ui(world, "token-resend", "-n shop").await;
        let mut command = node_command("page", "open-page.mjs", &console.link());
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut node = command.spawn().unwrap();
        Self {
            replies: BufReader::new(node.stdout.take().unwrap()),
            node,
            _console: console,
        }
    }

    /// Waits until the page shows what `open-page.mjs` calls an expectation, and prints how long that has taken.
    fn shows(&mut self, after: &str, expected: Value) {
        let (start, mut reply) = (Instant::now(), String::new());
        writeln!(self.node.stdin.as_ref().unwrap(), "{expected}").unwrap();
        tokio::task::block_in_place(|| self.replies.read_line(&mut reply).unwrap());
        assert_eq!(reply.trim(), "shown", "after {after}: {expected}");
        println!("the page was right {:.1?} after {after}", start.elapsed());
    }

    fn is_complete(&mut self, after: &str, gateways: usize, events: usize) {
        let gateways = format!("{gateways} of {gateways} gateways");
        self.shows(after, json!({ "gateways": gateways, "events": events }));
    }

    fn close(mut self) {
        assert!(self.node.wait().unwrap().success());
    }
}

pub(super) async fn follows_a_scale_up_a_rollout_and_a_lost_api_server(world: &mut World) {
    let mut page = OpenPage::open(world).await;
    page.is_complete("its start", 2, 4);

    world.add_gateway().await;
    world.post(2, "shop", "0").await;
    page.is_complete("a scale-up", 3, 5);

    world.gateways[1].child.pause().unwrap();
    let silent = json!({ "gateways": "2 of 3 gateways", "says": "gateway-1", "events": 3 });
    page.shows("a gateway froze", silent);
    world.gateways[1].child.resume().unwrap();
    page.is_complete("that gateway thawed", 3, 5);

    for gateway in (0..3).rev() {
        world.replace_gateway(gateway).await;
    }
    world.post(0, "shop", "0").await;
    page.is_complete("a rollout", 3, 6);

    let api_server = world.cluster.apiserver();
    api_server.pause().unwrap();
    page.shows("the API server froze", json!({ "isUnsure": true }));
    api_server.resume().unwrap();
    world.post(1, "shop", "0").await;
    page.is_complete("the API server thawed", 3, 7);

    api_server.kill().unwrap();
    page.shows("the API server's crash", json!({ "isUnsure": true }));
    api_server.start().unwrap();
    world.cluster.wait_ready().await.unwrap();
    world.post(1, "shop", "0").await;
    page.is_complete("the API server's restart", 3, 8);
    page.close();
}

pub(super) async fn finds_the_stored_journal_of_a_silent_gateway(world: &mut World) {
    world.add_gateway().await;
    world.post(2, "shop", "0").await;
    let mut page = OpenPage::open(world).await;
    page.is_complete("its start", 3, 5);

    world.gateways[1].child.pause().unwrap();
    let silent = json!({ "gateways": "2 of 3 gateways", "events": 5 });
    page.shows("a gateway froze, whose journal another took", silent);
    world.gateways[1].child.kill().unwrap();
    world.replace_gateway(1).await;
    world.post(1, "shop", "0").await;
    page.is_complete("that gateway's restart", 3, 6);
    page.close();
}

pub(super) async fn shows_each_level_its_part(world: &World) {
    let mut consoles = Vec::new();
    for level in LEVELS {
        consoles.push(start_ui(world, &format!("token-{level}"), "-n shop --also bank").await);
    }
    let links = Vec::from_iter(consoles.iter().map(Console::link)).join(" ");
    tokio::task::block_in_place(|| run_in_browser("levels.mjs", &links));
}
