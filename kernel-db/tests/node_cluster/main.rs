//! Clusters of real node processes.

mod activity;
mod advisory;
mod blocks;
mod cancel;
mod clocks;
mod cluster;
mod cores;
mod databases;
mod ddl;
mod disk;
mod event_loop;
mod faults;
mod large_reads;
mod large_writes;
mod life;
mod locks;
mod members;
mod monitor;
mod notify;
mod numbers;
mod past;
mod pipeline;
mod pushdown;
mod retries;
mod rollback;
mod routes;
mod schema;
mod short_path;
mod snapshots;
mod space;
mod strangers;
mod users;
mod waits;

use testkit::ports;
