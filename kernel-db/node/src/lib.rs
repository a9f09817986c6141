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
//!    for the partition's leader. If that is on another node, `Peers::call_leader` (`kernel-host`)
//!    sends the statement there. That node's `Parts::call` (`parts/peer_calls.rs`) passes it to
//!    `Gateway::run_forwarded`, which plans it again.
//! 6. On the leader's node, `EventLoop::request` (`event_loop/mod.rs`) puts the request into
//!    the inbox of the loop that owns the partition.
//! 7. `EventLoop::turn` (`event_loop/turn.rs`) passes each input to `Replica::step` of
//!    `kernel-replication`. The replica runs the statement on its overlay and holds the response.
//!    At the end of the turn it proposes all new writes as one Raft entry.
//! 8. `EventLoop::carry_out` (`event_loop/mod.rs`) performs the replica's outputs. It sends the
//!    entry to the followers, and queues it for the log writer thread (`kernel-host`).
//! 9. The log writer's report and the followers' acknowledgements (`peers/server.rs`) arrive in a
//!    later turn, and commit the entry. `EventLoop::reply` returns the response to the gateway, and
//!    a gap between turns applies the rows to the state store (`event_loop/applies.rs`).
//! 10. `Gateway::outcome` (`gateway/submit.rs`) decodes the response for the connection. If the
//!     leader has moved or the schema has changed, `Gateway::repeat_attempts` returns to step 4.
//!
//! Other statements leave this path at step 3 or 4:
//!
//! | Statement | Continues in |
//! |---|---|
//! | a prepared call whose leader is on this node | `Calls::submit` (`gateway/direct.rs`), then step 7 |
//! | a read of several partitions | `Gateway::read_partitions` (`gateway/short_read.rs`), and if it is long `Gateway::read` (`gateway/snapshot/mod.rs`) |
//! | a write to several partitions | `Gateway::run_at_gateway` (`gateway/txn/implicit.rs`) |
//! | DDL or dynamic SQL | `Gateway::run_dynamic` (`gateway/txn/dynamic.rs`) |
//! | one in an explicit transaction | `GatewayTxn::run` (`gateway/txn/explicit.rs`) |
//! | a step of a backup, purge or check | `Jobs::submit_step` (`admin/steps.rs`) |
//!
//! # The folders
//!
//! Each module imports only modules above it in this table, and a test in `services/testing/tidy` checks
//! that. A job for another event loop names the part that it needs by its type (`Loops::ask`).
//!
//! | Module | Holds |
//! |---|---|
//! | `event_loop` | the thread that steps replicas, and its periodic maintenance |
//! | `peers` | the serving of other nodes' connections |
//! | `cluster` | the way to each group's leader, snapshots and the catalogue |
//! | `gateway` | the planning, routing and retrying of statements |
//! | `system_tables` | the tables of the schema `dbos` that are gathered from all nodes |
//! | `clients` | logins, the audit log, notifications and temporary schemas |
//! | `admin` | one type for each administrative job |
//! | `parts` | the construction of one loop's parts, and the dispatch of requests to them |
//! | `samples` | what the monitor and the metrics read from each loop |
//! | `open` | the opening of each loop's replicas |
//! | `running` | the tasks and the thread of one loop |
//! | `run` | the start of a node, and its stop |
//!
//! The disk, the links to other nodes, memory and the monitor are in `kernel-host`. The settings,
//! the peer protocol's messages and the admin client are in `kernel-api`.

pub mod admin;
mod clients;
mod cluster;
mod event_loop;
mod gateway;
mod open;
mod parts;
mod peers;
mod run;
mod running;
mod samples;
mod system_tables;

pub use kernel_api::{Durability, NodeAddress, NodeConfig, WhenFull, protocol};
pub use kernel_host::disk::threads;
pub use kernel_host::huge_pages::do_without_huge_pages;
pub use kernel_host::recover;
pub use kernel_host::resources::CountingAllocator;
pub use kernel_host::restart::{Preflight, Stopped, check};
pub use run::{run, run_on, run_restartable, terminated};
