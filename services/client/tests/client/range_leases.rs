//! Leases on ranges: renewals, recalls, a holder's own writes, and claims.

use std::time::Duration;

use dbos_client::{Client, Lease, LeaseId, Options, PartitionKey, RangeLeases, first_field};
use futures::FutureExt;
use testkit::Engine;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::{sleep, timeout};

const GROUP: &str = "SELECT n FROM t WHERE k = 1 AND g = $1 ORDER BY n LIMIT 1";
const INSERT: &str = "INSERT INTO t VALUES (1, $1, $2)";
const PATIENCE: Duration = Duration::from_secs(30);

struct Holder {
    client: Client,
    other: Client,
    leases: RangeLeases,
    /// The client gives a recalled lease back when the sender is dropped.
    recalls: Mutex<mpsc::UnboundedReceiver<(LeaseId, oneshot::Sender<()>)>>,
    _engine: Engine,
}

impl Holder {
    async fn start(cache_lease: Duration) -> Self {
        let engine = Engine::kernel().unwrap();
        let options = Options {
            cache_bytes: 1 << 20,
            cache_lease,
            ..Options::default()
        };
        let client = Client::connect_with(&engine.target, options).await.unwrap();
        let tables = "CREATE TABLE t (k int8, g int8, n int8, PRIMARY KEY (k, g, n)); \
                      CREATE TABLE anchor (k int8 PRIMARY KEY); INSERT INTO t VALUES (1, 1, 1), (1, 1, 2)";
        client.script(tables).await.unwrap();
        let (told, recalls) = mpsc::unbounded_channel();
        assert!(client.before_giving_back(Box::new(move |lease| {
            let (done, wait) = oneshot::channel();
            let _ = told.send((lease, done));
            wait.map(drop).boxed()
        })));
        let anchor = "SELECT 1 FROM anchor WHERE k = $1";
        Self {
            leases: client
                .range_leases(anchor, &[PartitionKey::Int(1)])
                .unwrap(),
            other: Client::connect(&engine.target).await.unwrap(),
            recalls: Mutex::new(recalls),
            client,
            _engine: engine,
        }
    }

    async fn lease(&self, group: i64) -> Lease {
        self.leases
            .read(GROUP, &[&group], &[])
            .await
            .unwrap()
            .1
            .unwrap()
    }

    async fn recall(&self) -> (LeaseId, oneshot::Sender<()>) {
        let next = async { self.recalls.lock().await.recv().await };
        timeout(PATIENCE, next).await.unwrap().unwrap()
    }

    async fn insert_keeping(&self, kept: &[LeaseId], group: i64, n: i64) {
        let sql = "INSERT INTO t SELECT 1, $1, $2 WHERE lease_keep($3, $4)";
        let (holder, numbers) = self.leases.named(kept);
        self.client
            .call(1_i64, sql, &[&group, &n, &holder, &numbers])
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_lease_covers_the_rows_behind_its_limit_and_is_not_renewed_once_it_is_wanted() {
    let holder = Holder::start(Duration::from_secs(3)).await;
    let (full, empty) = (holder.lease(1).await, holder.lease(2).await);
    for _ in 0..8 {
        sleep(Duration::from_millis(500)).await;
        assert_eq!(
            holder
                .leases
                .renew(&[full.id, empty.id])
                .await
                .unwrap()
                .len(),
            2
        );
    }
    holder
        .other
        .call(1_i64, INSERT, &[&3_i64, &1_i64])
        .await
        .unwrap();
    let recalled = async {
        let (lease, _done) = holder.recall().await;
        assert_eq!(lease, full.id);
        let renewed = holder.leases.renew(&[full.id, empty.id]).await.unwrap();
        assert_eq!(
            Vec::from_iter(renewed.iter().map(|lease| lease.id)),
            [empty.id]
        );
    };
    tokio::join!(
        holder.other.call(1_i64, INSERT, &[&1_i64, &9_i64]),
        recalled
    )
    .0
    .unwrap();
}

#[tokio::test]
async fn a_write_passes_only_the_leases_of_its_client_that_it_names() {
    let holder = Holder::start(Duration::from_secs(10)).await;
    let (first, second) = (holder.lease(1).await, holder.lease(2).await);
    holder.insert_keeping(&[first.id], 1, 3).await;
    assert_eq!(holder.leases.renew(&[first.id]).await.unwrap().len(), 1);
    let recalled = async { holder.recall().await.0 };
    let kept = [first.id];
    assert_eq!(
        tokio::join!(holder.insert_keeping(&kept, 2, 1), recalled).1,
        second.id
    );

    let (own, numbers) = holder.leases.named(&kept);
    let sql = "INSERT INTO t SELECT 1, 1, 4 WHERE lease_keep($1 + 1::int8, $2)";
    let recalled = async { holder.recall().await.0 };
    let args: dbos_client::Params<'_> = &[&own, &numbers];
    let (written, wanted) = tokio::join!(holder.other.call(1_i64, sql, args), recalled);
    assert_eq!((written.is_ok(), wanted), (true, first.id));
}

#[tokio::test]
async fn a_write_to_several_partitions_passes_the_leases_that_it_names() {
    let holder = Holder::start(Duration::from_secs(10)).await;
    let (first, second) = (holder.lease(1).await, holder.lease(2).await);
    let (own, numbers) = holder.leases.named(&[first.id]);
    let sql = "INSERT INTO t SELECT k, $1, 7 FROM generate_series(1, 4) k WHERE lease_keep($2, $3)";
    let insert = async |group: i64| {
        let args: dbos_client::Params<'_> = &[&group, &own, &numbers];
        holder.client.call(1_i64, sql, args).await.unwrap();
    };
    insert(1).await;
    assert_eq!(holder.leases.renew(&[first.id]).await.unwrap().len(), 1);
    let recalled = async { holder.recall().await.0 };
    assert_eq!(tokio::join!(insert(2), recalled).1, second.id);
}

#[tokio::test]
async fn readers_wait_for_a_claim_and_see_what_its_holder_then_writes() {
    let holder = Holder::start(Duration::from_secs(10)).await;
    let lease = holder.lease(1).await;
    let counts = [
        "SELECT count(*) FROM t WHERE k = 1",
        "SELECT count(*) FROM t",
    ];
    for (n, count) in (3..).zip(counts) {
        let claim = holder
            .leases
            .claim(lease.id, "t", false)
            .await
            .unwrap()
            .unwrap();
        let recalled = async {
            let (wanted, _done) = holder.recall().await;
            assert_eq!(wanted, claim.id);
            holder.insert_keeping(&[lease.id, claim.id], 1, n).await;
        };
        let (rows, ()) = tokio::join!(holder.other.read_all(count, &[]), recalled);
        assert_eq!(first_field::<i64>(&rows.unwrap()).unwrap(), n);
    }
    // No claim is granted beside another client's lease.
    let foreign = "SELECT lease_reads(7, 10000) FROM t WHERE k = 1 AND g = 1 AND n = 1";
    holder.other.read(1_i64, foreign, &[]).await.unwrap();
    assert!(
        holder
            .leases
            .claim(lease.id, "t", false)
            .await
            .unwrap()
            .is_none()
    );
}

#[tokio::test]
async fn only_a_role_that_may_change_the_table_takes_a_claim() {
    let holder = Holder::start(Duration::from_secs(10)).await;
    let claim = "BEGIN; SET LOCAL ROLE reader; SELECT lease_claim(7, 1, 't'); COMMIT";
    let grant = "CREATE ROLE reader; GRANT SELECT ON t TO reader";
    holder.other.script(grant).await.unwrap();
    let refused = holder.other.script(claim).await.unwrap_err();
    assert!(
        refused.to_string().contains("permission denied"),
        "{refused}"
    );
    let grant = "GRANT UPDATE ON t TO reader";
    holder.client.script(grant).await.unwrap();
    holder.client.script(claim).await.unwrap();
}
