//! What `make` compiles, and what it says when it cannot compile.

use std::path::Path;
use std::process::Command;

use tidy::root;

/// The standard error of the check that precedes every build, which must fail.
fn refusal(variables: &[(&str, &str)]) -> String {
    let output = Command::new("scripts/build/toolchain.sh")
        .arg(".")
        .current_dir(root())
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_wrong_compiler_is_named() {
    for (variable, value, cause) in [
        ("CXX", "false", "RocksDB needs C++20, which 'false' cannot"),
        ("CXX", "g++ -U__cpp_using_enum", "install g++ 11 or newer"),
        ("CC", "no-such-compiler", "C compiler 'no-such-compiler'"),
        ("RUSTC", "false", "rustc does not run"),
        ("CARGO", "no-such-cargo", "no cargo in PATH"),
    ] {
        let stderr = refusal(&[(variable, value)]);
        assert!(stderr.contains(cause), "{variable}={value}: {stderr}");
    }
}

#[test]
fn crates_that_cannot_be_downloaded_are_named() {
    let empty = Path::new(env!("CARGO_TARGET_TMPDIR")).join("empty-cargo-home");
    let stderr = refusal(&[
        ("CARGO_HOME", empty.to_str().unwrap()),
        ("CARGO_NET_OFFLINE", "true"),
        ("CARGO", "env cargo"),
    ]);
    assert!(stderr.contains("cannot download the crates"), "{stderr}");
}

/// The commands of a goal, without running them.
fn commands_of(goal: &str) -> String {
    let output = Command::new("make")
        .args(["--dry-run", goal])
        .current_dir(root())
        .env_remove("MAKEFLAGS")
        .env_remove("SUDO_USER")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn what_is_shipped_or_measured_is_the_release_build() {
    for goal in [
        "build",
        "install",
        "dist",
        "image",
        "repro",
        "bench-budgets",
        "bench-mount",
    ] {
        let commands = commands_of(goal);
        assert!(
            commands.contains("build --release --locked --bin dbos --bin dbos-server"),
            "{goal}"
        );
        for quick in ["quick", "with-rocksdb.sh", "--no-default-features"] {
            assert!(!commands.contains(quick), "{goal}: {commands}");
        }
    }
    assert!(!commands_of("demo").contains("--release"));
}

fn compiles(package: &str, selection: &[&str]) -> bool {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--edges", "normal", "--prefix", "none"])
        .args(selection)
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.contains(&format!("\n{package} v"))
}

#[test]
fn only_the_quick_build_lacks_the_peers_clients() {
    for client in ["tonic", "redis", "async-nats"] {
        assert!(!compiles(client, &["--workspace", "--no-default-features"]));
        assert!(compiles(client, &["--package", "dbos"]));
        assert!(compiles(client, &["--package", "paper-repro"]));
    }
}
