//! The statements of `dbos provenance`. Each file of `sql/commands` describes its parameters.

/// The name, level and omitted columns of one table.
pub const TABLE: &str = include_str!("../sql/commands/table.sql");
/// Builds the statement that turns capture on.
pub const ENABLE: &str = include_str!("../sql/commands/enable.sql");
pub const TABLES: &str = include_str!("../sql/commands/tables.sql");
pub const PARTITIONS: &str = include_str!("../sql/commands/partitions.sql");
pub const CONSUMERS: &str = include_str!("../sql/commands/consumers.sql");
pub const DROP_CONSUMER: &str = "SELECT dbos_provenance_drop_consumer($1::text)";

pub const POSITIONS: &str = include_str!("../sql/commands/positions.sql");
pub const FEED: &str = include_str!("../sql/commands/feed.sql");
pub const ACK: &str = "SELECT dbos_provenance_ack($1::text, $2::int4, $3::int8)";

/// The questions take the subject, the start of the period, and whether a partial answer will do.
pub const WHO: &str = include_str!("../sql/commands/who.sql");
pub const REQUIRE_KNOWN: &str = "SELECT provenance.require_known($1::text, $2::text::timestamptz)";
/// The searches also take the window and the depth.
pub const UPSTREAM: &str = include_str!("../sql/commands/upstream.sql");
pub const DOWNSTREAM: &str = include_str!("../sql/commands/downstream.sql");
/// This also takes the destination.
pub const LEAK: &str = include_str!("../sql/commands/leak.sql");
pub const SINCE: &str = include_str!("../sql/commands/since.sql");
/// A warning for each consumer that holds back much of a journal.
pub const LAGGING_CONSUMERS: &str = include_str!("../sql/commands/lagging_consumers.sql");
