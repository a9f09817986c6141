//! A small join of spread tables fetches the rows of each table in one round.

use std::time::Duration;

use kernel_db::node::Durability;
use tokio_postgres::Client;

use crate::cluster::{query, stamp};
use crate::short_reads::{answer, runs, start};

const TABLES: &str = "
    CREATE TABLE team (id int PRIMARY KEY, name text);
    CREATE TABLE account (id int PRIMARY KEY, team_id int, mail text UNIQUE);
    CREATE TABLE post (id int PRIMARY KEY, account_id int, mail text, at int);
    CREATE INDEX ON post (at);
    CREATE TABLE reply (id int PRIMARY KEY, post_id int);
    CREATE INDEX ON reply (post_id);
    INSERT INTO team SELECT g, 't' || g FROM generate_series(0, 299) g;
    INSERT INTO account SELECT g, g * 7 % 300, 'm' || g FROM generate_series(0, 1499) g;
    INSERT INTO post SELECT g, g * 13 % 1500, 'm' || g % 1500, g FROM generate_series(1, 2000) g;
    INSERT INTO reply SELECT g, 1500 + g % 501 FROM generate_series(1, 1000) g;
    CREATE FUNCTION mail_of(wanted int) RETURNS text STABLE LANGUAGE plpgsql AS $$
    DECLARE result text;
    BEGIN SELECT mail INTO STRICT result FROM account WHERE id = wanted; RETURN result; END $$";

const NEWEST: &str = "SELECT * FROM post p JOIN account a ON a.id = p.account_id \
                      ORDER BY p.at DESC LIMIT 20";

/// The rounds that each query may take, that of the posts included.
const QUERIES: [(u32, &str); 11] = [
    (2, NEWEST),
    (
        2,
        "SELECT * FROM post p JOIN account a ON a.id = p.account_id \
         ORDER BY p.at DESC LIMIT 50 OFFSET 30",
    ),
    (
        2,
        "SELECT * FROM post p LEFT JOIN account a ON a.id = p.account_id \
         LEFT JOIN team t ON t.id = p.account_id ORDER BY p.at DESC LIMIT 20",
    ),
    (
        3,
        "SELECT * FROM post p JOIN account a ON a.id = p.account_id \
         JOIN team t ON t.id = a.team_id ORDER BY p.at DESC LIMIT 20",
    ),
    (
        2,
        "SELECT id FROM post p WHERE EXISTS (SELECT FROM reply r WHERE r.post_id = p.id) \
         ORDER BY p.at DESC LIMIT 20",
    ),
    (
        2,
        "SELECT id, (SELECT mail FROM account a WHERE a.id = p.account_id), \
         (SELECT count(*) FROM reply r WHERE r.post_id = p.id) \
         FROM post p ORDER BY p.at DESC LIMIT 20",
    ),
    (
        2,
        "SELECT p.id, r.id FROM post p JOIN reply r ON r.post_id = p.id \
         WHERE p.at > 1980 ORDER BY 1, 2",
    ),
    // The entry of a unique index is in another partition than its row.
    (
        3,
        "SELECT * FROM post p JOIN account a ON a.mail = p.mail ORDER BY p.at DESC LIMIT 20",
    ),
    // The run that finds too few results asks for more posts, and then for their accounts.
    (
        4,
        "SELECT * FROM post p JOIN account a ON a.id = p.account_id WHERE a.team_id % 4 = 0 \
         ORDER BY p.at DESC LIMIT 20",
    ),
    // This would fail if the 21st post were joined.
    (
        2,
        "SELECT p.id FROM post p JOIN account a ON a.id = p.account_id \
         WHERE (a.id + 1) / (p.at - 1980) >= 0 ORDER BY p.at DESC LIMIT 20",
    ),
    (
        2,
        "SELECT p.id, r.id FROM post p, LATERAL \
         (SELECT id FROM reply WHERE post_id = p.id ORDER BY id LIMIT 1) r \
         ORDER BY p.at DESC LIMIT 20",
    ),
];

/// The median number of runs of a query, which must give `expected` each time. A read that takes a
/// snapshot outside of a transaction counts no run.
async fn usual_runs(
    client: &Client,
    port: u16,
    begin: &str,
    sql: &str,
    expected: &[String],
) -> u32 {
    let mut counts = Vec::new();
    for _ in 0..11 {
        client.batch_execute(begin).await.unwrap();
        let before = runs(port);
        assert_eq!(answer(client, sql).await, expected, "{begin}: {sql}");
        counts.push((runs(port) - before) as u32);
        client.batch_execute("ROLLBACK").await.unwrap();
    }
    counts.sort_unstable();
    counts[counts.len() / 2]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_join_or_a_subquery_takes_one_round_for_each_table() {
    let (cluster, client, port) = start(3, 1, Durability::Memory).await;
    client.batch_execute(TABLES).await.unwrap();
    let past = cluster.connect(1).await;
    let now = stamp(&client).await;
    query(&past, &format!("SET dbos.as_of = '{now}'")).await;
    let mut too_many = Vec::new();
    for (rounds, sql) in QUERIES {
        let expected = answer(&past, sql).await;
        assert!(expected.len() >= 20, "{sql}: {expected:?}");
        for begin in ["", "BEGIN ISOLATION LEVEL READ COMMITTED"] {
            let runs = usual_runs(&client, port, begin, sql, &expected).await;
            // The last run lacks nothing.
            too_many.extend((!(2..=rounds + 1).contains(&runs)).then_some((runs, begin, sql)));
        }
    }
    assert_eq!(too_many, []);

    // Each of these raises an error after a guess, which the client must not see.
    for column in [
        "mail_of(account_id)",
        "1 / (SELECT count(*) FROM account a WHERE a.id = account_id)",
    ] {
        let sql = format!("SELECT {column} FROM post ORDER BY at DESC LIMIT 5");
        let expected = answer(&past, &sql).await;
        assert_eq!(expected.len(), 5);
        for begin in ["", "BEGIN ISOLATION LEVEL SERIALIZABLE"] {
            usual_runs(&client, port, begin, &sql, &expected).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_join_at_an_older_snapshot_stays_on_the_event_loop_and_validates_only_its_rows() {
    let (cluster, client, port) = start(3, 1, Durability::Memory).await;
    client.batch_execute(TABLES).await.unwrap();
    let other = cluster.connect(1).await;
    let expected = answer(&client, NEWEST).await;
    // The 20th newest post is of account 253, and the 21st of account 240.
    for (account, outcome) in [(240, vec![]), (253, vec!["40001"])] {
        query(&client, "BEGIN ISOLATION LEVEL SERIALIZABLE").await;
        query(&client, "SELECT count(*) FROM team WHERE id < 9").await;
        // A snapshot of this age is too old for a short read.
        tokio::time::sleep(Duration::from_millis(150)).await;
        let before = runs(port);
        assert_eq!(answer(&client, NEWEST).await, expected);
        let runs = runs(port) - before;
        assert!(runs <= 7.0, "{runs} runs");
        query(
            &other,
            &format!("UPDATE account SET team_id = team_id WHERE id = {account}"),
        )
        .await;
        query(&client, "UPDATE team SET name = 'new' WHERE id = 99").await;
        assert_eq!(answer(&client, "COMMIT").await, outcome, "{account}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_guess_locks_no_row_and_calls_no_volatile_function() {
    let (cluster, client, _) = start(3, 1, Durability::Memory).await;
    client.batch_execute(TABLES).await.unwrap();
    query(&client, "CREATE SEQUENCE calls").await;
    let other = cluster.connect(1).await;
    // Each post has an account, so only a guess passes this condition.
    let orphans = "FROM post p WHERE p.at > 1980 \
                   AND NOT EXISTS (SELECT FROM account a WHERE a.id = p.account_id)";
    for level in ["READ COMMITTED", "SERIALIZABLE"] {
        for sql in [
            format!("SELECT id {orphans} FOR UPDATE"),
            format!("SELECT nextval('calls') {orphans}"),
            format!("SELECT pg_advisory_xact_lock(7) {orphans}"),
        ] {
            query(&client, &format!("BEGIN ISOLATION LEVEL {level}")).await;
            assert!(answer(&client, &sql).await.is_empty(), "{sql}");
            let free = "SELECT id FROM post WHERE id > 1980 FOR UPDATE SKIP LOCKED";
            assert_eq!(answer(&other, free).await.len(), 20, "{level}: {sql}");
            let advisory = "SELECT pg_try_advisory_xact_lock(7)";
            assert_eq!(query(&other, advisory).await, "t", "{level}: {sql}");
            query(&client, "COMMIT").await;
        }
    }
    assert_eq!(query(&client, "SELECT nextval('calls')").await, "1");
}
