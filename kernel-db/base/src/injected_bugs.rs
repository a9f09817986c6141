//! Bugs injected on purpose: each takes away one thing that an invariant or a promise rests on, so
//! that the simulator can show that it would be missed.
//!
//! Without the feature `injected-bugs`, `Injection` is empty and `is` is always false: the compiler
//! leaves nothing of it.

/// A rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// The lease runs as long as the shortest election timeout.
    LeaseWithoutMargin,
    /// Entries are acknowledged when they are written, not when they are synced.
    AckBeforeFsync,
    /// The outcome of a numbered request is not in the entry of its effect (I11).
    ForgottenSessionWrite,
    /// A new leader's clock starts above the last commit, not above what readers were promised (I13).
    ForgottenReadCeiling,
    /// A leader counts ahead of a sequence's row, so the next leader repeats those values.
    SequenceCeilingNotLogged,
    /// A leader that returns goes on with the overlay that it had (I6).
    OverlayKept,
    /// Replies leave when their entry is proposed (I4).
    ReplyBeforeCommit,
    /// The log is cut behind what is applied, not behind what is flushed (I10).
    TruncationBeforeFlush,
    /// A vote is written and not synced.
    VoteNotSynced,
    /// A prepared transaction gives its locks up before it is settled (I12).
    EarlyLockRelease,
    /// A prepare keeps locks only on what it writes (I12).
    PrepareWithoutReadLocks,
    /// What the asker has seen elsewhere is not looked at: a commit here may come before it.
    SeenForgotten,
    /// Of what a transaction has written, only the first key wakes those who wait for a change.
    LostWakeUp,
    /// A standing call rests after each result, although it has not consumed all that changed.
    StandingCallRestsEarly,
    /// Going back to an earlier time writes rows before it is decided (I12).
    RollbackBeforeDecided,
    /// A leader changes members for any version of the topology.
    LateStepTaken,
    /// A read lease is told, and no write waits for it.
    LeaseNotAwaited,
    /// A new leader does not wait for the read leases of the one before.
    LeasesForgotten,
    /// A new leader begins before the empty entry of its term is applied (I2).
    OpenedEarly,
    /// What a failed transaction wrote stays in the overlay (I5).
    FailureKept,
    /// A decision is told to the participants before it is committed, and may be lost with its leader (I4). Was a bug once.
    ToldBeforeCommit,
    /// A full queue refuses what those in it wait for, the end of a transaction. Was a bug once.
    SettlementRefused,
    /// Rows may leave the overlay before they are applied: transactions then run on an older state
    /// than their place in the log (I3).
    RowsLeftEarly,
    /// A leader that is no member any more goes on leading. Was a bug once.
    LeaderStays,
    /// Of a range that a transaction reads only the beginning is locked: others may add rows that it does not see.
    RangeNotLocked,
    /// A replica that takes a checkpoint campaigns before its log goes on behind that. Was a bug once.
    CampaignAmidCheckpoint,
    /// A learner that holds nothing yet is made a voter. Was a bug once.
    EmptyVoter,
    /// What a leader has sent to a dropped replica is heard by the next one at its node. Was a bug once.
    LateHeartbeat,
    /// What a dropped replica has acknowledged counts for the next one at its node. Was a bug once.
    LateAckCounts,
    /// Replicas of a move that is turned back are dropped at once, voters too. Was a bug once.
    TurnedBackDropped,
    /// A move that is turned back goes to where the group was, though a disk may be lost there. Was a bug once.
    BackToLostDisk,
    /// A move to a node that is marked as away is not turned back, and blocks all healing.
    MoveAwaitsAbsentNode,
    /// Who only reads does not look whether its locks are still there.
    LocksNotLookedAt,
    /// Committed entries are applied before they are written here (I9).
    AppliedUnwritten,
    /// The event loop applies entries while the apply thread still has earlier ones (I7).
    ApplyOvertakes,
    /// A standing call that stores no response sends its result before the commit (I4).
    UnstoredResultEarly,
    /// The leader counts the entries that it holds back for a late follower as acknowledged.
    HeldEntriesCounted,
    /// A late follower gets votes although it lacks the last entries of its term.
    LateFollowerElected,
    /// After a clean stop, a voter takes every candidate for the leader that it has promised.
    AnyoneLedLast,
    /// A follower votes while the leader's lease still counts on it. Was a bug once.
    VoteInsideLease,
    /// Deadlock detection follows no wait from one partition into another.
    LocalDeadlocksOnly,
    /// A request that has timed out stays in its lock queue, where it can close a phantom cycle.
    AbandonedWaitKept,
    /// A schema change takes its table's lock in one partition, and misses the writers of others.
    TableLockedInOnePartition,
    /// A schema change takes the lock of a table with a home in the first partition.
    TableLockedOutsideHome,
    /// Two transactions may read the same head of the log of notifications, and overwrite each other.
    LogHeadShared,
    /// A snapshot that is taken under a lock misses the commit of the lock's last holder.
    SnapshotBeforeLastHolder,
    /// A snapshot passes a large transaction, and does not read its attached chunks.
    AttachedChunksUnread,
    /// Lock escalation replaces some keys by a range that ends before the last of them.
    EscalationMissesLastKey,
    /// A slot move misses what two-phase commits write to rows that it has copied already.
    ResolvedWritesNotCopied,
    /// A statement that waits at its leader keeps the writes of the run that met the lock.
    ShippedRunKept,
    /// A transaction that takes its lost locks again does not compare the rows.
    RelockedUnchecked,
    /// A statement goes to a leader on another node without its transaction's earlier writes.
    ForwardedWithoutWrites,
    /// The log refers to an entry's data in a segment that is not synced.
    SegmentNotSynced,
    /// A leader says that it has renewed a read lease, and lets it end as before.
    RenewalForgotten,
    /// A branch reads the present rows of the trunk in place of its base.
    BaseFollowsTrunk,
    /// A leader obeys a ROLLBACK TO that a later lock request has overtaken.
    LateUnlockObeyed,
    /// A read of overlays passes the writes of a prepared transaction, and sees only its other parts.
    OverlayReadPassesPrepared,
    /// A read of overlays takes rows that have changed after its timestamp.
    OverlayReadIgnoresChanges,
    /// A call in place responds without the leader's lease, and before what it saw has committed (I4).
    InPlaceUnconfirmed,
    /// The response to a quiet heartbeat renews the lease from its arrival, not from the heartbeat.
    LeaseFromLateEcho,
    /// An entry does not say that its segment is unsynced, so recovery keeps it without its data.
    UnsyncedSegmentUnmarked,
}

/// The bug injected in a replica, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Injection {
    #[cfg(feature = "injected-bugs")]
    bug: Option<InjectedBug>,
}

impl Injection {
    #[cfg(feature = "injected-bugs")]
    pub fn new(bug: Option<InjectedBug>) -> Self {
        Self { bug }
    }

    #[cfg(feature = "injected-bugs")]
    pub fn is(self, bug: InjectedBug) -> bool {
        self.bug == Some(bug)
    }

    /// Always false: this build has no injected bugs.
    #[cfg(not(feature = "injected-bugs"))]
    #[inline(always)]
    pub fn is(self, _bug: InjectedBug) -> bool {
        false
    }
}

#[cfg(feature = "injected-bugs")]
impl InjectedBug {
    /// Every bug with its name on the command line.
    pub const ALL: [(&'static str, InjectedBug); 61] = [
        ("lease-without-margin", Self::LeaseWithoutMargin),
        ("ack-before-fsync", Self::AckBeforeFsync),
        ("forgotten-session-write", Self::ForgottenSessionWrite),
        ("forgotten-read-ceiling", Self::ForgottenReadCeiling),
        (
            "sequence-ceiling-not-logged",
            Self::SequenceCeilingNotLogged,
        ),
        ("overlay-kept", Self::OverlayKept),
        ("reply-before-commit", Self::ReplyBeforeCommit),
        ("truncation-before-flush", Self::TruncationBeforeFlush),
        ("vote-not-synced", Self::VoteNotSynced),
        ("early-lock-release", Self::EarlyLockRelease),
        ("prepare-without-read-locks", Self::PrepareWithoutReadLocks),
        ("seen-forgotten", Self::SeenForgotten),
        ("lost-wake-up", Self::LostWakeUp),
        ("standing-call-rests-early", Self::StandingCallRestsEarly),
        ("rollback-before-decided", Self::RollbackBeforeDecided),
        ("late-step-taken", Self::LateStepTaken),
        ("lease-not-awaited", Self::LeaseNotAwaited),
        ("leases-forgotten", Self::LeasesForgotten),
        ("opened-early", Self::OpenedEarly),
        ("failure-kept", Self::FailureKept),
        ("told-before-commit", Self::ToldBeforeCommit),
        ("settlement-refused", Self::SettlementRefused),
        ("rows-left-early", Self::RowsLeftEarly),
        ("leader-stays", Self::LeaderStays),
        ("range-not-locked", Self::RangeNotLocked),
        ("campaign-amid-checkpoint", Self::CampaignAmidCheckpoint),
        ("empty-voter", Self::EmptyVoter),
        ("late-heartbeat", Self::LateHeartbeat),
        ("late-ack-counts", Self::LateAckCounts),
        ("turned-back-dropped", Self::TurnedBackDropped),
        ("back-to-lost-disk", Self::BackToLostDisk),
        ("move-awaits-absent-node", Self::MoveAwaitsAbsentNode),
        ("locks-not-looked-at", Self::LocksNotLookedAt),
        ("applied-unwritten", Self::AppliedUnwritten),
        ("apply-overtakes", Self::ApplyOvertakes),
        ("unstored-result-early", Self::UnstoredResultEarly),
        ("held-entries-counted", Self::HeldEntriesCounted),
        ("late-follower-elected", Self::LateFollowerElected),
        ("anyone-led-last", Self::AnyoneLedLast),
        ("vote-inside-lease", Self::VoteInsideLease),
        ("local-deadlocks-only", Self::LocalDeadlocksOnly),
        ("abandoned-wait-kept", Self::AbandonedWaitKept),
        (
            "table-locked-in-one-partition",
            Self::TableLockedInOnePartition,
        ),
        ("table-locked-outside-home", Self::TableLockedOutsideHome),
        ("log-head-shared", Self::LogHeadShared),
        (
            "snapshot-before-last-holder",
            Self::SnapshotBeforeLastHolder,
        ),
        ("resolved-writes-not-copied", Self::ResolvedWritesNotCopied),
        ("attached-chunks-unread", Self::AttachedChunksUnread),
        ("escalation-misses-last-key", Self::EscalationMissesLastKey),
        ("shipped-run-kept", Self::ShippedRunKept),
        ("relocked-unchecked", Self::RelockedUnchecked),
        ("forwarded-without-writes", Self::ForwardedWithoutWrites),
        ("segment-not-synced", Self::SegmentNotSynced),
        ("renewal-forgotten", Self::RenewalForgotten),
        ("base-follows-trunk", Self::BaseFollowsTrunk),
        ("late-unlock-obeyed", Self::LateUnlockObeyed),
        (
            "overlay-read-passes-prepared",
            Self::OverlayReadPassesPrepared,
        ),
        (
            "overlay-read-ignores-changes",
            Self::OverlayReadIgnoresChanges,
        ),
        ("in-place-unconfirmed", Self::InPlaceUnconfirmed),
        ("lease-from-late-echo", Self::LeaseFromLateEcho),
        ("unsynced-segment-unmarked", Self::UnsyncedSegmentUnmarked),
    ];

    pub fn named(name: &str) -> Option<Self> {
        let found = Self::ALL.iter().find(|(known, _)| *known == name);
        found.map(|(_, bug)| *bug)
    }
}
