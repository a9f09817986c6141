//! The confirmation of `cluster destroy`.

use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};

use testkit::Home;

/// A home with the clusters `a`, `b` and `c`, each only a directory that `destroy` would remove.
fn three_clusters() -> Home {
    let home = Home::new();
    for name in ["a", "b", "c"] {
        let directory = home.path().join("dbos").join(name);
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join(".dbos-cluster"), name).unwrap();
    }
    home
}

fn remaining(home: &Home) -> String {
    let exists = |name: &&str| home.path().join("dbos").join(name).exists();
    ["a", "b", "c"].into_iter().filter(exists).collect()
}

#[test]
fn without_a_terminal_only_the_flag_is_consent() {
    let home = three_clusters();
    for flag in ["--name=a", "--all"] {
        let closed = home.output(&["cluster", "destroy", flag]);
        assert_eq!(closed.code, Some(2), "{closed:?}");
        assert!(closed.stderr.contains("cluster a: "), "{closed:?}");
        assert!(closed.stderr.contains("pass --yes"), "{closed:?}");

        let mut command = home.command(&["cluster", "destroy", flag]);
        let mut silent = command.stdin(Stdio::piped()).spawn().unwrap();
        let _open = silent.stdin.take();
        assert_eq!(silent.wait().unwrap().code(), Some(2));
    }
    let both = home.output(&["cluster", "destroy", "--all", "--name=a", "--yes"]);
    assert_eq!(both.code, Some(2), "{both:?}");
    assert_eq!(remaining(&home), "abc");

    let mut command = home.command(&["cluster", "destroy", "--yes"]);
    let destroyed = command.env("DBOS_CLUSTER_URL", "b").status().unwrap();
    assert!(destroyed.success());
    assert_eq!(remaining(&home), "ac");
}

#[test]
fn at_a_terminal_only_a_yes_destroys() {
    for (flag, input, code, kept) in [
        ("--name=a", "n\n", 1, "abc"),
        ("--name=a", "\n", 1, "abc"),
        // Ctrl-D.
        ("--name=a", "\x04", 1, "abc"),
        ("--name=a", "YES\n", 0, "bc"),
        ("--all", "n\ny\nmaybe\n", 1, "ac"),
    ] {
        let home = three_clusters();
        let line = format!("{} cluster destroy {flag}", env!("CARGO_BIN_EXE_dbos"));
        let mut terminal = Command::new("script");
        terminal.args(["-qec", &line, "/dev/null"]);
        terminal.envs(home.environment()).stdout(Stdio::piped());
        let mut destroy = terminal.stdin(Stdio::piped()).spawn().unwrap();
        let mut keyboard = destroy.stdin.take().unwrap();
        keyboard.write_all(input.as_bytes()).unwrap();
        let ended = destroy.wait_with_output().unwrap();
        let shown = String::from_utf8_lossy(&ended.stdout);
        assert!(shown.contains("cluster a: destroy"), "{shown}");
        assert_eq!(ended.status.code(), Some(code), "{input:?}: {shown}");
        assert_eq!(remaining(&home), kept, "{flag} with {input:?}");
    }
}
