//! What a run is like: how many nodes and groups, how bad the network, which bounds. The seed draws it.

use super::rng::Rng;
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_replication::partition::{Durability, LockLimits, ReplicaConfig};
use kernel_replication::raft::heartbeat;

/// Simulated time of clients and faults, in microseconds.
pub const LENGTH_US: u64 = 60_000_000;
pub const HEARTBEAT_TICKS: u64 = 2;

#[derive(Clone, Debug)]
pub struct Plan {
    pub nodes: u64,
    pub groups: u32,
    /// Event loops of each node.
    pub loops: u8,
    /// An injected bug of `loops.rs`: a response leaves its loop before the turn's writes.
    pub responds_before_writing: bool,
    pub length_us: u64,
    /// Thousandths of messages that are lost, doubled, and very late.
    pub loss: u64,
    pub double: u64,
    pub late: u64,
    /// Mean time between two faults, in microseconds.
    pub fault_interval_us: u64,
    /// Decides what the faults are. A run that is made smaller has other seeds, but the same
    /// faults.
    pub fault_seed: u64,
    /// The numbers of those that happen, from 0; all if there is no list. With a list the run ends in time, however little
    /// happened.
    pub only: Option<Vec<u64>>,
    pub durability: Durability,
    pub sessions_max: usize,
    pub log_bytes_max: u64,
    pub overlay_bytes_max: usize,
    pub queue_max: usize,
    /// The shorter, the more elections meet a lease that still runs.
    pub election_ticks: usize,
    /// Some rows are brought back to what they were. One more group decides about that.
    pub rollbacks: bool,
    /// Clients send each other messages, and wait for them.
    pub waits: bool,
    /// Clients keep registers under read leases.
    pub leases: bool,
    /// Clients count rows of ranges, and add to them.
    pub ranks: bool,
    /// Nodes are added, removed, and lose their disks.
    pub moves: bool,
    /// Injected in every replica.
    pub bug: Option<InjectedBug>,
    /// Injected or not: more happens of what this bug shows in.
    pub sought: Option<InjectedBug>,
    /// Look at the invariants at every step, not only at the history at the end.
    pub watch: bool,
}

impl Plan {
    /// Mostly three nodes, two groups and fsync; sometimes something wider or narrower.
    pub fn of_seed(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x706c_616e);
        let mut one_in =
            |n: u64, rare: u64, usual: u64| if rng.range(0, n) == 0 { rare } else { usual };
        let nodes = one_in(8, 5, 3);
        let nodes = one_in(16, 1, nodes);
        let memory = one_in(5, 1, 0) == 1;
        let plan = Self {
            nodes,
            groups: one_in(3, 3, 2) as u32,
            // No run of `kept.rs` has these seeds.
            loops: match seed % 16 {
                3 | 7 | 11 | 14 => 2,
                12 | 15 => 3,
                _ => 1,
            },
            responds_before_writing: false,
            length_us: LENGTH_US,
            loss: one_in(3, 40, 8),
            double: one_in(4, 60, 10),
            late: one_in(4, 20, 4),
            fault_interval_us: one_in(3, 700_000, 1_200_000),
            fault_seed: seed,
            only: None,
            durability: if memory {
                Durability::Memory
            } else {
                Durability::Fsync
            },
            sessions_max: one_in(6, 3, 64) as usize,
            log_bytes_max: one_in(5, 30_000, 200_000),
            overlay_bytes_max: one_in(4, 4_000, 64 << 20) as usize,
            queue_max: one_in(8, 4, 10_000) as usize,
            election_ticks: one_in(2, 5, 10) as usize,
            moves: one_in(2, 1, 0) == 1,
            waits: one_in(2, 1, 0) == 1,
            rollbacks: one_in(2, 1, 0) == 1,
            leases: one_in(2, 1, 0) == 1,
            ranks: one_in(2, 1, 0) == 1,
            bug: None,
            sought: None,
            watch: true,
        };
        Self {
            // Who waits for a range would fill a short queue, and leave others no room.
            ranks: plan.ranks && plan.queue_max > 4,
            ..plan
        }
    }

    /// The same, but nodes stay, nobody waits, counts or keeps anything, and nothing is rolled back.
    pub fn plain(seed: u64) -> Self {
        Self {
            moves: false,
            waits: false,
            rollbacks: false,
            leases: false,
            ranks: false,
            ..Self::of_seed(seed)
        }
    }

    /// How many lanes count. Those who do stand in each other's way: if all did, long runs would come to too little, so that is
    /// only to find what would be missed.
    pub fn counting(&self) -> usize {
        match (self.ranks, self.bug) {
            (false, _) => 0,
            (true, None) => 3,
            (true, Some(_)) => usize::MAX,
        }
    }

    /// Thousandths of messages that are late. `is_ack`: of responses to appends.
    pub fn late_permille(&self, is_ack: bool) -> u64 {
        match self.sought {
            Some(InjectedBug::LateAckCounts) if is_ack => 200,
            _ => self.late,
        }
    }

    /// How late a message may be, in microseconds.
    pub fn late_us(&self) -> u64 {
        match self.sought {
            // A replica is dropped, and another made, while it is on its way.
            Some(InjectedBug::LateHeartbeat | InjectedBug::LateAckCounts) => 10_000_000,
            _ => 1_500_000,
        }
    }

    /// Looks at the topology that begin something new, in thousands.
    pub fn begin_permille(&self) -> u64 {
        match self.sought {
            Some(
                InjectedBug::EmptyVoter
                | InjectedBug::LateAckCounts
                | InjectedBug::TurnedBackDropped
                | InjectedBug::BackToLostDisk
                | InjectedBug::MoveAwaitsAbsentNode,
            ) => 60,
            _ => 25,
        }
    }

    /// Clients renew their read leases.
    pub fn renews_leases(&self) -> bool {
        match self.sought {
            None => self.fault_seed % 2 == 1,
            Some(bug) => bug == InjectedBug::RenewalForgotten,
        }
    }

    /// A leader may be lost while a checkpoint is installed, not only before and after.
    pub fn installs_slowly(&self) -> bool {
        self.sought == Some(InjectedBug::CampaignAmidCheckpoint)
    }

    /// The transactions of one node take their time between two read locks, so that leaders change meanwhile.
    pub fn slow_readers(&self) -> bool {
        self.sought == Some(InjectedBug::LocksNotLookedAt)
    }

    /// Thousandths of operations that lock rows in one global order, with lock timeouts.
    pub fn ordered_permille(&self) -> u64 {
        match self.sought {
            Some(InjectedBug::AbandonedWaitKept) => 900,
            _ if self.fault_seed % 4 == 1 => 150,
            _ => 0,
        }
    }

    /// Thousandths of operations that use the same two lists of two groups, in either order.
    pub fn crossing_permille(&self) -> u64 {
        match self.sought {
            Some(
                InjectedBug::LocalDeadlocksOnly
                | InjectedBug::PrepareWithoutReadLocks
                | InjectedBug::SettlementRefused
                | InjectedBug::ShippedRunKept
                | InjectedBug::LocksNotLookedAt,
            ) => 800,
            _ if self.seeks_in_place() => 800,
            _ if self.fault_seed % 4 == 2 => 200,
            _ => 0,
        }
    }

    /// Thousandths of operations that move money between two groups. Only transfers run at READ
    /// COMMITTED.
    pub fn payment_permille(&self) -> u64 {
        match self.sought {
            Some(InjectedBug::RelockedUnchecked | InjectedBug::LateUnlockObeyed) => 900,
            Some(InjectedBug::AttachedChunksUnread) => 300,
            Some(InjectedBug::EscalationMissesLastKey) => 500,
            _ => 0,
        }
    }

    /// Thousandths of operations that add up all accounts at REPEATABLE READ.
    pub fn audit_permille(&self) -> u64 {
        match self.sought {
            Some(InjectedBug::AttachedChunksUnread) => 500,
            _ => 0,
        }
    }

    /// Explicit transactions run their statements at the leader. The runs in `kept.rs` for other
    /// bugs do not, because those bugs show in runs at the gateway.
    pub fn ships_statements(&self) -> bool {
        matches!(
            self.sought,
            None | Some(InjectedBug::ShippedRunKept | InjectedBug::ForwardedWithoutWrites)
        ) || self.takes_values()
    }

    /// Gateways call the leaders of their loops in place, and read overlays. Some ordinary runs do
    /// without, as a loaded node does.
    pub fn runs_in_place(&self) -> bool {
        self.sought
            .map_or(self.fault_seed % 4 != 3, |_| self.seeks_in_place())
            || (self.takes_values() && self.fault_seed.is_multiple_of(2))
    }

    /// Quiet groups renew their leases by heartbeats, which the links hold for a while.
    fn shares_heartbeats(&self) -> bool {
        matches!(self.sought, None | Some(InjectedBug::LeaseFromLateEcho))
            && heartbeat::can_be_shared(HEARTBEAT_TICKS, self.election_ticks as u64)
    }

    /// Late followers get their entries in bulk, in two ordinary runs of three.
    fn sends_in_bulk(&self) -> bool {
        self.sought
            .map_or(!(self.fault_seed / 10).is_multiple_of(3), |bug| {
                matches!(
                    bug,
                    InjectedBug::HeldEntriesCounted | InjectedBug::LateFollowerElected
                )
            })
    }

    /// Thousandths of faults that are replaced by a clean stop of most nodes.
    pub fn stop_permille(&self) -> u64 {
        match self.sought {
            Some(InjectedBug::AnyoneLedLast) => 400,
            None if self.fault_seed / 10 % 3 == 2 => 100,
            _ => 0,
        }
    }

    /// An idle node sleeps through every other tick.
    pub fn skips_ticks(&self) -> bool {
        self.sought.is_none() && self.has_lulls()
    }

    /// All clients rest for most of the time, so that faults meet quiet groups.
    pub fn has_lulls(&self) -> bool {
        self.shares_heartbeats() && (self.sought.is_some() || self.fault_seed % 8 == 5)
    }

    /// Many operations read and write the lists of two groups.
    fn seeks_in_place(&self) -> bool {
        matches!(
            self.sought,
            Some(
                InjectedBug::OverlayReadPassesPrepared
                    | InjectedBug::OverlayReadIgnoresChanges
                    | InjectedBug::InPlaceUnconfirmed
            )
        )
    }

    /// A machine's log. Half of the ordinary runs have segments.
    pub fn log(&self) -> kernel_base::error::Result<std::sync::Arc<kernel_sim::log::Log>> {
        let has_segments = match self.sought {
            None => self.fault_seed.is_multiple_of(2),
            Some(InjectedBug::SegmentNotSynced | InjectedBug::UnsyncedSegmentUnmarked) => true,
            Some(_) => false,
        };
        kernel_sim::log::new_log(
            has_segments,
            kernel_base::injected_bugs::Injection::new(self.bug),
        )
    }

    /// READ COMMITTED transactions take lost locks again. Those of other bugs' runs do not.
    pub fn relocks(&self) -> bool {
        matches!(self.sought, None | Some(InjectedBug::RelockedUnchecked))
    }

    /// Explicit transactions also run statements that they undo with ROLLBACK TO.
    pub fn has_savepoints(&self) -> bool {
        self.sought.map_or(self.fault_seed % 3 == 1, |bug| {
            bug == InjectedBug::LateUnlockObeyed
        })
    }

    /// A table's schema changes beside its writers.
    pub fn changes_schema(&self) -> bool {
        self.fault_seed % 16 == 8
            || self.sought == Some(InjectedBug::TableLockedInOnePartition)
            || self.has_home()
    }

    /// The table of the schema changes lives in one partition.
    pub fn has_home(&self) -> bool {
        self.sought.map_or(self.fault_seed % 32 == 24, |bug| {
            bug == InjectedBug::TableLockedOutsideHome
        })
    }

    /// The movers that wait for the schema's lock can fill a partition's whole queue, so few
    /// operations may end. Such a run must still come to rest, and be right.
    pub fn is_congested(&self) -> bool {
        self.moves_slots() && self.queue_max <= 4
    }

    /// A table's slots move beside its writers. Such a run has no other schema changes.
    pub fn moves_slots(&self) -> bool {
        let is_wanted =
            self.fault_seed % 32 == 16 || self.sought == Some(InjectedBug::ResolvedWritesNotCopied);
        is_wanted && !self.changes_schema()
    }

    /// Standing calls hold places in the queue, and lose messages if their sessions are evicted. No
    /// other run of `kept.rs` has these seeds.
    pub fn has_standing_calls(&self) -> bool {
        let is_wanted = matches!(self.fault_seed % 16, 10 | 11 | 14)
            || self.sought == Some(InjectedBug::StandingCallRestsEarly)
            || self.sought == Some(InjectedBug::UnstoredResultEarly);
        is_wanted && self.queue_max > 4 && self.sessions_max > 3
    }

    /// The consumers' standing calls are at most once.
    pub fn stores_no_results(&self) -> bool {
        self.sought.map_or(self.fault_seed % 16 == 14, |bug| {
            bug == InjectedBug::UnstoredResultEarly
        })
    }

    /// Event loops apply small entries themselves. In other bugs' runs only the threads apply.
    pub fn applies_in_gaps(&self) -> bool {
        matches!(self.sought, None | Some(InjectedBug::ApplyOvertakes))
    }

    /// Clients take values of sequences. Ordinary runs do so only above the seeds of other tests.
    pub fn takes_values(&self) -> bool {
        let is_wanted = self.fault_seed >= 10_000 && self.fault_seed % 5 == 2;
        self.sought.map_or(is_wanted, |bug| {
            bug == InjectedBug::SequenceCeilingNotLogged
        })
    }

    /// Clients notify, listen and take an advisory lock.
    pub fn notifies(&self) -> bool {
        self.fault_seed % 16 == 3
            || matches!(
                self.sought,
                Some(InjectedBug::LogHeadShared | InjectedBug::SnapshotBeforeLastHolder)
            )
    }

    pub fn has_branches(&self) -> bool {
        self.sought.map_or(self.fault_seed % 16 == 10, |bug| {
            bug == InjectedBug::BaseFollowsTrunk
        })
    }

    /// In about one run of five, ordinary transactions spill their writes and commit in chunks.
    pub fn gateway_locks_max(&self) -> usize {
        match self.fault_seed % 16 {
            _ if self.sought == Some(InjectedBug::AttachedChunksUnread) => 2,
            13 if self.sought.is_none() => 2,
            // Beside slot moves, and from time to time beside everything else.
            _ if self.sought.is_none()
                && (self.fault_seed % 64 == 48 || self.fault_seed % 256 >= 240) =>
            {
                2
            }
            12 => 8,
            _ => usize::MAX,
        }
    }

    /// In one run of sixteen, the leaders hold all locks on rows in bulk, and escalate them at once.
    pub fn escalates(&self) -> bool {
        self.sought.map_or(self.fault_seed % 32 / 2 == 6, |bug| {
            bug == InjectedBug::EscalationMissesLastKey
        })
    }

    /// Thousandths of faults that are replaced by a transfer of leadership.
    pub fn transfer_permille(&self) -> u64 {
        match self.sought {
            Some(
                InjectedBug::LeasesForgotten
                | InjectedBug::ForgottenReadCeiling
                | InjectedBug::RelockedUnchecked
                | InjectedBug::LocksNotLookedAt,
            ) => 900,
            Some(InjectedBug::SequenceCeilingNotLogged) => 300,
            _ => 0,
        }
    }

    /// Thousandths of operations that read or write one register, and that read a snapshot.
    pub fn focus_permille(&self) -> (u64, u64) {
        match self.sought {
            Some(InjectedBug::LeasesForgotten) => (900, 0),
            Some(InjectedBug::ForgottenReadCeiling) => (0, 600),
            _ => (0, 0),
        }
    }

    /// A leader that leaves its group does not transfer leadership first. Otherwise a leader is
    /// removed only if it was elected during the change, which is rare.
    pub fn leaders_remove_themselves(&self) -> bool {
        self.sought == Some(InjectedBug::LeaderStays)
    }

    /// In one run of three, above the seeds of `kept.rs`, whose runs keep their faults.
    pub fn stalls_disks(&self) -> bool {
        self.sought.is_none() && self.fault_seed >= 1000 && self.fault_seed.is_multiple_of(3)
    }

    /// If nodes come and go, they also stay away and change their zones.
    pub fn heals(&self) -> bool {
        self.sought
            .map_or(self.fault_seed >= 1000 && self.fault_seed % 3 == 1, |bug| {
                bug == InjectedBug::MoveAwaitsAbsentNode
            })
    }

    /// Disks fill up, and Raft messages pass a cut link through a third node.
    pub fn has_full_disks_and_relays(&self) -> bool {
        self.sought.is_none() && self.fault_seed >= 1000 && self.fault_seed % 3 == 2
    }

    /// Links stall during elections. In one run of eight, so that the others in `kept.rs` keep
    /// their faults.
    pub fn stalls_links(&self) -> bool {
        self.fault_seed % 8 == 7 || self.sought == Some(InjectedBug::VoteInsideLease)
    }

    /// In one run of eight the window is so small that the leader paces followers all the time.
    fn in_flight_bytes_max(&self) -> u64 {
        match self.fault_seed % 16 {
            7 | 10 => 500,
            _ => u64::MAX,
        }
    }

    /// Those with rows, and perhaps the one that decides about rollbacks.
    pub fn all_groups(&self) -> u32 {
        self.groups + u32::from(self.rollbacks)
    }

    /// The first members of every group; none for a node that comes later.
    fn founders(&self, node: u64) -> Vec<u64> {
        match node <= self.nodes {
            true => (1..=self.nodes).collect(),
            false => Vec::new(),
        }
    }

    pub fn config(&self, node: u64, group: u32, seed: u64) -> ReplicaConfig {
        ReplicaConfig {
            partitions: self.groups,
            sessions_max: self.sessions_max,
            // Few replies in memory where few sessions are remembered.
            reply_bytes_max: self.sessions_max * 100,
            log_bytes_max: self.log_bytes_max,
            overlay_bytes_max: self.overlay_bytes_max,
            queue_max: match self.sought {
                Some(InjectedBug::SettlementRefused) => 4,
                _ => self.queue_max,
            },
            snapshot_patience_ticks: 60,
            election_ticks: self.election_ticks,
            heartbeat_ticks: HEARTBEAT_TICKS as usize,
            shares_heartbeats: self.shares_heartbeats(),
            sends_in_bulk: self.sends_in_bulk(),
            batch_bytes_max: 4_000,
            in_flight_bytes_max: self.in_flight_bytes_max(),
            lock_limits: self.escalates().then(|| LockLimits::of(0)),
            durability: self.durability,
            injected: Injection::new(self.bug),
            seed,
            ..ReplicaConfig::new(node, group, self.founders(node))
        }
    }
}
