//! The holder of read leases in a cluster that was repartitioned.
//!
//! A lease's number is unique only within its partition, so a client that gives a lease back must
//! know the partition of each cached row. A client with an outdated number of partitions would
//! give back a lease and keep its rows. The low 20 bits of a holder therefore state the number that
//! the client assumes, and a repartitioned cluster grants no lease if it is wrong. `dbos-client`
//! has the same rule in its `cache.rs`.

const MASK: i64 = 0xf_ffff;
const TAG: i64 = 0x5_a800;

/// True if the holder has stated this number of partitions.
pub fn assumes(holder: i64, partitions: u32) -> bool {
    holder & MASK == TAG | i64::from(partitions)
}
