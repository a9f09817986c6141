//! `dbos history status`.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use super::catch_up::waiting;
use super::columns::format_time;
use super::directory::Manifest;
use super::segment::Table;
use super::setup::{Admin, is_on};
use crate::output;

pub async fn print(admin: &Admin, as_json: bool) -> Result<()> {
    let root = admin.session.root()?;
    let manifest = Manifest::read(root, admin.session.database_oid)?;
    let partitions = admin.partitions(&manifest).await?;
    let segments = || manifest.segments.iter();
    let rows = |table| -> usize {
        segments()
            .filter_map(|s| Some(s.files.get(&table)?.rows))
            .sum()
    };
    let bytes = segments()
        .flat_map(|s| s.files.values())
        .map(|file| file.bytes);
    let period =
        |seconds: u32| humantime::format_duration(Duration::from_secs(seconds.into())).to_string();
    let fields = [
        (
            "state",
            json!(if is_on(&partitions) { "on" } else { "off" }),
        ),
        ("directory", json!(root.to_string_lossy())),
        (
            "retention",
            json!(manifest.retention_s.map_or("forever".into(), period)),
        ),
        ("expired_jobs", json!(admin.jobs_state().await?)),
        ("events", json!(rows(Table::Events))),
        ("events_waiting", json!(waiting(&manifest, &partitions))),
        ("gaps", json!(segments().map(|s| s.gaps).sum::<usize>())),
        (
            "first_at",
            json!(segments().map(|s| s.first_at).min().map(format_time)),
        ),
        (
            "last_at",
            json!(segments().map(|s| s.last_at).max().map(format_time)),
        ),
        ("jobs", json!(rows(Table::Jobs))),
        ("attempts", json!(rows(Table::Attempts))),
        ("segments", json!(segments().len())),
        ("bytes", json!(bytes.sum::<u64>())),
    ];
    let lines = fields.each_ref().map(|(name, value)| match value {
        Value::String(text) => format!("{name:16}{text}"),
        Value::Null => format!("{name:16}-"),
        number => format!("{name:16}{number}"),
    });
    output::print(as_json, &Value::from_iter(fields), lines.join("\n"))
}
