use kernel_db::node::WhenFull;
use tokio_postgres::Client;

use super::{listing, started};
use crate::cluster::{eventually, query, state};

const BYTES_MAX: u64 = 64 << 10;
const STATE: &str = "SELECT concat_ws(' ', first_position, last_position, is_full) \
                     FROM dbos.provenance_partitions WHERE partition_id = 0";

/// One event of 50 kB in partition 0.
async fn insert_large(client: &Client, number: u32) {
    let key = 2 * number;
    query(
        client,
        &format!("INSERT INTO t VALUES ({key}, repeat('x', 50000))"),
    )
    .await;
}

async fn feed(client: &Client, after: &str) -> String {
    let rows = format!("dbos_provenance_feed(0, {after}, 9)");
    let sql = format!("SELECT string_agg(concat_ws(' ', position, kind, lost), '; ') FROM {rows}");
    query(client, &sql).await
}

#[tokio::test]
async fn writers_are_refused_while_a_consumer_is_too_far_behind() {
    let (_cluster, client) = started("write_data", |c| c.provenance_bytes_max = BYTES_MAX).await;
    query(&client, "SELECT dbos_provenance_ack('slow', 0, 0)").await;
    insert_large(&client, 1).await;
    insert_large(&client, 2).await;
    eventually(&client, STATE, |state| state == "1 2 t").await;
    for sql in [
        "INSERT INTO t VALUES (10)",
        "INSERT INTO t VALUES (10), (11)",
        "INSERT INTO t SELECT g, repeat('x', 50000) FROM generate_series(10, 200) g",
    ] {
        assert_eq!(state(&client, sql).await, "53400", "{sql}");
    }
    query(&client, "INSERT INTO t VALUES (13)").await;
    assert_eq!(query(&client, "SELECT count(*) FROM t").await, "3");
    assert_eq!(feed(&client, "0").await, "1 insert; 2 insert");

    query(&client, "SELECT dbos_provenance_ack('slow', 0, 1)").await;
    eventually(&client, STATE, |state| state == "2 2 f").await;
    query(&client, "INSERT INTO t VALUES (10)").await;
    assert_eq!(feed(&client, "1").await, "2 insert; 3 insert");
    assert_eq!(feed(&client, "0").await, "1 expired 1; 2 insert; 3 insert");
    assert_eq!(feed(&client, "NULL").await, "2 insert; 3 insert");
}

#[tokio::test]
async fn by_a_setting_the_gap_is_recorded_instead() {
    let (_cluster, client) = started("write_data", |config| {
        config.provenance_bytes_max = BYTES_MAX;
        config.provenance_when_full = WhenFull::Gap;
    })
    .await;
    query(&client, "SELECT dbos_provenance_ack('slow', 0, 0)").await;
    insert_large(&client, 1).await;
    insert_large(&client, 2).await;
    eventually(&client, STATE, |state| state == "2 3 f").await;
    assert_eq!(feed(&client, "0").await, "1 expired 1; 2 insert; 3 gap 1");

    let gap = "SELECT at FROM dbos.provenance_events WHERE kind = 'gap'";
    let at = format!("'{}'::timestamptz", query(&client, gap).await);
    for (period, lost) in [
        ("'-infinity', 'infinity'".to_owned(), "1"),
        (format!("{at}, 'infinity'"), "1"),
        (format!("'-infinity', {at}"), "0"),
        (format!("{at} + interval '1 microsecond', 'infinity'"), "0"),
    ] {
        let sql = format!("SELECT * FROM dbos_provenance_lost({period})");
        assert_eq!(query(&client, &sql).await, lost, "{period}");
    }
}

#[tokio::test]
async fn old_events_expire_once_no_consumer_needs_them() {
    let (mut cluster, client) = started("write_data", |c| c.provenance_retention_s = 1).await;
    query(&client, "SELECT dbos_provenance_ack('slow', 0, 0)").await;
    query(&client, "INSERT INTO t VALUES (2), (3)").await;
    eventually(&client, &listing("key->>'k'", "true"), |keys| keys == "2").await;
    let written = query(&client, "SELECT at FROM dbos.provenance_events").await;
    query(&client, "SELECT dbos_provenance_drop_consumer('slow')").await;
    eventually(&client, STATE, |state| state == "2 1 f").await;

    // Positions continue after a restart, although no page is left.
    cluster.kill(1);
    cluster.spawn(1);
    let client = cluster.connect(1).await;
    cluster.ready(&client).await;
    query(&client, "SELECT dbos_provenance_ack('new', 0, 1)").await;
    // The page was removed at least a second after it was written.
    let removed = format!(
        "SELECT removed_until BETWEEN '{written}' AND now() - interval '1 s' \
         FROM dbos.provenance_partitions WHERE partition_id = 0"
    );
    assert_eq!(query(&client, &removed).await, "t");
    query(&client, "INSERT INTO t VALUES (4)").await;
    assert_eq!(feed(&client, "1").await, "2 insert");
}
