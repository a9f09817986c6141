//! Runs a test again in new user, network, mount and PID namespaces.
//!
//! The new network has no route to any other. The namespaces, and all processes in them, end with
//! the test.

use std::path::{Path, PathBuf};
use std::process::Command;

const DIRECTORY: &str = "DBOS_TEST_SANDBOX";
/// Names the namespaces of the outer process.
const OUTSIDE: &str = "DBOS_TEST_OUTSIDE";

/// Proof that this process may change its network and its mounts.
pub struct Sandbox {
    pub directory: PathBuf,
}

fn namespaces() -> [String; 2] {
    let name = |kind| std::fs::read_link(format!("/proc/self/ns/{kind}")).unwrap();
    ["net", "mnt"].map(|kind| name(kind).display().to_string())
}

/// The shell is process 1, and reaps the nodes that their commands have left behind.
fn unshared(program: &Path) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--pid", "--mount-proc"]);
    command.args(["--propagation", "private", "--kill-child"]);
    command
        .args(["sh", "-c", "\"$@\"; exit $?", "sh"])
        .arg(program);
    command
}

/// `test` is the full name of the calling test.
pub fn run(test: &str, body: impl FnOnce(&Sandbox)) {
    if let Some(directory) = std::env::var_os(DIRECTORY) {
        let outside = std::env::var(OUTSIDE).unwrap();
        assert!(namespaces().iter().all(|own| !outside.contains(own)));
        let directory = PathBuf::from(directory);
        let sandbox = Sandbox { directory };
        body(&sandbox);
        return std::fs::write(sandbox.directory.join("passed"), "").unwrap();
    }
    let may_unshare = unshared(Path::new("true")).status();
    if !may_unshare.is_ok_and(|ended| ended.success()) {
        let reason = "this user may not create namespaces";
        assert!(std::env::var("CI").as_deref() != Ok("true"), "{reason}");
        return eprintln!("SKIPPED: {reason}");
    }
    let directory = tempfile::Builder::new().prefix("dbos-machines-").tempdir();
    let directory = directory.unwrap();
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    let ended = unshared(&std::env::current_exe().unwrap())
        .args(["--exact", test, "--ignored", "--nocapture"])
        .env(DIRECTORY, directory.path())
        .env(OUTSIDE, namespaces().join(" "))
        .env("PATH", path)
        .status();
    if !(ended.unwrap().success() && directory.path().join("passed").exists()) {
        panic!(
            "failed; data and logs are in {}",
            directory.keep().display()
        );
    }
}
