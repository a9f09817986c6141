//! The kinds of `dbos.problems` that the nodes find themselves. Checks in SQL add others.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeProblem {
    CertificateExpiring,
    CheckFailed,
    ClockJump,
    DiskStalled,
    LinkCut,
    LinkDropsPackets,
    LowDiskSpace,
    NoLeader,
    NodeSilent,
    PartitionOutgrown,
    PartitionSaturated,
    ReplicaDamaged,
    ReplicasDiffer,
    ReplicasMissing,
    StampsAhead,
    TooFewCopies,
}

impl NodeProblem {
    /// The value of the column `kind`.
    pub fn name(self) -> &'static str {
        match self {
            Self::CertificateExpiring => "certificate_expiring",
            Self::CheckFailed => "check_failed",
            Self::ClockJump => "clock_jump",
            Self::DiskStalled => "disk_stalled",
            Self::LinkCut => "link_cut",
            Self::LinkDropsPackets => "link_drops_packets",
            Self::LowDiskSpace => "low_disk_space",
            Self::NoLeader => "no_leader",
            Self::NodeSilent => "node_silent",
            Self::PartitionOutgrown => "partition_outgrown",
            Self::PartitionSaturated => "partition_saturated",
            Self::ReplicaDamaged => "replica_damaged",
            Self::ReplicasDiffer => "replicas_differ",
            Self::ReplicasMissing => "replicas_missing",
            Self::StampsAhead => "stamps_ahead",
            Self::TooFewCopies => "too_few_copies",
        }
    }
}
