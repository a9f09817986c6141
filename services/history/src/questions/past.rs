//! Tables and files as they were: the live rows, with the later changes undone.

use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use datafusion::arrow::array::{BinaryArray, RecordBatch};
use datafusion::arrow::datatypes::DataType;
use datafusion::prelude::DataFrame;
use serde_json::json;

use super::catalog::ROWS;
use super::scope::Scope;
use crate::archive::columns::{Text, bools, format_time, numbers, text_function};
use crate::archive::json::Fields;
use crate::archive::sql;
use crate::error::{SqlError, SqlState};

const FILE_BYTES_MAX: usize = 16 << 20;
const LIVE_EVENT: &str = "partition_id int4, position int8, at timestamptz, kind text, key text, \
    old_row text, new_row text";

fn unknown(scope: &Scope, what: &str, cause: &str) -> SqlError {
    let message = format!(
        "{what} as of {} is not known: {cause}",
        format_time(scope.args.since)
    );
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// The rows of a table at the argument `moment` whose key contains the JSON object `key_part`.
pub async fn table(scope: &Scope, name: &str, key_part: &str) -> Result<DataFrame> {
    let (manifest, moment) = (&scope.snapshot.manifest, scope.args.since);
    let query = sql!("questions/kernel/table");
    let found = scope
        .archive
        .caller
        .query_one(query, &[&name, &format_time(moment)])
        .await?;
    let what = format!("table {}", found.try_get::<_, &str>(0)?);
    let removed = (manifest.removed_until > Some(moment)).then_some("later events were removed");
    let foreign = (manifest.foreign_until > Some(moment)).then_some("the cluster was restored");
    if let Some(cause) = found.try_get::<_, Option<&str>>(2)?.or(removed).or(foreign) {
        bail!(unknown(scope, &what, cause));
    }
    let (mut scope, oid) = (scope.clone(), found.try_get::<_, i64>(1)?);
    scope.args.put("oid", oid);
    // The rows are read before the events, so a change between the two reads is undone too.
    let rows = scope
        .live(ROWS, sql!("questions/kernel/rows"), &[&name, &key_part])
        .await?;
    scope.define("live_row", rows)?;
    let (ids, drained): (Vec<i32>, Vec<i64>) = manifest
        .cursors
        .iter()
        .map(|(id, c)| (*id, c.position))
        .unzip();
    let events = scope
        .live(
            LIVE_EVENT,
            sql!("questions/kernel/events"),
            &[&oid, &ids, &drained],
        )
        .await?;
    scope.define("live_event", events)?;
    scope.define("later", scope.query(sql!("questions/later")).await?)?;
    if let Some(cause) = irreversible(&scope).await? {
        bail!(unknown(&scope, &what, &cause));
    }
    let part = key_part.to_owned();
    scope.context.register_udf(text_function(
        "has_key_part",
        DataType::Boolean,
        move |keys| {
            let part = Fields::parse(Some(&part));
            bools(
                keys.iter()
                    .map(|key| Some(Fields::parse(key).contains(&part))),
            )
        },
    ));
    scope.query(sql!("questions/undo")).await
}

/// Describes a later event that cannot be undone.
async fn irreversible(scope: &Scope) -> Result<Option<String>> {
    let found = scope
        .query(sql!("questions/irreversible"))
        .await?
        .collect()
        .await?;
    Ok(found
        .iter()
        .find(|batch| batch.num_rows() > 0)
        .map(|event| {
            let cause = match Text::of(event, "kind").value(0) {
                "gap" | "expired" => "events were lost",
                "truncate" => "it was truncated",
                _ => "a change was captured without its rows",
            };
            format!("{cause} at {}", format_time(numbers(event, "at")[0]))
        }))
}

fn contents(batches: &[RecordBatch]) -> Vec<Fields<'_>> {
    let rows = batches
        .iter()
        .flat_map(|b| (0..b.num_rows()).map(|row| Text::of(b, "content").get(row)));
    rows.map(Fields::parse).collect()
}

fn number(row: &Fields, name: &str) -> Result<usize> {
    Ok(row
        .number(name)
        .with_context(|| format!("the column {name} was not captured"))?
        .try_into()?)
}

/// One row with the content of a file.
pub async fn file(scope: &Scope) -> Result<DataFrame> {
    let (user, path) = (scope.args.text("user_name"), scope.args.text("path"));
    let (parent, name) = path.rsplit_once('/').unwrap_or_default();
    let parent = if parent.is_empty() { "/" } else { parent };
    let key = json!({"user_name": user, "parent": parent, "name": name}).to_string();
    let entries = table(scope, "public.directory", &key)
        .await?
        .collect()
        .await?;
    let Some(entry) = contents(&entries)
        .pop()
        .filter(|entry| !entry.is("kind", "0"))
    else {
        let message = format!(
            "user {user} had no file {path} at {}",
            format_time(scope.args.since)
        );
        bail!(SqlError::new(SqlState::UNDEFINED_FILE, message));
    };
    let size = number(&entry, "size")?;
    let large = SqlError::new(
        SqlState::PROGRAM_LIMIT_EXCEEDED,
        format!("{path} had {size} bytes, more than 16 MiB"),
    );
    ensure!(
        size <= FILE_BYTES_MAX,
        large.hint("read its blocks with provenance.table_as_of")
    );
    let (blocks, key) = match entry.is("kind", "1") {
        true => (
            "public.localized_file",
            json!({"file_id": entry.get("file_id"), "home": entry.get("home")}),
        ),
        false => (
            "public.parallel_file",
            json!({"file_id": entry.get("file_id")}),
        ),
    };
    let blocks = table(scope, blocks, &key.to_string())
        .await?
        .collect()
        .await?;
    let mut content = vec![0; size];
    for block in contents(&blocks) {
        let data = block
            .get("data")
            .ok_or_else(|| unknown(scope, path, "its data was not captured"))?;
        let start = number(&block, "block_no")?.saturating_mul(number(&entry, "block_size")?);
        let digits = data.trim_start_matches("\\x").as_bytes().chunks(2);
        for (byte, pair) in content.iter_mut().skip(start).zip(digits) {
            *byte = u8::from_str_radix(str::from_utf8(pair)?, 16)?;
        }
    }
    scope.rows(
        "content bytea",
        vec![Arc::new(BinaryArray::from_iter_values([content]))],
    )
}
