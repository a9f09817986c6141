//! Runs `dbos-history` against real clusters. The tests need `dbos` beside `dbos-history` in the
//! target directory; `make test` links it there.

mod archive;
mod file_tables;
mod fixture;
mod manual;
mod query;
