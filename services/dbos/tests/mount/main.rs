//! `dbos fs mount`, used through system calls and by real programs, and the commands that copy trees.
//!
//! A test that needs a mount says so on standard error and passes where FUSE cannot be used.
//! With `CI=true` it fails instead.
//! `make test-long` runs `suites` and `programs`.

mod at_rest;
mod atomic;
mod attributes;
mod caching;
mod coherence;
mod commands;
mod costs;
mod delegation;
mod direct;
mod failures;
mod going_back;
mod habits;
mod harness;
mod history;
mod lineage;
mod listings;
mod locks;
mod manual;
mod outages;
mod own_changes;
mod posix;
mod programs;
mod races;
mod requests;
mod semantics;
mod sharing;
mod suites;
mod tree;
mod waiting;
mod write_back;
