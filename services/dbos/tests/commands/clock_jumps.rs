//! System clocks that libfaketime moves by hours.

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use testkit::sql::{connect, eventually, query};
use testkit::{Configs, Home, NodeProcesses, Program, wait_until};
use tokio_postgres::Client;

const JUMPS: &str = "SELECT count(*) FROM dbos.problems WHERE kind = 'clock_jump'";

/// The environment of a process whose clock is moved by the offset in `file`.
pub fn faked(file: &Path) -> [(&'static str, String); 4] {
    [
        ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1".into()),
        ("FAKETIME_TIMESTAMP_FILE", file.display().to_string()),
        ("FAKETIME_CACHE_DURATION", "1".into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ]
}

pub fn set_clock(file: &Path, offset: &str) {
    std::fs::write(file.with_extension("new"), offset).unwrap();
    std::fs::rename(file.with_extension("new"), file).unwrap();
}

fn spawn(nodes: &mut NodeProcesses, id: u64, file: &Path) {
    let variables = faked(file).map(|(name, value)| format!("{name}={value}"));
    nodes.run_by(["env".into()].into_iter().chain(variables).collect());
    nodes.spawn(id);
}

async fn hours_ahead(client: &Client) -> i64 {
    let now = eventually(client, "SELECT extract(epoch FROM now())", |now| {
        !now.is_empty()
    })
    .await;
    let real = UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    ((now.parse::<f64>().unwrap() - real) / 3600.0).round() as i64
}

#[tokio::test]
async fn jumps_under_load_lose_no_commit_and_no_history() {
    let configs = Configs::new(3, 3, 3).with("election_ticks = 60");
    let files = [1, 2, 3].map(|id| configs.dir().join(format!("clock-{id}")));
    let mut nodes = NodeProcesses::new(configs, Program::Dbos);
    for (id, file) in (1..).zip(&files) {
        set_clock(file, "+0");
        spawn(&mut nodes, id, file);
    }
    let client = nodes.connect(1).await;
    nodes.ready(&client).await;
    query(&client, "CREATE TABLE t (k int4 PRIMARY KEY, v int4)").await;
    query(
        &client,
        "INSERT INTO t SELECT n, 0 FROM generate_series(1, 6) n",
    )
    .await;
    let stamp = query(&client, "SELECT stamp FROM dbos.clock").await;
    let (past, mut sum) = (format!("SELECT sum(v) FROM t AS OF SYSTEM TIME {stamp}"), 0);
    for (offsets, reported) in [
        (["+5h", "+0", "+0"], "1"),
        (["-5h"; 3], "3"),
        (["+0"; 3], "0"),
    ] {
        files
            .iter()
            .zip(offsets)
            .for_each(|(file, offset)| set_clock(file, offset));
        let load = async {
            while query(&client, JUMPS).await != reported {
                query(&client, "UPDATE t SET v = v + 1").await;
                sum += 6;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(testkit::PATIENCE, load)
            .await
            .expect("no report; is libfaketime installed?");
        for id in 1..=3 {
            let client = nodes.connect(id).await;
            assert_eq!(hours_ahead(&client).await, 0);
            assert_eq!(
                query(&client, "SELECT sum(v) FROM t").await,
                sum.to_string()
            );
            assert_eq!(query(&client, &past).await, "0");
        }
    }
    // After a reboot with a wrong clock, only the peers know the time.
    nodes.stop(3);
    std::fs::remove_file(nodes.configs().dir().join("3/CLOCK")).unwrap();
    set_clock(&files[2], "+5h");
    spawn(&mut nodes, 3, &files[2]);
    eventually(&client, JUMPS, |count| count == "1").await;
    let client = nodes.connect(3).await;
    assert_eq!(hours_ahead(&client).await, 0);
    eventually(&client, &past, |sum| sum == "0").await;
}

#[tokio::test]
async fn leases_outlast_a_jump_until_the_operator_adopts_it() {
    let home = Home::new();
    let (file, done) = (home.path().join("clock"), home.path().join("done"));
    let up = async || {
        let output = home
            .command(&["up", "--nodes", "1"])
            .envs(faked(&file))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        connect(&format!("postgres://dbos@127.0.0.1:{}/dbos", home.port())).await
    };
    set_clock(&file, "+0");
    let client = up().await;
    let receive = "SELECT count(*) FROM mq.receive('q', 1, 0, 600)";
    query(&client, "SELECT mq.create_queue('q', 1)").await;
    query(&client, "SELECT mq.send('q', 'a')").await;
    assert_eq!(query(&client, receive).await, "1");
    let script = format!("until [ -e {} ]; do sleep 0.1; done", done.display());
    let mut job = home
        .command(&["run", "--", "sh", "-c", &script])
        .spawn()
        .unwrap();
    eventually(&client, "SELECT count(*) FROM sched.running", |count| {
        count == "1"
    })
    .await;

    set_clock(&file, "+5h");
    eventually(&client, JUMPS, |count| count == "1").await;
    assert_eq!(query(&client, receive).await, "0");
    std::fs::write(done, "").unwrap();
    assert!(job.wait().unwrap().success());
    assert_eq!(
        query(&client, "SELECT count(*) FROM sched.attempt").await,
        "1"
    );

    home.dbos(&["down"]);
    let client = up().await;
    assert_eq!(hours_ahead(&client).await, 0);
    let fix = "SELECT fix FROM dbos.problems WHERE kind = 'clock_jump'";
    let fix = eventually(&client, fix, |fix| !fix.is_empty()).await;
    home.dbos(&["down"]);
    let path = fix.split('`').find_map(|part| part.strip_prefix("rm "));
    std::fs::remove_file(path.unwrap()).unwrap();
    assert_eq!(hours_ahead(&up().await).await, 5);
}

#[tokio::test]
async fn a_recovered_node_keeps_its_time() {
    let home = Home::new();
    let (file, data) = (home.path().join("clock"), home.path().join("data"));
    home.dbos(&[
        "cluster",
        "up",
        "--partitions",
        "1",
        "--data",
        data.to_str().unwrap(),
    ]);
    home.dbos(&["sql", "-c", "CREATE TABLE t (k int4 PRIMARY KEY)"]);
    wait_until("the saved time", || data.join("node-1/data/CLOCK").exists());
    home.dbos(&["down"]);
    for lost in ["node-2", "node-3"] {
        std::fs::remove_dir_all(data.join(lost)).unwrap();
    }
    set_clock(&file, "+5h");
    let mut recover = home.command(&["cluster", "recover", "--yes"]);
    let output = recover.envs(faked(&file)).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let client = connect(&format!("postgres://dbos@127.0.0.1:{}/dbos", home.port())).await;
    eventually(&client, JUMPS, |count| count == "1").await;
    assert_eq!(hours_ahead(&client).await, 0);
}
