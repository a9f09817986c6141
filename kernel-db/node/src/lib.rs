//! A node: the process, sockets, files and timers around the kernel's state machines.
//!
//! # One statement
//!
//! A client prepares and runs `UPDATE account SET balance = balance - 10 WHERE id = $1`. The event
//! loop that holds its connection does all the following steps, except where a step names another
//! thread or node.
//!
//! 1. `kernel-pg-server` reads the messages, and calls the trait `Backend`. `Parts` implements it
//!    in `parts/client_calls.rs`, and passes the statement to the gateway.
//! 2. `Gateway::prepare` (`gateway/mod.rs`) asks `PlanCache::get` (`gateway/plans.rs`) for a plan.
//!    On a miss, the SQL engine plans the statement against this loop's catalogue, which `Schema`
//!    holds (`cluster/schema/mod.rs`).
//! 3. At the client's Sync message, `Gateway::submit` (`gateway/submit.rs`) starts an implicit
//!    transaction. `Order::enter` (`gateway/order.rs`) gives it a position among the connection's
//!    transactions.
//! 4. `Gateway::attempt` calls `Gateway::target` (`gateway/target.rs`), which computes the slot of
//!    `$1`, and from it the partition.
//! 5. `Gateway::attempt_group` (`gateway/forward.rs`) asks `Cluster::leader_of` (`cluster/mod.rs`)
//!    for the partition's leader. If that is on another node, `Peers::call_leader` (`peers/mod.rs`)
//!    sends the statement there. That node's `Parts::call` (`parts/peer_calls.rs`) passes it to
//!    `Gateway::run_forwarded`, which plans it again.
//! 6. On the leader's node, `EventLoop::request` (`event_loop/mod.rs`) puts the request into
//!    the inbox of the loop that owns the partition.
//! 7. `EventLoop::turn` (`event_loop/turn.rs`) passes each input to `Replica::step` of
//!    `kernel-replication`. The replica runs the statement on its overlay and holds the response.
//!    At the end of the turn it proposes all new writes as one Raft entry.
//! 8. `EventLoop::carry_out` (`event_loop/mod.rs`) performs the replica's outputs. It sends the
//!    entry to the followers, and queues it for the log writer thread (`disk/threads/mod.rs`).
//! 9. The log writer's report and the followers' acknowledgements (`peers/server.rs`) arrive in a
//!    later turn, and commit the entry. `EventLoop::reply` returns the response to the gateway, and
//!    the apply thread writes the rows to the state store.
//! 10. `Gateway::outcome` (`gateway/submit.rs`) decodes the response for the connection. If the
//!     leader has moved or the schema has changed, `Gateway::repeat_attempts` returns to step 4.
//!
//! Other statements leave this path at step 3 or 4:
//!
//! | Statement | Continues in |
//! |---|---|
//! | a prepared call whose leader is on this node | `Calls::submit` (`gateway/direct.rs`), then step 7 |
//! | a read of several partitions | `Gateway::read` (`gateway/reads.rs`) |
//! | a write to several partitions | `Gateway::run_at_gateway` (`gateway/txn/implicit.rs`) |
//! | DDL or dynamic SQL | `Gateway::run_dynamic` (`gateway/txn/dynamic.rs`) |
//! | one in an explicit transaction | `GatewayTxn::run` (`gateway/txn/explicit.rs`) |
//! | a step of a backup, purge or check | `Jobs::submit_step` (`admin/steps.rs`) |
//!
//! # The folders
//!
//! [`run()`] opens the data directory, starts the event loops, and stops them in order.
//!
//! | Folder | Holds |
//! |---|---|
//! | `parts` | the construction of one loop's parts, and the dispatch of requests to them |
//! | `admin` | one type for each administrative job |
//! | `clients` | logins, the audit log, notifications and temporary schemas |
//! | `gateway` | the planning, routing and retrying of statements |
//! | `system_tables` | the tables of the schema `dbos` that are gathered from all nodes |
//! | `cluster` | the way to each group's leader, snapshots and the catalogue |
//! | `event_loop` | the thread that steps replicas, and its periodic maintenance |
//! | `peers` | the connections between nodes, placement and protocol versions |
//! | `disk` | the data directory, the log writer and the apply threads |
//! | `resources` | the memory budget, and the roles' shares of memory and processors |
//! | `monitor` | events, samples, metrics and the log file |
//!
//! The settings, the peer protocol's messages and the admin client are in `kernel-api`.

pub mod admin;
mod clients;
mod clock;
mod cluster;
mod disk;
mod event_loop;
mod gateway;
mod huge_pages;
mod monitor;
mod parts;
mod peers;
mod resources;
mod restart;
mod run;
mod steady_time;
mod system_tables;
mod timer;

pub use disk::{recover, threads};
pub use huge_pages::do_without_huge_pages;
pub use kernel_api::{Durability, NodeAddress, NodeConfig, WhenFull, protocol};
pub use resources::CountingAllocator;
pub use restart::{Preflight, Stopped, check};
pub use run::{run, run_on, run_restartable, terminated};

/// The state store of a real node.
type State = kernel_storage::replaceable::ReplaceableState;
