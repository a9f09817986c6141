//! What tells the quick build from the others. The long part `quick` runs this on the quick build.

use testkit::Home;

pub fn is_quick_build() -> bool {
    let binary = testkit::binary().unwrap();
    binary.ends_with("quick/dbos") || binary.ends_with("debug/dbos")
}

#[test]
fn only_a_quick_build_says_so_and_warns_of_its_speed() {
    let home = Home::new();
    let version = home.dbos(&["--version"]);
    assert_eq!(
        version.split_whitespace().nth(1),
        Some(env!("CARGO_PKG_VERSION"))
    );
    assert_eq!(
        version.contains("quick build"),
        is_quick_build(),
        "{version}"
    );

    let ended = home.output(&[
        "bench",
        "ipc",
        "--target",
        "tcp",
        "--in-flight",
        "1",
        "--duration",
        "100ms",
        "--json",
    ]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(
        ended.stdout.parse::<serde_json::Value>().is_ok(),
        "{ended:?}"
    );
    assert_eq!(
        ended.stderr.contains("warning: this quick build"),
        is_quick_build(),
        "{ended:?}"
    );
}

#[test]
fn a_build_without_a_peers_client_names_make_build() {
    let ended = Home::new().output(&[
        "bench",
        "ipc",
        "--target",
        "grpc",
        "--in-flight",
        "1",
        "--duration",
        "100ms",
    ]);
    if testkit::binary().unwrap().ends_with("quick/dbos") {
        assert_eq!(ended.code, Some(1), "{ended:?}");
        assert!(
            ended.stderr.contains("no client for grpc: `make build`"),
            "{ended:?}"
        );
    } else {
        assert_eq!(ended.code, Some(0), "{ended:?}");
    }
}
