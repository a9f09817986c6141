//! Restarts over SQL. Each machine is a home with a loopback address of its own.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use kernel_db::node::NodeConfig;
use serde_json::Value;
use testkit::{Configs, Home, NodeThread, wait_until};

use super::machines::join;
use super::{SMALL, command, fails, file, issue, json, ok, run, sql, text};

const DBOS: &str = env!("CARGO_BIN_EXE_dbos");
const STARTS: &str = "SELECT string_agg(started_at::text, ';' ORDER BY node_id) \
    FROM dbos.node_health HAVING count(started_at) = count(*)";

/// When each node started, once all of them respond.
fn starts(home: &Home) -> Vec<String> {
    let mut starts = String::new();
    wait_until("all nodes respond", || {
        starts = sql(home, STARTS);
        starts.contains(':')
    });
    starts.split(';').map(str::to_owned).collect()
}

fn pid(home: &Home) -> Value {
    json(home, "cluster status")["nodes"][0]["pid"].clone()
}

#[test]
fn any_machine_restarts_any_node_while_the_others_are_healthy() {
    let homes = [(); 3].map(|()| Home::new());
    let [first, second, third] = &homes;
    let init = json(first, &format!("cluster init --listen 127.0.0.2 {SMALL}"));
    let (address, token) = (text(&init["address"]), text(&init["token"]));
    ok(&mut join(second, &address, "127.0.0.3", &token));
    ok(&mut join(third, &address, "127.0.0.4", &token));
    sql(
        first,
        "CREATE TABLE t (k int PRIMARY KEY); CREATE ROLE ann LOGIN",
    );
    sql(first, "INSERT INTO t SELECT generate_series(1, 100)");
    let (pids, before) = (homes.each_ref().map(pid), starts(first));

    assert_eq!(json(third, "cluster restart 1")["node"], 1);
    let after_one = starts(first);
    assert_ne!(after_one[0], before[0]);
    assert_eq!(after_one[1..], before[1..]);

    // One wrong file keeps all nodes from restarting.
    let config = file(third, "node-3/config.toml");
    let correct = fs::read_to_string(&config).unwrap();
    fs::write(&config, correct.replacen("tick_ms = ", "tick_ms = 9999", 1)).unwrap();
    let mut rolling = command(first, "cluster restart --rolling");
    fails(&mut rolling, "tick_ms = 999950 must be between");
    fs::write(&config, correct.replacen("\"data\"", "\"other\"", 1)).unwrap();
    fails(&mut rolling, "changes data_dir");
    fs::write(&config, correct).unwrap();
    fails(&mut command(first, "cluster restart 9"), "no node 9");
    let ann = issue(first, "ann", "ann", "1h");
    let mut as_ann = first.command(&["cluster", "restart", "2", "--target", &ann]);
    fails(&mut as_ann, "must be superuser");
    assert_eq!(starts(first), after_one);

    // The URL names one node, which restarts too.
    let url = text(&json(second, "cluster status")["nodes"][0]["url"]);
    let elsewhere = Home::new();
    let restarted = elsewhere.dbos(&["cluster", "restart", "--rolling", "--target", &url]);
    assert_eq!(restarted.lines().count(), 3, "{restarted}");
    let after_all = starts(first);
    assert!(
        after_all
            .iter()
            .zip(&after_one)
            .all(|(new, old)| new != old)
    );
    assert_eq!(homes.each_ref().map(pid), pids);

    run(third, "cluster kill 3");
    let ask = |node| first.command(&["sql", "-c", &format!("SELECT dbos_restart_node({node})")]);
    fails(&mut ask(2), "node 2 cannot restart: node ");
    fails(&mut ask(3), "node 3 ");
    let problem = "SELECT problem FROM dbos.node_health WHERE node_id = 3";
    assert_eq!(sql(first, problem), "does not respond");
    run(third, "cluster restart 3");
    assert_eq!(starts(first)[..2], after_all[..2]);
    assert_eq!(sql(third, "SELECT count(*) FROM t"), "100");
}

/// Points the link at another file, as a package manager would.
fn install(link: &Path, program: &Path) {
    let _ = fs::remove_file(link);
    symlink(program, link).unwrap();
}

fn script(home: &Home, name: &str, body: &str) -> PathBuf {
    let (source, path) = (home.path().join("source"), home.path().join(name));
    fs::write(&source, format!("#!/bin/sh\n{body}\n")).unwrap();
    fs::set_permissions(&source, fs::Permissions::from_mode(0o755)).unwrap();
    // Another test's fork may hold the source open for writing, which would keep it from running.
    ok(Command::new("cp").arg(&source).arg(&path));
    path
}

#[test]
fn a_node_restarts_from_the_installed_program_only_if_that_runs() {
    let home = Home::new();
    let link = home.path().join("installed");
    install(&link, Path::new(DBOS));
    let mut init = Command::new(&link);
    init.args(format!("cluster init --listen 127.0.0.2 {SMALL}").split(' '));
    ok(init.envs(home.environment()));
    let (process, before) = (pid(&home), starts(&home));
    let mut restart = command(&home, "cluster restart 1");

    fs::remove_file(&link).unwrap();
    fails(&mut restart, "installed: No such file");
    install(
        &link,
        &script(&home, "broken", "echo no such library; exit 127"),
    );
    fails(&mut restart, "no such library");
    install(&link, &script(&home, "other", "true"));
    fails(&mut restart, "is not a dbos program");
    install(&link, Path::new(DBOS));
    let versions = file(&home, "node-1/data/PROTOCOL");
    let stored = fs::read(&versions).unwrap();
    for (floor, cause) in [(999, "needs protocol version"), (1, "runs only beside")] {
        fs::write(&versions, format!("floor {floor}\nactive 1\n")).unwrap();
        fails(&mut restart, cause);
    }
    fs::write(&versions, stored).unwrap();
    assert_eq!(starts(&home), before);

    let upgraded = format!("VERSION=next exec '{DBOS}' \"$@\"");
    install(&link, &script(&home, "next", &upgraded));
    ok(&mut restart);
    assert_eq!(pid(&home), process);
    let environment = fs::read(format!("/proc/{process}/environ")).unwrap();
    assert!(String::from_utf8_lossy(&environment).contains("VERSION=next"));
    let log = fs::read_to_string(file(&home, "logs/node-1.log")).unwrap();
    assert_eq!(log.matches(" stopped").count(), 1, "{log}");
}

#[tokio::test]
async fn a_node_inside_another_program_refuses_to_restart() {
    let configs = Configs::new(1, 1, 1).with("durability = 'memory'");
    let node = NodeThread::start(configs, |path, stop| {
        kernel_db::node::run(NodeConfig::load(path)?, stop)
    });
    node.ready().await;
    let client = node.connect().await;
    let refused = client.batch_execute("SELECT dbos_restart_node(1)").await;
    let refused = refused.unwrap_err();
    let refused = refused.as_db_error().unwrap();
    assert_eq!(refused.code().code(), "0A000");
    assert!(refused.message().contains("inside another program"));
}
