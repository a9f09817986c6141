//! `dbos sql --watch`.

use std::fs::{File, read_to_string};

use testkit::{LocalCluster, wait_until};

/// Watches `query` while two rows arrive. Returns the command's standard error.
fn watch_two_inserts(cluster: &LocalCluster, query: &str) -> String {
    cluster.dbos(&["sql", "-c", "DELETE FROM t"]).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let (out, err) = (directory.path().join("out"), directory.path().join("err"));
    let mut command = cluster.command(&["sql", "--json", "--watch", query]);
    command.stdout(File::create(&out).unwrap());
    let mut child = command.stderr(File::create(&err).unwrap()).spawn().unwrap();
    let mut expected = String::new();
    for n in 0..3 {
        if n > 0 {
            let insert = format!("INSERT INTO t VALUES (1, {n})");
            cluster.dbos(&["sql", "-c", &insert]).unwrap();
        }
        expected += &format!("{{\"count\":{n}}}\n");
        wait_until("the next result", || {
            read_to_string(&out).unwrap() == expected
        });
    }
    child.kill().unwrap();
    child.wait().unwrap();
    read_to_string(&err).unwrap()
}

#[test]
fn watch_prints_each_new_result_and_says_when_it_polls() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    let create = "CREATE TABLE t (k int4, n int4, PRIMARY KEY (k, n))";
    cluster.dbos(&["sql", "-c", create]).unwrap();
    assert_eq!(
        watch_two_inserts(&cluster, "SELECT count(*) FROM t WHERE k = 1;"),
        ""
    );
    let remark = watch_two_inserts(&cluster, "SELECT count(*) FROM t");
    assert!(
        remark.contains("polling") && remark.contains("several partitions"),
        "{remark}"
    );

    for (query, reason) in [
        ("DELETE FROM t WHERE k = 1 RETURNING n", "only reads"),
        ("DELETE FROM t", "only reads"),
        ("DROP TABLE t", "only reads"),
        ("SELECT 1; SELECT 2", "one query"),
        ("SET default_transaction_read_only = off", "one query"),
        ("SELECT * FROM missing", "does not exist"),
    ] {
        let ended = cluster
            .command(&["sql", "--watch", query])
            .output()
            .unwrap();
        let error = String::from_utf8_lossy(&ended.stderr);
        assert!(
            !ended.status.success() && error.contains(reason),
            "{query}: {error}"
        );
    }
    let left = cluster.dbos(&["sql", "--json", "-c", "SELECT count(*) FROM t"]);
    assert_eq!(left.unwrap().trim(), "{\"count\":2}");
}
