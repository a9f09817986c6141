//! The package's systemd unit, in a QEMU guest that has the host's systemd.

use std::path::Path;
use std::process::Command;

use super::{build_image, succeed};

#[test]
#[ignore = "boots a guest"]
fn long_tasks_are_a_failure_domain_of_their_own() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/commands/boot");
    let output = succeed(Command::new(folder.join("systemd.sh")).arg(build_image("systemd-image")));
    let console = String::from_utf8_lossy(&output.stdout);
    let results = console
        .lines()
        .filter_map(|line| Some(line.split_once("result: ")?.1.trim()));
    let expected = [
        "groups main node worker tasks",
        "scores -500 1000",
        "beyond the machine out_of_memory",
        "beyond the limit out_of_memory",
        "after a nested group exit",
        "sandbox 1",
        "sandbox beyond the limit out_of_memory",
        "fork bomb failed",
        "same node yes",
        "same node after the reload no",
        "same service yes",
        "restarts of the unit 0",
        "stop success",
    ];
    assert_eq!(Vec::from_iter(results), expected, "{console}");
}
