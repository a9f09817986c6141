//! What the event loops of one node share, and how they reach each other.
//!
//! Each loop is a thread with its own replicas, client connections, gateway and links to the other
//! nodes. A group belongs to one loop for the life of the process. Nothing on disk depends on that
//! assignment, so the number of loops may differ at the next start.
//!
//! A loop reaches another through that loop's mailbox. The mailbox has no bound of its own: each
//! item stands for a request or a Raft message that its sender has already admitted.

use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crossbeam::utils::CachePadded;
use futures::channel::oneshot;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::EventLoop;
use crate::NodeConfig;
use kernel_host::shared::Shared;
use kernel_host::tasks::spawn_local;
use kernel_replication::partition::{Input, SLOTS};

/// Work that one loop hands to another. Jobs start in the order of their posting.
pub type Job = Box<dyn FnOnce(&EventLoop) + Send>;

/// The loop that accepts connections, holds the system group and serves metrics.
pub const FIRST: usize = 0;

pub struct Loops {
    /// The loop of each group.
    owners: Vec<usize>,
    mailboxes: Vec<CachePadded<Mailbox>>,
    /// The last time that named a transaction or a temporary schema, in microseconds.
    last_unique_us: AtomicI64,
    /// One permit for each loop that may poll at a time.
    pub pollers: Semaphore,
    /// Loops that still have a replica in crash recovery.
    pub recovering: AtomicUsize,
    /// The standing calls of the node's clients.
    pub standing_calls: AtomicUsize,
    pub node: Arc<Shared>,
}

struct Mailbox {
    jobs: UnboundedSender<Job>,
    /// Inputs for the loop's replicas, with their groups.
    inputs: Mutex<Vec<(u32, Input)>>,
    /// Changes only under the lock of `inputs`.
    has_inputs: AtomicBool,
}

impl Loops {
    /// For a node in a cluster of `nodes` nodes. Also returns the receiver of each loop's jobs.
    pub fn new(
        config: &NodeConfig,
        nodes: usize,
        node: Arc<Shared>,
    ) -> (Arc<Self>, Vec<UnboundedReceiver<Job>>) {
        let machine = std::thread::available_parallelism().map_or(1, usize::from);
        let count = loop_count(config, nodes, machine);
        let mailbox = |_| {
            let (jobs, receiver) = unbounded_channel();
            let mailbox = Mailbox {
                jobs,
                inputs: Mutex::default(),
                has_inputs: AtomicBool::new(false),
            };
            (CachePadded::new(mailbox), receiver)
        };
        let (mailboxes, receivers) = (0..count).map(mailbox).unzip();
        let mut owners = assign(config.partitions as usize, nodes, count);
        // A repartitioning may add groups up to the number of slots.
        owners.extend((owners.len()..=usize::from(SLOTS)).map(|group| (group - 1) % count));
        let loops = Self {
            owners,
            mailboxes,
            last_unique_us: AtomicI64::new(0),
            // The other half of the machine is left to the clients and the log writer.
            pollers: Semaphore::new((machine / 2).max(1)),
            recovering: AtomicUsize::new(count),
            standing_calls: AtomicUsize::new(0),
            node,
        };
        (Arc::new(loops), receivers)
    }

    pub fn count(&self) -> usize {
        self.mailboxes.len()
    }

    /// The time in microseconds, strictly increasing on this node.
    pub fn unique_us(&self) -> i64 {
        let last = &self.last_unique_us;
        last.fetch_max(kernel_host::clock::wall_us() - 1, Ordering::Relaxed);
        last.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The loop of `group`. The first loop refuses the requests for groups that do not exist.
    pub fn owner(&self, group: u32) -> usize {
        self.owners.get(group as usize).copied().unwrap_or(FIRST)
    }

    /// The loop of each partition, including those that may be added later.
    pub fn partition_owners(&self) -> &[usize] {
        &self.owners[1..]
    }

    /// Runs `job` with a loop's part of type `P`, which [`EventLoop::attach`] has made known. A
    /// loop that has ended drops the job.
    pub fn post<P: 'static>(&self, index: usize, job: impl FnOnce(Rc<P>) + Send + 'static) {
        let job = |event_loop: &EventLoop| {
            if let Some(part) = event_loop.part() {
                job(part);
            }
        };
        let _ = self.mailboxes[index].jobs.send(Box::new(job));
    }

    /// Starts `work` with a loop's part. The receiver is cancelled if that loop ends first.
    pub fn ask<P: 'static, W, F>(&self, index: usize, work: W) -> oneshot::Receiver<F::Output>
    where
        W: FnOnce(Rc<P>) -> F + Send + 'static,
        F: Future<Output: Send> + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        self.post(index, move |part| {
            let work = work(part);
            // The caller may have stopped waiting.
            spawn_local(async move { drop(sender.send(work.await)) });
        });
        receiver
    }

    /// Starts `work` on each of these loops, and returns the results of those that have not ended.
    pub async fn ask_each<P: 'static, W, F>(
        &self,
        indexes: impl Iterator<Item = usize>,
        work: W,
    ) -> Vec<F::Output>
    where
        W: FnOnce(Rc<P>) -> F + Clone + Send + 'static,
        F: Future<Output: Send> + 'static,
    {
        let asked: Vec<_> = indexes.map(|index| self.ask(index, work.clone())).collect();
        let mut results = Vec::with_capacity(asked.len());
        for result in asked {
            results.extend(result.await);
        }
        results
    }

    /// Queues an input for the loop of `group`.
    pub fn send(&self, group: u32, input: Input) {
        let owner = self.owner(group);
        let mailbox = &self.mailboxes[owner];
        let mut inputs = mailbox
            .inputs
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        inputs.push((group, input));
        let is_first = !mailbox.has_inputs.swap(true, Ordering::AcqRel);
        drop(inputs);
        if is_first {
            self.post(owner, |event_loop: Rc<EventLoop>| {
                event_loop.collect_inputs()
            });
        }
    }

    /// Moves the inputs that wait for a loop to the end of `inbox`. Returns false if there are none.
    pub fn take_inputs(&self, index: usize, inbox: &mut Vec<(u32, Input)>) -> bool {
        let mailbox = &self.mailboxes[index];
        if !mailbox.has_inputs.load(Ordering::Acquire) {
            return false;
        }
        let mut inputs = mailbox
            .inputs
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        mailbox.has_inputs.store(false, Ordering::Release);
        inbox.append(&mut inputs);
        true
    }
}

/// By default the nodes of one machine share its cores. A cluster on loopback has only one machine.
fn loop_count(config: &NodeConfig, nodes: usize, machine: usize) -> usize {
    let nodes = match config.own().map(|own| own.peer.ip()) {
        Ok(ip) if !ip.is_loopback() => config.nodes.iter().filter(|n| n.peer.ip() == ip).count(),
        _ => nodes,
    };
    let shared = NodeConfig::default_cores(machine as u32) as usize;
    let wanted = match config.cores {
        0 => (shared / nodes.max(1)).min(NodeConfig::CORES_MAX as usize),
        cores => cores as usize,
    };
    wanted.clamp(1, config.partitions as usize)
}

/// The loop of each group. A new cluster gives partition p to the leader p mod `nodes`. Dealing the
/// partitions leader by leader spreads both a node's leaders and all its replicas evenly.
fn assign(partitions: usize, nodes: usize, loops: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..partitions).collect();
    order.sort_by_key(|partition| partition % nodes.max(1));
    let mut owners = vec![FIRST; partitions + 1];
    for (rank, partition) in order.into_iter().enumerate() {
        owners[partition + 1] = rank % loops;
    }
    owners
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_nodes_share_the_machine_and_no_loop_is_without_a_partition() {
        let count = |cores, partitions, nodes, machine| {
            let config = NodeConfig {
                cores,
                partitions,
                ..NodeConfig::default()
            };
            loop_count(&config, nodes, machine)
        };
        assert_eq!(count(0, 16, 1, 16), 16);
        // A small machine keeps a core for the clients.
        assert_eq!(count(0, 16, 1, 8), 7);
        assert_eq!(count(0, 16, 1, 2), 1);
        assert_eq!(count(0, 16, 1, 1), 1);
        assert_eq!(count(0, 16, 3, 6), 1);
        assert_eq!(count(2, 16, 1, 2), 2);
        assert_eq!(count(0, 16, 3, 8), 2);
        assert_eq!(count(0, 16, 3, 2), 1);
        assert_eq!(count(0, 4, 1, 8), 4);
        assert_eq!(count(0, 1024, 1, 512), NodeConfig::CORES_MAX as usize);
        assert_eq!(count(3, 4, 3, 2), 3);
        assert_eq!(count(3, 1, 1, 8), 1);
    }

    #[test]
    fn a_node_with_an_address_of_its_own_does_not_share_the_machine() {
        let mut config = NodeConfig::default();
        config.nodes[0].peer = ([192, 0, 2, 1], 5540).into();
        assert_eq!(loop_count(&config, 3, 4), 3);
    }

    #[test]
    fn leaders_and_replicas_are_spread_over_the_loops() {
        assert_eq!(assign(4, 1, 2), [FIRST, 0, 1, 0, 1]);
        for (partitions, nodes, loops) in [(4, 2, 2), (4, 3, 4), (9, 3, 3), (64, 5, 6)] {
            let owners = assign(partitions, nodes, loops);
            let is_even = |owners: Vec<&usize>| {
                let count = |index| owners.iter().filter(|owner| ***owner == index).count();
                let counts: Vec<usize> = (0..loops).map(count).collect();
                counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1
            };
            assert!(is_even(owners[1..].iter().collect()));
            for node in 0..nodes {
                assert!(is_even(owners[1 + node..].iter().step_by(nodes).collect()));
            }
        }
    }
}
