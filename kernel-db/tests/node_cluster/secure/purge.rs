//! A purge over TLS, on nodes with two event loops.

use super::Secure;
use crate::cluster::{query, state};
use crate::purge::{Purge, assert_gone, await_stored};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn only_a_superuser_purges_a_secure_cluster() {
    let setup = "CREATE ROLE clerk LOGIN; CREATE TABLE t (k int PRIMARY KEY, v text)";
    let (secure, admin) = Secure::start(3, setup).await;
    query(
        &admin,
        "INSERT INTO t VALUES (0, 'ERASED-even'), (1, 'ERASED-odd')",
    )
    .await;
    await_stored(&secure.cluster, &[1, 2, 3], "ERASED-odd", ".raftlog");
    query(&admin, "DELETE FROM t").await;

    let credential = secure.authority.user("clerk");
    let clerk = secure
        .login(1, "user=clerk", Some(&credential))
        .await
        .unwrap();
    assert_eq!(state(&clerk, "PURGE BEGIN").await, "42501");
    query(&admin, "BEGIN").await;
    assert_eq!(state(&admin, "PURGE BEGIN").await, "25001");
    query(&admin, "ROLLBACK").await;
    let unknown = admin.query_one("PURGE STATUS $1", &[&0_i64]).await;
    assert_eq!(unknown.unwrap_err().code().unwrap().code(), "42704");

    Purge::begin(&admin).await.complete().await;
    assert_gone(&secure.cluster, &[1, 2, 3]);
}
