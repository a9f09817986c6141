//! `dbos bench workflow` runs every shape on a cluster and on PostgreSQL, and checks its results.

use std::process::{Command, Output};

use serde_json::Value;
use testkit::LocalCluster;
use testkit::sql::connect;
use tokio_postgres::Client;

fn bench(url: &str, options: &str) -> Command {
    let mut command = Command::new(testkit::binary().unwrap());
    command.args(["bench", "workflow", "--json", "--in-flight", "4"]);
    command.args(["--target", url]).args(options.split(' '));
    command
}

fn report(output: Output) -> Value {
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

async fn count(client: &Client, rows: &str) -> i64 {
    let sql = format!("SELECT count(*) FROM {rows}");
    client.query_one(&sql, &[]).await.unwrap().get(0)
}

async fn every_shape_runs(url: &str) {
    let client = connect(url).await;
    let run = |options: &str| report(bench(url, options).output().unwrap());
    run("--duration 100ms");
    let schema = "pg_namespace WHERE nspname = 'bench_workflow'";
    assert_eq!(count(&client, schema).await, 0);

    let stored = "bench_workflow_stored.workflow_status WHERE application_name = 'stored'";
    let applications = "(SELECT DISTINCT application_name \
                        FROM bench_workflow_stored.operation_outputs) AS names";
    for (runs, shape) in (1..).zip(["direct", "queue", "step"]) {
        let report = run(&format!("--shape {shape} --stored 600 --duration 500ms"));
        assert_eq!(report["shape"], shape, "{report}");
        assert_eq!(report["stored"], 600, "{report}");
        assert_eq!(count(&client, stored).await, 600);
        // Each run has recorded steps, and has reused the tables of the one before.
        assert_eq!(count(&client, applications).await, 1 + runs);
    }
    run("--stored 7 --duration 100ms");
    assert_eq!(count(&client, stored).await, 7);
}

#[tokio::test]
async fn every_shape_runs_on_a_cluster() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "4"]).unwrap();
    every_shape_runs(&cluster.url(1)).await;
}

#[tokio::test]
async fn every_shape_runs_on_postgres() {
    every_shape_runs(&testkit::postgres(&[]).url()).await;
}

#[tokio::test]
async fn a_lost_step_fails_the_run() {
    let postgres = testkit::postgres(&[]);
    let url = postgres.url();
    let options = "--shape step --stored 1 --duration 500ms";
    report(bench(&url, options).output().unwrap());
    let lose_first_steps = "
        CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            DELETE FROM operation_outputs WHERE workflow_uuid = NEW.workflow_uuid AND function_id = 1;
            RETURN NULL;
        END $$;
        CREATE TRIGGER lose AFTER INSERT ON bench_workflow_stored.operation_outputs
            FOR EACH ROW EXECUTE FUNCTION lose()";
    let client = connect(&url).await;
    client.batch_execute(lose_first_steps).await.unwrap();

    let output = bench(&url, options).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert!(error.contains("steps: "), "{error}");
    assert!(error.contains("were acknowledged"), "{error}");
}
