//! The confirmation of `cluster destroy`.

use std::fs;
use std::io::Write;
use std::process::Stdio;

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
fn piped_answers_decide_what_is_destroyed() {
    for (flags, input, code, kept) in [
        ("--name=a", "n\n", 0, "abc"),
        ("--name=a", "no", 0, "abc"),
        ("--name=a", "\n", 0, "abc"),
        ("--name=a", "maybe\n", 2, "abc"),
        ("--name=a", "YES\r\n", 0, "bc"),
        ("--name=a", "", 0, "bc"),
        ("--all", "n\n", 0, "abc"),
        ("--all", "n\ny\n", 0, "ac"),
        ("--all", "y\n", 0, ""),
        ("--all", "", 0, ""),
    ] {
        let home = three_clusters();
        let mut command = home.command(&["cluster", "destroy", flags]);
        let mut destroy = command.stdin(Stdio::piped()).spawn().unwrap();
        let mut stdin = destroy.stdin.take().unwrap();
        stdin.write_all(input.as_bytes()).unwrap();
        drop(stdin);
        assert_eq!(destroy.wait().unwrap().code(), Some(code), "{input:?}");
        assert_eq!(remaining(&home), kept, "{flags} with {input:?}");
    }
}

#[test]
fn a_script_whose_input_stays_open_and_silent_does_not_hang() {
    let home = three_clusters();
    let mut command = home.command(&["cluster", "destroy", "--all"]);
    let mut destroy = command.stdin(Stdio::piped()).spawn().unwrap();
    let _open = destroy.stdin.take();
    assert!(destroy.wait().unwrap().success());
    assert_eq!(remaining(&home), "");
}
