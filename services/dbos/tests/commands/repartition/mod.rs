//! `dbos cluster repartition`.

mod load;
mod semantics;

use std::process::{Child, Stdio};

use serde_json::Value;
use testkit::Home;
use testkit::sql::{connect, eventually, query, state};
use tokio_postgres::Client;

struct Site(Home);

impl Site {
    fn new(command: &str) -> Self {
        let site = Self(Home::new());
        site.run(command);
        site
    }

    /// The arguments in `line` contain no spaces.
    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.0.dbos(&line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{line} --json"))).unwrap()
    }

    #[track_caller]
    fn refused(&self, line: &str, cause: &str) {
        let ended = self.0.output(&line.split(' ').collect::<Vec<_>>());
        assert_ne!(ended.code, Some(0), "{line}: {ended:?}");
        assert!(ended.stderr.contains(cause), "{line}: {ended:?}");
    }

    fn url(&self, node: u16) -> String {
        let port = self.0.port() + node - 1;
        format!("postgres://dbos@127.0.0.1:{port}/dbos")
    }

    async fn connect(&self, node: u16) -> Client {
        connect(&self.url(node)).await
    }

    fn start(&self, line: &str) -> Running {
        let mut command = self.0.command(&line.split(' ').collect::<Vec<_>>());
        Running(command.stdout(Stdio::null()).spawn().unwrap())
    }
}

/// A command that gets SIGKILL when this is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Waits until the repartitioning has copied all it can, and waits for open transactions.
async fn until_blocked(client: &Client) {
    let deadline = std::time::Instant::now() + testkit::PATIENCE;
    loop {
        let row = client.query_one("REPARTITION STATUS", &[]).await;
        let obstacle = row.map(|row| row.get::<_, Option<String>>("obstacle"));
        if matches!(&obstacle, Ok(Some(text)) if text.contains("open transactions")) {
            return;
        }
        assert!(std::time::Instant::now() < deadline, "{obstacle:?}");
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn jobs_files_and_queues_work_afterwards() {
    let site = Site::new("up --nodes 1 --partitions 1 --durability memory --no-dashboard");
    let (file, text) = (site.0.path().join("file"), "0123456789".repeat(300_000));
    std::fs::write(&file, &text).unwrap();
    site.run(&format!("fs put {} /file", file.display()));
    site.run("queue create orders");
    site.run("queue send orders first");
    site.run("run -- echo before");

    assert_eq!(
        site.json("cluster repartition 3 --pace 100")["changed"],
        true
    );
    assert_eq!(site.run("fs cat /file"), text);
    site.run(&format!("fs put {} /second", file.display()));
    site.run("fs check");
    site.run("queue send orders second");
    for message in ["first", "second"] {
        assert!(site.run("queue receive --ack orders").contains(message));
    }
    assert_eq!(site.run("run -- echo after"), "after\n");
    assert_eq!(site.run("job list --json").lines().count(), 2);

    site.run("down");
    assert!(
        site.run("cluster up --partitions 3")
            .contains("3 partitions")
    );
    assert_eq!(site.json("cluster list")["partitions"], 3);
    assert_eq!(site.run("fs cat /second"), text);

    // A backup holds no number of partitions, in either direction.
    let backup = site.0.path().join("backup");
    site.run(&format!("backup create {} --pace 100", backup.display()));
    site.run("cluster up --name copy --nodes 1 --partitions 1 --durability memory");
    site.run("cluster repartition 2 --name copy");
    site.run(&format!("backup restore {} --name copy", backup.display()));
    assert_eq!(site.json("cluster status --name copy")["partitions"], 2);
    assert_eq!(site.run("fs cat --name copy /second"), text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn bad_requests_are_refused_and_a_move_can_be_cancelled() {
    let site = Site::new("cluster up --nodes 1 --partitions 2 --durability memory");
    let (client, writer) = (site.connect(1).await, site.connect(1).await);
    query(
        &client,
        "CREATE TABLE t (k int PRIMARY KEY); CREATE ROLE ann LOGIN",
    )
    .await;
    query(&client, "INSERT INTO t SELECT generate_series(1, 100)").await;
    site.refused(
        "cluster repartition 1",
        "has 2 partitions, and cannot have fewer",
    );
    site.refused("cluster repartition 1025", "1024");
    let ann = site.url(1).replace("dbos@", "ann@");
    site.refused(
        &format!("cluster repartition 3 --target {ann}"),
        "superuser",
    );
    assert_eq!(site.json("cluster repartition 2")["changed"], false);

    query(&writer, "BEGIN; INSERT INTO t VALUES (101)").await;
    let mut command = site.start("cluster repartition 5");
    until_blocked(&client).await;
    let cause = "is being repartitioned to 5 partitions";
    site.refused("cluster repartition 4", cause);
    site.refused("cluster rollback --yes --to -1s", cause);
    assert!(
        site.run("cluster repartition --cancel")
            .contains("cancelled")
    );
    assert_eq!(command.0.wait().unwrap().code(), Some(1));
    query(&writer, "COMMIT").await;
    assert_eq!(
        query(&client, "SELECT count(*) FROM dbos.partitions").await,
        "2"
    );

    site.run("cluster repartition 3");
    eventually(&client, "SELECT count(*) FROM dbos.partitions", |n| {
        n == "3"
    })
    .await;
    assert_eq!(query(&client, "SELECT sum(k) FROM t").await, "5151");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_statements_take_any_case_spacing_and_comments() {
    let site = Site::new("cluster up --nodes 1 --partitions 2 --durability memory");
    let client = site.connect(1).await;
    for text in ["repartition status", "-- a\n Repartition /* b */ STATUS ;"] {
        let row = client.query_one(text, &[]).await.unwrap();
        assert_eq!(row.get::<_, i64>("partitions"), 2, "{text}");
        client.simple_query(text).await.unwrap();
    }
    assert_eq!(state(&client, "repartition status now").await, "42601");
    assert_eq!(
        state(&client, "SELECT 1; repartition status").await,
        "25001"
    );
}
