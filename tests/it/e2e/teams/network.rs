//! Gives a test a network of its own, in which gateways have addresses: `pods/proxy` refuses 127.0.0.1.

use std::{env, process::Command};

use crate::common::{assert_contains, stdout_of};

/// All its addresses lead to the test's own loopback interface, and no route leads out. All its ports are free.
pub(super) const NETWORK: &str = "10.244.0.0/24";

pub(super) const API_SERVER: &str = "10.244.0.1";
pub(super) const RECEIVER: &str = "10.244.0.2";

pub(super) fn gateway_address(number: usize) -> String {
    format!("10.244.0.{}", 10 + number)
}

const IS_INSIDE: &str = "TEST_HAS_OWN_NETWORK";

/// Needs no root. The kernel ends all processes inside when the test's ends.
const IN_NEW_NAMESPACES: &str = "--pdeathsig KILL unshare --user --map-root-user --net --pid --mount-proc --fork --kill-child --";

/// Runs the test of this name again in new Linux namespaces, and returns true when it has passed. In there, it sets
/// up the network and returns false.
pub(super) fn run_in_own_namespace(test: &str) -> bool {
    if env::var_os(IS_INSIDE).is_some() {
        for line in [
            "link set lo up",
            &format!("address add {API_SERVER}/24 dev lo"),
        ] {
            stdout_of(Command::new("ip").args(line.split(' ')));
        }
        return false;
    }
    let mut command = Command::new("setpriv");
    command.args(IN_NEW_NAMESPACES.split(' '));
    command.arg(env::current_exe().unwrap());
    command.args([test, "--exact", "--ignored", "--nocapture"]);
    let output = stdout_of(command.env(IS_INSIDE, "true"));
    print!("{output}");
    assert_contains(&output, "1 passed");
    true
}
