//! The archive and its questions.

mod drain;
mod privacy;
mod questions;

use std::fs::File;
use std::path::{Path, PathBuf};

use datafusion::arrow::array::RecordBatch;
use datafusion::parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use serde_json::Value;

use crate::fixture::Fixture;

const EVENTS: &str = "SELECT partition_id, position, at, transaction_id, kind, table_name, \
    table_oid::int8 AS table_oid, key, old_row, new_row, user_name, procedure_name, job, lost FROM";

fn root(fixture: &Fixture) -> PathBuf {
    fixture.home.path().join("dbos/default/history")
}

fn status(fixture: &Fixture) -> Value {
    fixture.history(&["status", "--json"]).parse().unwrap()
}

fn url(fixture: &Fixture, user: &str) -> String {
    format!("postgres://{user}@127.0.0.1:{}/dbos", fixture.home.port())
}

/// The header and the rows of CSV, with `|` between their values.
fn lines(csv: &str) -> Vec<String> {
    let reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .from_reader(csv.as_bytes());
    reader
        .into_records()
        .map(|row| Vec::from_iter(&row.unwrap()).join("|"))
        .collect()
}

#[track_caller]
fn in_kernel(fixture: &Fixture, user: &str, query: &str) -> Vec<String> {
    lines(&fixture.home.dbos(&[
        "sql",
        "--csv",
        "--exact",
        "--target",
        &url(fixture, user),
        "-c",
        query,
    ]))
}

#[track_caller]
fn in_archive(fixture: &Fixture, user: &str, query: &str) -> Vec<String> {
    lines(&fixture.history(&[
        "sql",
        "--csv",
        "--exact",
        "--target",
        &url(fixture, user),
        "-c",
        query,
    ]))
}

#[track_caller]
fn value(fixture: &Fixture, query: &str) -> String {
    in_kernel(fixture, "dbos", query).remove(1)
}

/// Returns the number of events.
#[track_caller]
fn assert_same_events(fixture: &Fixture, user: &str) -> usize {
    let kernel = in_kernel(
        fixture,
        user,
        &format!("{EVENTS} dbos.provenance_events ORDER BY 1, 2"),
    );
    assert_eq!(
        in_archive(
            fixture,
            user,
            &format!("{EVENTS} history.events ORDER BY 1, 2")
        ),
        kernel
    );
    kernel.len() - 1
}

fn files(folder: &Path) -> Vec<PathBuf> {
    folder
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect()
}

/// What another program finds in a folder's Parquet files.
fn decode(folder: &Path) -> Vec<RecordBatch> {
    let read = |path| ParquetRecordBatchReader::try_new(File::open(path).unwrap(), 8192).unwrap();
    files(folder)
        .into_iter()
        .flat_map(read)
        .map(Result::unwrap)
        .collect()
}
