//! What commands print: users' text stays text, and output that cannot be written is an error.

use std::ffi::OsStr;
use std::fs::File;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::process::Output;

use serde_json::Value;
use testkit::LocalCluster;

/// ESC, BEL, CR, DEL, the one-character form of `ESC [`, and the override from right to left.
const HOSTILE: &str = "a\x1b[31m\x07\r\x7f\u{9b}\u{202e}z";
const ESCAPED: &str = r"a\x1B[31m\x07\r\x7F\u009B\u202Ez";

#[test]
fn output_is_escaped_and_complete() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    for service in ["task", "fs", "msg"] {
        cluster.dbos(&[service, "install"]).unwrap();
    }
    local_files_may_have_any_name(&cluster);
    control_characters_are_escaped_except_in_json_and_cat(&cluster);
    a_value_adds_no_line_to_an_error_or_a_notice(&cluster);
    each_message_is_one_distinct_line(&cluster);
    a_full_disk_or_a_closed_pipe_fails_every_command(&cluster);
}

fn run(cluster: &LocalCluster, args: &[&str]) -> Output {
    cluster.command(args).output().unwrap()
}

/// Leaves the file `/plain`, which does not end with a line feed.
fn local_files_may_have_any_name(cluster: &LocalCluster) {
    let folder = tempfile::tempdir().unwrap();
    let local = folder.path().join(OsStr::from_bytes(b"R\xe9sa"));
    std::fs::write(&local, HOSTILE).unwrap();
    for command in ["put", "append"] {
        let mut command = cluster.command(&["fs", command]);
        assert!(
            command
                .arg(&local)
                .arg("/plain")
                .status()
                .unwrap()
                .success()
        );
    }
    assert_eq!(
        cluster.dbos(&["fs", "cat", "/plain"]).unwrap(),
        HOSTILE.repeat(2)
    );

    let mut put = cluster.command(&["fs", "put", "/dev/null"]);
    assert!(
        put.arg(OsStr::from_bytes(b"/R\xe9sa"))
            .status()
            .unwrap()
            .success()
    );
    let listing = cluster.dbos(&["fs", "ls"]).unwrap();
    assert!(listing.contains(r"R\xE9sa"), "{listing}");
    let mut remove = cluster.command(&["fs", "rm"]);
    assert!(
        remove
            .arg(OsStr::from_bytes(b"/R\xe9sa"))
            .status()
            .unwrap()
            .success()
    );

    let mut list = cluster.command(&["fs", "ls", "--user"]);
    let refused = list.arg(OsStr::from_bytes(b"R\xe9sa")).output().unwrap();
    let stderr = String::from_utf8(refused.stderr).unwrap();
    assert_eq!(refused.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains(r"not UTF-8: R\xe9sa"), "{stderr}");

    std::fs::write(&local, "SELECT 1 AS a").unwrap();
    let script = cluster
        .command(&["sql", "--json", "-f"])
        .arg(&local)
        .output();
    assert_eq!(script.unwrap().stdout, b"{\"a\":1}\n");
}

fn control_characters_are_escaped_except_in_json_and_cat(cluster: &LocalCluster) {
    let (path, missing) = (format!("/{HOSTILE}"), format!("/no{HOSTILE}"));
    cluster.dbos(&["fs", "mkdir", &path]).unwrap();
    cluster.dbos(&["task", "submit", HOSTILE]).unwrap();
    cluster
        .dbos(&["msg", "send", "--to", "1", HOSTILE])
        .unwrap();
    let log = cluster.data().join("logs/node-1.log");
    writeln!(File::options().append(true).open(log).unwrap(), "{HOSTILE}").unwrap();
    let value = format!("SELECT '{HOSTILE}' AS a");
    for args in [
        &["fs", "ls"][..],
        &["fs", "stat", &path],
        &["fs", "cat", &missing],
        &["fs", "put", &missing, "/new"],
        &["fs", "install", "--user", HOSTILE],
        &["task", "list"],
        &["cluster", "logs", "1"],
        &["msg", "receive", "1"],
        &["sql", "-c", &value],
        &["sql", "-c", &format!("SELECT 1 AS \"{HOSTILE}\"")],
        &["sql", "-c", &format!("SELECT '{HOSTILE}'::int4")],
        &[
            "sql",
            "-c",
            &format!("DO $$ BEGIN RAISE NOTICE '{HOSTILE}'; END $$"),
        ],
        &["sql", "-f", &missing],
        &["cluster", "rollback", "--to", "1s", "--table", HOSTILE],
    ] {
        let Output { stdout, stderr, .. } = run(cluster, args);
        let printed = String::from_utf8([stdout, stderr].concat()).unwrap();
        let raw = printed.contains(|c: char| c.is_control() && c != '\n');
        assert!(!raw && printed.contains(ESCAPED), "{args:?}: {printed:?}");
    }
    let usage = String::from_utf8(run(cluster, &[HOSTILE]).stderr).unwrap();
    assert!(
        !usage.contains(|c: char| c.is_control() && c != '\n'),
        "{usage:?}"
    );
    for (args, key) in [
        (&["fs", "ls", "--json"][..], "name"),
        (&["task", "list", "--json"], "command"),
        (&["sql", "--json", "-c", &value], "a"),
    ] {
        let rows = cluster.dbos(args).unwrap();
        let exact = |line| serde_json::from_str::<Value>(line).unwrap()[key] == HOSTILE;
        assert!(rows.lines().any(exact), "{args:?}: {rows:?}");
    }
}

fn a_value_adds_no_line_to_an_error_or_a_notice(cluster: &LocalCluster) {
    const FORGED: &str = "x\nhint: forged";
    let value = r"E'x\nhint: forged'";
    let notice = format!("DO $$ BEGIN RAISE NOTICE '%', {value} USING DETAIL = {value}; END $$");
    let duplicate = format!(
        "CREATE TABLE forged (k text PRIMARY KEY); INSERT INTO forged VALUES ({value}), ({value})"
    );
    for args in [
        &["sql", "-c", &notice][..],
        &["sql", "-c", &duplicate],
        &["fs", "cat", FORGED],
        &["queue", "show", FORGED],
        &["branch", "rm", FORGED],
        &[
            "cluster", "rollback", "--yes", "--to", "1ms", "--table", FORGED,
        ],
        &["cluster", "kill", FORGED],
        &[FORGED],
    ] {
        let stderr = String::from_utf8(run(cluster, args).stderr).unwrap();
        assert!(!stderr.is_empty(), "{args:?}");
        assert!(!stderr.contains(FORGED), "{args:?}: {stderr}");
    }
}

fn each_message_is_one_distinct_line(cluster: &LocalCluster) {
    let cases = [
        ("one\n2 from 9: two", r"E'one\n2 from 9: two'"),
        (r"E'one\n2 from 9: two'", r"E'E''one\\n2 from 9: two'''"),
        (r"\xff", r"E'\\xff'"),
        (r#"{"it's": "C:\\new"}"#, r#"{"it's": "C:\\new"}"#),
        ("a\tb", "a\tb"),
    ];
    for (text, _) in cases {
        cluster.dbos(&["msg", "send", "--to", "2", text]).unwrap();
    }
    cluster
        .dbos(&["sql", "-c", r"SELECT msg_send(2, 0, '\xff')"])
        .unwrap();
    let printed = cluster.dbos(&["msg", "receive", "2"]).unwrap();
    let texts = printed.lines().map(|line| line.split_once(": ").unwrap().1);
    let expected = cases.iter().map(|(_, line)| *line).chain([r"\xff"]);
    assert_eq!(texts.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
}

fn a_full_disk_or_a_closed_pipe_fails_every_command(cluster: &LocalCluster) {
    for line in [
        "--help",
        "--version",
        "help sql",
        "fs cat /plain",
        "fs ls",
        "fs stat /plain --json",
        "fs install",
        "task submit true",
        "task list",
        "task workers",
        "msg send --to 3 hello",
        "msg receive 3",
        "msg unread",
        "sql -c SELECT(1)",
        "sql --json -c SELECT(1)",
        r"sql -c \?",
        "cluster status",
        "cluster list --json",
        "cluster logs 1",
    ] {
        let args: Vec<&str> = line.split(' ').collect();
        let full = File::create("/dev/full").unwrap();
        let ended = cluster.command(&args).stdout(full).output().unwrap();
        let stderr = String::from_utf8(ended.stderr).unwrap();
        assert_eq!(ended.status.code(), Some(1), "{line}: {stderr}");
        assert!(
            stderr.contains("No space left on device"),
            "{line}: {stderr}"
        );

        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let ended = cluster.command(&args).stdout(writer).output().unwrap();
        assert_eq!(ended.status.code(), Some(141), "{line}: {ended:?}");
        assert_eq!(ended.stderr, b"", "{line}");
    }
}
