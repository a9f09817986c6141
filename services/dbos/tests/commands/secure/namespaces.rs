//! Three machines in network namespaces, which `namespaces.sh` connects with a bridge.

use std::process::Command;

use testkit::Home;

use super::ok;

#[test]
#[ignore = "long: make test-long"]
fn long_three_machines_survive_a_cut_link_and_a_full_stop() {
    // The processes of the new PID namespace end with the script.
    let unshare = |program: &str| {
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-root-user", "--net", "--pid", "--mount-proc"]);
        unshare.args(["--kill-child", program]);
        unshare
    };
    if !unshare("true").status().is_ok_and(|ended| ended.success()) {
        eprintln!("SKIPPED: this user may not create namespaces");
        return;
    }
    let home = Home::new();
    let mut script = unshare("bash");
    script.args(["-c", include_str!("namespaces.sh")]);
    script.envs(home.environment()).current_dir(home.path());
    let output = ok(script.env("DBOS", env!("CARGO_BIN_EXE_dbos")));
    assert!(output.ends_with("passed\n"), "{output}");
}
