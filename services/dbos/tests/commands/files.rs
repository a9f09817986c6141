//! `dbos fs` where names are taken, or end with a slash.

use std::io::{Read, Write};
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use testkit::LocalCluster;

#[test]
fn files_are_replaced_whole_or_not_at_all() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "1"]).unwrap();
    cluster.dbos(&["fs", "install"]).unwrap();
    an_interrupted_put_leaves_nothing(&cluster);
    a_file_is_replaced_where_that_is_asked_for(&cluster);
    cluster.dbos(&["fs", "rm", "/a"]).unwrap();
    a_file_that_is_replaced_meanwhile_is_no_end_and_gets_no_rest(&cluster);
    what_cannot_be_removed_is_in_no_files_way(&cluster);
}

fn a_file_is_replaced_where_that_is_asked_for(cluster: &LocalCluster) {
    let run = |line: &str| cluster.dbos(&line.split(' ').collect::<Vec<_>>());
    let [passwd, group] =
        ["/etc/passwd", "/etc/group"].map(|path| std::fs::read_to_string(path).unwrap());
    run("fs put --block-size 1000 /etc/passwd /a").unwrap();
    let stat = run("fs stat /a").unwrap();
    assert!(stat.contains("in blocks of 1000,"), "{stat}");
    run("fs put /etc/group /a").unwrap_err();
    run("fs put --force /etc/group /a").unwrap();
    assert_eq!(run("fs cat /a").unwrap(), group);
    run("fs put /etc/passwd /b").unwrap();
    run("fs mv --force /b /a").unwrap();
    assert_eq!(run("fs cat /a").unwrap(), passwd);

    run("fs mkdir /d/").unwrap();
    run("fs mkdir /d/a").unwrap();
    run("fs mv --force /a /d").unwrap_err();
    run("fs rm /d/a").unwrap();
    run("fs put --force /etc/group /d").unwrap();
    run("fs rm /d/group").unwrap();
    run("fs mv /d/ /e").unwrap();
    run("fs rm /e/").unwrap();
    let left = run("fs ls --all --json").unwrap();
    assert_eq!(left.lines().count(), 1, "{left}");
}

fn an_interrupted_put_leaves_nothing(cluster: &LocalCluster) {
    let files = || cluster.dbos(&["fs", "ls", "--all", "--json"]).unwrap();
    let mut put = cluster.command(&["fs", "put", "-", "/file"]);
    let mut put = put.stdin(Stdio::piped()).spawn().unwrap();
    // It waits for what does not come.
    let _input = put.stdin.take();
    while files().is_empty() {
        assert!(put.try_wait().unwrap().is_none(), "it ended");
    }
    kill_process(Pid::from_child(&put), Signal::INT).unwrap();
    assert_eq!(put.wait().unwrap().code(), Some(130));
    assert_eq!(files(), "");
}

fn a_file_that_is_replaced_meanwhile_is_no_end_and_gets_no_rest(cluster: &LocalCluster) {
    let run = |line: &str| cluster.dbos(&line.split(' ').collect::<Vec<_>>());
    let group = std::fs::read_to_string("/etc/group").unwrap();
    run("fs put /etc/group /big").unwrap();
    run("fs truncate /big 3000000").unwrap();
    run("fs put /etc/group /a").unwrap();
    let mut cat = cluster.command(&["fs", "cat", "/big"]);
    let mut cat = cat.stdout(Stdio::piped()).spawn().unwrap();
    let mut output = cat.stdout.take().unwrap();
    // The rest of its first piece does not fit into the pipe.
    output.read_exact(&mut [0]).unwrap();
    run("fs mv --force /a /big").unwrap();
    std::io::copy(&mut output, &mut std::io::sink()).unwrap();
    assert_eq!(cat.wait().unwrap().code(), Some(6));

    run("fs put /etc/group /a").unwrap();
    let mut append = cluster.command(&["fs", "append", "-", "/big"]);
    let mut append = append.stdin(Stdio::piped()).spawn().unwrap();
    let mut input = append.stdin.take().unwrap();
    input.write_all(&vec![b'x'; dbfs::WRITE_MAX]).unwrap();
    while !run("fs stat /big").unwrap().contains("version 2,") {
        assert!(append.try_wait().unwrap().is_none(), "it ended");
    }
    run("fs mv --force /a /big").unwrap();
    input.write_all(b"rest").unwrap();
    drop(input);
    assert_eq!(append.wait().unwrap().code(), Some(1));
    assert_eq!(run("fs cat /big").unwrap(), group);
}

fn what_cannot_be_removed_is_in_no_files_way(cluster: &LocalCluster) {
    let run = |args: &[&str]| cluster.dbos(args).unwrap();
    run(&["fs", "mkdir", "/d"]);
    // No program knows what this is.
    run(&["sql", "-c", "UPDATE directory SET kind = 9"]);
    run(&["fs", "put", "/etc/passwd", "/a"]);
}
