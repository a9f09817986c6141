//! Clusters of real node processes.

mod activity;
mod advisory;
mod as_of;
mod batched_writes;
mod batches;
mod blocks;
mod bulk;
mod cancel;
mod clocks;
mod cluster;
mod commit_path;
mod connections;
mod copy_from;
mod cores;
mod databases;
mod ddl;
mod disk;
mod drivers;
mod event_loop;
mod faults;
mod healing;
mod index_builds;
mod join_rounds;
mod large_reads;
mod large_values;
mod large_writes;
mod later_rights;
mod layouts;
mod life;
mod locks;
mod long_statements;
mod members;
mod monitor;
mod named_snapshots;
mod notify;
mod numbers;
mod ordinary;
mod overload;
mod pacing;
mod past;
mod paths;
mod pipeline;
mod protocol;
mod provenance;
mod purge;
mod pushdown;
mod quotas;
mod read_only;
mod rebuild;
mod relocks;
mod replication;
mod request_owners;
mod retries;
mod roles;
mod rollback;
mod rollback_schema;
mod routes;
mod schema;
mod schema_commits;
mod scrub;
mod searches;
mod secure;
mod sequences;
mod short_path;
mod short_reads;
mod snapshots;
mod space;
mod stalled_disk;
mod standing;
mod statement_timeout;
mod stored_text;
mod strangers;
mod streams;
mod users;
mod waits;

use testkit::ports;

// The nodes are processes of this binary, and need the allocator that `dbos` has. With the C
// library's, freeing many small rows can stop an event loop for longer than an election timeout.
use mimalloc as _;

#[global_allocator]
static ALLOCATOR: kernel_db::node::CountingAllocator = kernel_db::node::CountingAllocator;
