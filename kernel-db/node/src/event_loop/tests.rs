//! The I/O layer around the state machines, without SQL: three nodes in one thread, real sockets,
//! logs and stores.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use testkit::Configs;
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, LocalSet};

use super::EventLoop;
use super::maintenance::Maintenance;
use crate::cluster::{Cluster, start_transactions};
use crate::parts::Parts;
use crate::peers::arrivals::Arrivals;
use crate::peers::server::{Calls, PeerServer};
use crate::protocol::{answer, call};
use crate::{Durability, NodeConfig};
use kernel_base::error::{Error, Result};
use kernel_host::disk::datadir::DataDir;
use kernel_host::peers::Peers;
use kernel_host::peers::disks::Disks;
use kernel_host::storage::{open, open_log};
use kernel_replication::partition::{Input, Store, Transaction, TxnEnv};
use kernel_replication::txn::messages::{Answer, Commit, Part, Prepare, TxnId, Work, Write};
use kernel_replication::txn_manager::TxnManager;
use kernel_storage::{StateSnapshot, StateStore};

/// Adds one to a counter and returns it.
struct Count(&'static [u8]);

impl Transaction for Count {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        let old = store.get(self.0, None)?.map_or(0, |v| v[0]);
        store.put(self.0, vec![old.wrapping_add(1)].into(), None)?;
        Ok(vec![old.wrapping_add(1)].into())
    }
}

struct NoCalls;

impl Calls for NoCalls {
    fn call(
        &self,
        _from: u64,
        _body: call::Body,
        _cancel: Arc<AtomicBool>,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        async { Err(Error::unsupported("calls in this test")) }.boxed_local()
    }
}

struct Node {
    event_loop: Rc<EventLoop>,
    _dir: DataDir,
    peers: Rc<Peers>,
    tasks: Vec<JoinHandle<()>>,
}

impl Node {
    async fn start(config: NodeConfig) -> Self {
        Self::start_with(config, |_, _, _| Rc::new(NoCalls)).await
    }

    /// With what answers the calls of other nodes.
    async fn start_with(
        config: NodeConfig,
        calls: impl FnOnce(&Rc<NodeConfig>, &Rc<EventLoop>, &Rc<Peers>) -> Rc<dyn Calls>,
    ) -> Self {
        let config = Rc::new(NodeConfig { cores: 1, ..config });
        let dir = DataDir::open(&config).unwrap();
        let log = |dir: &Path, identity| open_log(&config, dir, identity);
        let storage = Arc::new(open(&config, &dir, Box::new(log)).unwrap());
        let (_, mut planned) = crate::open::plan_loops(&storage).unwrap();
        let open = planned.remove(0).open().unwrap();
        let (event_loop, peers, reports) = (open.event_loop, open.peers, open.reports);
        let listener = TcpListener::bind(config.own().unwrap().peer).await.unwrap();
        let server = Rc::new(PeerServer {
            own: config.node_id,
            cluster: config.cluster_number(),
            event_loop: Rc::clone(&event_loop),
            arrivals: Arrivals::new(
                Rc::clone(&event_loop),
                Rc::clone(&peers),
                config.snapshot_bytes_per_s,
            ),
            calls: calls(&config, &event_loop, &peers),
        });
        let maintenance = Maintenance::new(
            Rc::clone(&config),
            Rc::clone(&event_loop),
            Rc::clone(&peers),
        );
        peers.start();
        let tasks = vec![
            tokio::task::spawn_local(Rc::clone(&event_loop).run(reports)),
            tokio::task::spawn_local(server.run(listener, Disks::open(dir.path()).unwrap(), true)),
            tokio::task::spawn_local(Rc::clone(&maintenance).tick()),
            tokio::task::spawn_local(maintenance.run()),
        ];
        Self {
            event_loop,
            _dir: dir,
            peers,
            tasks,
        }
    }

    /// Stops as a killed process would: nothing is flushed.
    async fn kill(self) {
        for task in self.tasks {
            task.abort();
        }
        self.peers.stop();
        self.event_loop.stop();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Runs nodes, all on this thread.
fn alone<F: Future>(work: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    LocalSet::new().block_on(&runtime, work)
}

/// Three nodes. Their data is removed when the first value is dropped.
fn configs() -> (Configs, Vec<NodeConfig>) {
    let files = Configs::new(3, 2, 3);
    let one = |id| NodeConfig {
        tick_ms: 20,
        // A machine that stands still for a moment deposes nobody.
        election_ticks: 25,
        tip_bytes_max: 1 << 20,
        ..NodeConfig::load(&files.path(id)).unwrap()
    };
    let configs = files.ids().map(one).collect();
    (files, configs)
}

/// The open leader of `group` among `nodes`.
async fn leader(nodes: &[Node], group: u32) -> &Node {
    for _ in 0..6_000 {
        if let Some(node) = nodes
            .iter()
            .find(|n| n.event_loop.role(group).is_some_and(|r| r.open))
        {
            return node;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("no leader of group {group}")
}

async fn count(nodes: &[Node], group: u32) -> u8 {
    try_count(nodes, group).await.unwrap()
}

async fn try_count(nodes: &[Node], group: u32) -> Result<u8> {
    let node = leader(nodes, group).await;
    let reply = node
        .event_loop
        .submit(group, Arc::new(Count(b"\0\0\0\x63count")), None, None);
    Ok(reply.await.unwrap()?[0])
}

#[test]
fn three_nodes_commit_lose_a_leader_and_restart() {
    three_nodes_lose_a_leader(Durability::Fsync);
}

#[test]
fn three_nodes_whose_log_is_written_in_place_do_the_same() {
    three_nodes_lose_a_leader(Durability::Memory);
}

fn three_nodes_lose_a_leader(durability: Durability) {
    let (_files, mut configs) = configs();
    configs.iter_mut().for_each(|c| c.durability = durability);
    alone(async {
        let mut nodes = Vec::new();
        for config in &configs {
            nodes.push(Node::start(config.clone()).await);
        }
        for expected in 1..=20 {
            assert_eq!(count(&nodes, 1).await, expected);
            assert_eq!(count(&nodes, 2).await, expected);
        }
        let lost = nodes
            .iter()
            .position(|n| n.event_loop.role(1).is_some_and(|r| r.open))
            .unwrap();
        nodes.remove(lost).kill().await;
        assert_eq!(count(&nodes, 1).await, 21);
        nodes.push(Node::start(configs[lost].clone()).await);
        // All at once: what was acknowledged is on every disk or on a majority of them.
        for node in nodes.drain(..) {
            node.kill().await;
        }
        for config in &configs {
            nodes.push(Node::start(config.clone()).await);
        }
        assert_eq!(count(&nodes, 1).await, 22);
        assert_eq!(count(&nodes, 2).await, 21);
        for node in nodes {
            node.kill().await;
        }
    });
}

/// Or every killed process after it would be one more loss.
#[test]
fn what_went_with_the_system_is_missed_until_it_is_back() {
    let (_files, mut configs) = configs();
    let mark = configs[2].data_dir.join("OPEN");
    alone(async {
        let mut nodes = Vec::new();
        for config in &configs {
            nodes.push(Node::start(config.clone()).await);
        }
        assert_eq!(count(&nodes, 1).await, 1);
        for durability in [Durability::Fsync, Durability::Memory] {
            nodes.remove(2).kill().await;
            std::fs::write(&mark, "another boot").unwrap();
            configs[2].durability = durability;
            nodes.push(Node::start(configs[2].clone()).await);
            let over = || std::fs::read_to_string(&mark).ok().as_deref() != Some("another boot");
            until("still missed", Duration::from_secs(30), over).await;
            assert_eq!(mark.exists(), durability == Durability::Memory);
        }
        for node in nodes {
            node.kill().await;
        }
    });
}

/// It does not hold what the one before it had acknowledged: as a voter it would help a leader without it to power.
#[test]
fn a_replica_made_anew_is_a_member_of_nothing_on_a_founder_too() {
    let (_files, configs) = configs();
    alone(async {
        let mut nodes = Vec::new();
        for config in &configs {
            nodes.push(Node::start(config.clone()).await);
        }
        for group in [1, 2] {
            assert_eq!(count(&nodes, group).await, 1);
        }
        // Nobody is left to fill it.
        let last = nodes.pop().unwrap();
        for node in nodes.drain(..) {
            node.kill().await;
        }
        last.event_loop.leave(1);
        let state = |name: &str| configs[2].data_dir.join("state").join(name);
        let closed = || !state("dropped-1").exists();
        until("not closed", Duration::from_secs(30), closed).await;
        last.kill().await;
        // As if the process had ended between the state and the log of the other.
        std::fs::rename(state("2"), state("dropped-2")).unwrap();
        let again = Node::start(configs[2].clone()).await;
        for group in [1, 2] {
            let status = again.event_loop.status(group).unwrap();
            assert_eq!(status.voters, Vec::<u64>::new(), "group {group}");
            assert_eq!(status.last_index, 0);
            assert!(status.term > 0);
        }
        assert_eq!(again.event_loop.status(0).unwrap().voters, [1, 2, 3]);
        again.kill().await;
    });
}

#[test]
fn a_dropped_replica_is_closed_off_the_event_loop() {
    let (_files, mut configs) = configs();
    let config = configs.remove(0);
    let dropped = config.data_dir.join("state").join("dropped-1");
    alone(async {
        let node = Node::start(config).await;
        // Something that RocksDB wants to flush.
        let store = Arc::clone(&node.event_loop.group(1).unwrap().store);
        store.drop_history(1).unwrap();
        drop(store);
        node.event_loop.leave(1);
        let (mut longest, mut last) = (Duration::ZERO, std::time::Instant::now());
        let closed = || {
            longest = longest.max(last.elapsed());
            last = std::time::Instant::now();
            !dropped.exists()
        };
        until("not closed", Duration::from_secs(30), closed).await;
        assert!(longest < Duration::from_millis(900), "{longest:?}");
        node.kill().await;
    });
}

/// What a gateway that dies at once leaves: a transaction of `number` that writes `value` under `key` in group 2, decided by
/// group 1, which commits it or never hears of it.
async fn abandon(gateway: &TxnManager, number: u64, key: &'static [u8], value: u8, commit: bool) {
    let txn = TxnId {
        start: now_us(),
        node: 1,
        number,
    };
    let part = |key: &'static [u8]| Part {
        txn,
        writes: vec![Write {
            key: Bytes::from_static(key),
            value: Some(vec![value].into()),
        }],
        deadline_ts: now_us() + 5_000_000,
        ..Part::default()
    };
    let prepare = Work::Prepare(Prepare {
        local_to: 0,
        part: part(key),
        coordinator: 1,
    });
    let end = tokio::time::Instant::now() + Duration::from_secs(20);
    let Answer::Prepared(stamp) = gateway.call_until(2, prepare, end.into()).await.unwrap() else {
        panic!("not prepared");
    };
    if commit {
        let commit = Work::Commit(Commit {
            part: part(b"\0\0\0\x63own"),
            others: vec![2],
            prepared_ts: stamp.ts,
            ..Commit::default()
        });
        let answer = gateway.call_until(1, commit, end.into()).await.unwrap();
        assert!(matches!(answer, Answer::Committed(committed) if committed.ts > stamp.ts));
    }
}

fn now_us() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.unwrap().as_micros() as u64
}

#[test]
fn i12_a_transaction_whose_gateway_died_is_finished_by_the_partitions() {
    let (_files, configs) = configs();
    alone(async {
        let (mut nodes, mut gateways) = (Vec::new(), Vec::new());
        for config in &configs {
            let node = Node::start_with(config.clone(), |config, event_loop, peers| {
                let cluster =
                    Cluster::start(Rc::clone(config), Rc::clone(event_loop), Rc::clone(peers));
                let txns = start_transactions(&cluster);
                gateways.push(Rc::clone(&txns));
                Parts::start(cluster, &txns) as Rc<dyn Calls>
            });
            nodes.push(node.await);
        }
        leader(&nodes, 1).await;
        leader(&nodes, 2).await;
        // Any node reaches both leaders.
        for (number, gateway) in (0..).zip(&gateways) {
            abandon(
                gateway,
                number,
                [b"\0\0\0\x63a", b"\0\0\0\x63b", b"\0\0\0\x63c"][number as usize],
                40,
                number != 1,
            )
            .await;
        }
        // These wait until the partitions have found out by themselves.
        let leader = leader(&nodes, 2).await;
        for (key, expected) in [
            (b"\0\0\0\x63a", 41),
            (b"\0\0\0\x63b", 1),
            (b"\0\0\0\x63c", 41),
        ] {
            let reply = leader
                .event_loop
                .submit(2, Arc::new(Count(key)), None, None);
            let reply = tokio::time::timeout(Duration::from_secs(20), reply).await;
            assert_eq!(reply.unwrap().unwrap().unwrap()[0], expected);
        }
        for node in nodes {
            node.kill().await;
        }
    });
}

/// Three nodes, the last of which is stopped, with a log of group 1 that has begun anew behind what that has. Returns how often
/// was counted.
async fn leave_behind(configs: &[NodeConfig]) -> (Vec<Node>, u8) {
    let mut nodes = Vec::new();
    for config in configs {
        let mut config = config.clone();
        config.log_bytes_max = 64 << 10;
        config.flush_log_bytes = 4 << 10;
        nodes.push(Node::start(config).await);
    }
    assert_eq!(count(&nodes, 1).await, 1);
    nodes.remove(2).kill().await;
    // One entry each.
    let mut expected = 1;
    for _ in 0..10_000 {
        // At most a few hundred between two flushes.
        tokio::time::sleep(Duration::from_millis(2)).await;
        // The leadership may go back to its preferred node meanwhile.
        let Ok(counted) = try_count(&nodes, 1).await else {
            continue;
        };
        expected = counted;
        let cut = |node: &Node| node.event_loop.status(1).unwrap().first_index > 20;
        if nodes.iter().all(cut) && expected == 77 {
            break;
        }
    }
    (nodes, expected)
}

/// Waits until `found` says so.
async fn until(what: &str, limit: Duration, mut found: impl FnMut() -> bool) {
    let end = tokio::time::Instant::now() + limit;
    while !found() {
        assert!(tokio::time::Instant::now() < end, "{what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Some file of a checkpoint of group 1 is on its way to the node.
fn is_arriving(config: &NodeConfig) -> bool {
    let incoming = config.data_dir.join("state").join("1").join("incoming");
    let arriving = std::fs::read_dir(incoming).into_iter().flatten().flatten();
    arriving
        .flat_map(|dir| std::fs::read_dir(dir.path()))
        .any(|mut files| files.next().is_some())
}

#[test]
fn a_checkpoint_whose_leader_changes_is_left_for_that_of_the_next() {
    let (_files, mut configs) = configs();
    // It takes some seconds.
    configs[2].snapshot_bytes_per_s = 8 << 10;
    alone(async {
        let (mut nodes, _) = leave_behind(&configs).await;
        nodes.push(Node::start(configs[2].clone()).await);
        let late = &nodes[2].event_loop;
        let arriving = || is_arriving(&configs[2]);
        until("nothing arrives", Duration::from_secs(30), arriving).await;
        let leader = leader(&nodes[..2], 1).await.event_loop.status(1).unwrap();
        assert!(late.status(1).unwrap().applied < leader.first_index);
        let to = 3 - leader.node;
        let [old, new] = [leader.node, to].map(|node| &nodes[node as usize - 1].event_loop);
        old.send(1, Input::TransferLeader(to));
        let changed = || late.status(1).unwrap().term > leader.term;
        until("no other leader", Duration::from_secs(30), changed).await;
        let wanted = new.status(1).unwrap().commit;
        let caught_up = || late.status(1).unwrap().applied >= wanted;
        until("not caught up", Duration::from_secs(50), caught_up).await;
        assert!(nodes[2].event_loop.group(1).unwrap().store.origin().0 > 20);
        for node in nodes {
            node.kill().await;
        }
    });
}

#[test]
fn a_replica_that_is_dropped_while_a_checkpoint_arrives_is_made_anew_at_once() {
    let (_files, mut configs) = configs();
    // A piece takes minutes.
    configs[2].snapshot_bytes_per_s = 10;
    alone(async {
        let (mut nodes, _) = leave_behind(&configs).await;
        nodes.push(Node::start(configs[2].clone()).await);
        let arriving = || is_arriving(&configs[2]);
        until("nothing arrives", Duration::from_secs(30), arriving).await;
        let late = &nodes[2].event_loop;
        late.leave(1);
        assert!(late.group(1).is_none());
        let made = || late.join(1).is_ok() && late.group(1).is_some();
        until("not made anew", Duration::from_secs(30), made).await;
        assert_eq!(late.status(1).unwrap().voters, Vec::<u64>::new());
        for node in nodes {
            node.kill().await;
        }
    });
}

#[test]
fn a_node_that_the_log_no_longer_reaches_fetches_a_checkpoint() {
    let (_files, configs) = configs();
    alone(async {
        let (mut nodes, expected) = leave_behind(&configs).await;
        nodes.push(Node::start(configs[2].clone()).await);
        let wanted = leader(&nodes, 1).await.event_loop.status(1).unwrap().commit;
        for _ in 0..3000 {
            if nodes[2].event_loop.status(1).unwrap().applied >= wanted {
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let status = nodes[2].event_loop.status(1).unwrap();
        assert!(status.applied >= wanted, "{status:?}");
        let store = Arc::clone(&nodes[2].event_loop.group(1).unwrap().store);
        assert!(
            store.origin().0 > 20,
            "it came by the log: {:?}",
            store.origin()
        );
        assert_eq!(
            store.get(b"\0\0\0\x63count").unwrap().unwrap().value[..],
            [expected]
        );
        drop(store);
        // It votes and leads as any other.
        nodes.remove(0).kill().await;
        assert_eq!(count(&nodes, 1).await, expected + 1);
        for node in nodes {
            node.kill().await;
        }
    });
}

/// Waits for a row; counts its runs.
struct Awaiting {
    runs: AtomicUsize,
    may_wait: bool,
}

impl Transaction for Awaiting {
    fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Bytes> {
        self.runs.fetch_add(1, Ordering::Relaxed);
        let found = store.get(b"\0\0\0\x63count", None)?;
        if let (None, Some(wait)) = (&found, &mut env.wait) {
            wait.until(60_000_000)?;
        }
        Ok(found.unwrap_or_default())
    }

    fn may_wait(&self) -> bool {
        self.may_wait
    }
}

#[test]
fn what_probably_waits_runs_once_before_it_is_parked() {
    let (_files, mut configs) = configs();
    let mut config = configs.remove(0);
    (config.replicas, config.durability) = (1, Durability::Memory);
    config.nodes.truncate(1);
    alone(async {
        let nodes = [Node::start(config).await];
        let event_loop = &leader(&nodes, 1).await.event_loop;
        let submit = |may_wait| {
            let txn = Arc::new(Awaiting {
                runs: AtomicUsize::new(0),
                may_wait,
            });
            let reply = event_loop.submit(1, Arc::clone(&txn) as Arc<dyn Transaction>, None, None);
            (txn, reply)
        };
        let waiting = [submit(false), submit(true)];
        assert_eq!(count(&nodes, 1).await, 1);
        let mut runs = Vec::new();
        for (txn, reply) in waiting {
            assert_eq!(reply.await.unwrap().unwrap()[0], 1, "woken by the write");
            runs.push(txn.runs.load(Ordering::Relaxed));
        }
        assert_eq!(runs, [3, 2], "the last one is the run behind the write");
        for node in nodes {
            node.kill().await;
        }
    });
}
