//! Drivers against the port.

use std::process::Command;
use std::time::Duration;

use chrono::{DateTime, Utc};
use testkit::raw;
use testkit::sql::{connect, query, state, try_connect};
use tokio_postgres::{Client, NoTls};

use super::{SERVE, Server, with_tables};
use crate::fixture::python;

pub const ENDLESS: &str = "SELECT sum(value % 7) FROM range(1000000000000000)";

#[test]
fn psql_and_psycopg_work() {
    let fixture = with_tables();
    let server = Server::start(&mut fixture.command(&SERVE));
    let psql = |url: &str| {
        let mut psql = Command::new("psql");
        let output = psql
            .args(["-X", url, "-c", "SELECT * FROM sample ORDER BY id"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(psql(&server.url("dbos")), psql(&fixture.url));
    let mut check = python(include_str!("check_psycopg.py"));
    assert!(check.arg(server.url("dbos")).status().unwrap().success());
}

#[tokio::test]
async fn the_port_serves_the_extended_protocol_within_bounds() {
    let fixture = with_tables();
    let server = Server::start(fixture.command(&SERVE).args(["--connections-max", "2"]));
    let mut client = connect(&server.url("dbos")).await;
    let kernel = connect(&fixture.url).await;
    parameters_get_their_types(&client, &kernel).await;
    a_suspended_query_keeps_its_snapshot(&mut client, &kernel).await;
    a_query_can_be_cancelled(&client).await;

    let mut second = raw::Client::connect(server.port);
    let replies = second.run("SELECT nothing").run("SELECT 1").sync().ask();
    assert_eq!(raw::kinds(&replies), "EZ");
    let refused = try_connect(&server.url("dbos")).await.unwrap_err();
    assert_eq!(refused.code().unwrap().code(), "53300");
    // A client that leaves ends its query, and frees its place.
    second.query(ENDLESS).send();
    drop(second);
    let admitted = async { while try_connect(&server.url("dbos")).await.is_err() {} };
    tokio::time::timeout(testkit::PATIENCE, admitted)
        .await
        .unwrap();
}

async fn parameters_get_their_types(client: &Client, kernel: &Client) {
    let at: DateTime<Utc> = "2026-01-31T11:00:00Z".parse().unwrap();
    let sql = "SELECT large, at, $4::int + 1, $5 FROM sample WHERE id = $1 AND at = $2 AND data = $3 LIMIT $6";
    let (text, data) = ("'' \\'; --", vec![0_u8, 255]);
    let row = client
        .query_one(sql, &[&1, &at, &data, &41, &text, &1_i64])
        .await
        .unwrap();
    let found = (row.get(0), row.get(1), row.get(2), row.get(3));
    assert_eq!(found, (9_007_199_254_740_993_i64, at, 42_i64, text));

    let prepared = client.prepare("SELECT * FROM heap").await.unwrap();
    kernel
        .batch_execute("ALTER TABLE heap ADD more text")
        .await
        .unwrap();
    let changed = client.query(&prepared, &[]).await.unwrap_err();
    assert_eq!(changed.code().unwrap().code(), "0A000");
}

async fn a_suspended_query_keeps_its_snapshot(client: &mut Client, kernel: &Client) {
    let transaction = client.transaction().await.unwrap();
    let portal = transaction.bind("SELECT n FROM grid", &[]).await.unwrap();
    let fetch = async |count| {
        transaction
            .query_portal(&portal, count)
            .await
            .map(|rows| rows.len())
    };
    assert_eq!(fetch(1).await.unwrap(), 1);
    kernel.batch_execute("DELETE FROM grid").await.unwrap();
    assert_eq!(fetch(998).await.unwrap(), 998);
    assert_eq!(
        query(transaction.client(), "SELECT count(*) FROM grid").await,
        "0"
    );
    assert_eq!(fetch(1).await.unwrap_err().code().unwrap().code(), "55000");
}

async fn a_query_can_be_cancelled(client: &Client) {
    let mut running = std::pin::pin!(state(client, ENDLESS));
    let ended = loop {
        match tokio::time::timeout(Duration::from_secs(1), &mut running).await {
            Ok(ended) => break ended,
            Err(_) => client.cancel_token().cancel_query(NoTls).await.unwrap(),
        }
    };
    assert_eq!(ended, "57014");
    testkit::sql::eventually(client, "SELECT count(*) FROM sample", |count| count == "4").await;
}
