//! Decides which events are accesses, as `provenance.accesses_between` does.

use anyhow::Result;
use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::common::HashSet;

use super::event::{Class, Event};
use crate::archive::columns::{Text, int8s, texts, times};
use crate::archive::json::Fields;
use crate::archive::segment::Table;

const FILE_READERS: [&str; 4] = [
    "fs.read_file",
    "public.dbfs_read",
    "public.dbfs_read_many",
    "public.dbfs_read_parallel",
];

/// The order of the fields is that of the file, so that a query can skip other actions and objects.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Access<'a> {
    action: &'static str,
    identity: Option<&'a str>,
    at: i64,
    transaction_id: i64,
    block: Option<i64>,
    message: Option<&'a str>,
    actor: Option<&'a str>,
    /// The procedure, the workflow and the mount.
    origin: [Option<&'a str>; 3],
}

/// What one transaction did to one object.
#[derive(Default)]
struct Effects {
    is_changed: bool,
    has_blocks: bool,
    has_dead_letter: bool,
    gains_name: bool,
    loses_name: bool,
}

impl Effects {
    fn of(events: &[&Event]) -> Self {
        let mut all = Self::default();
        for event in events {
            let is_visible = matches!(
                event.class,
                Class::Entry {
                    is_visible: true,
                    ..
                }
            );
            all.is_changed |= event.kind != "read";
            all.has_blocks |= matches!(
                (event.class, event.kind),
                (Class::Block(_), "insert" | "update")
            );
            all.has_dead_letter |= event.table == "mq.dead_letter";
            all.gains_name |= is_visible && event.kind == "insert";
            all.loses_name |= is_visible && event.kind == "delete";
        }
        all
    }
}

pub fn derive(feed: &RecordBatch, events: &[Event]) -> Result<RecordBatch> {
    let counts = |e: &&Event| {
        e.identity.is_some() && !matches!(e.class, Class::Entry { is_file: false, .. })
    };
    let mut events: Vec<&Event> = events.iter().filter(counts).collect();
    events.sort_by_cached_key(|event| (event.transaction_id, &event.identity));
    let origin = ["procedure_name", "workflow", "mount"].map(|name| Text::of(feed, name));
    let mut found = Vec::new();
    for transaction in events.chunk_by(|a, b| a.transaction_id == b.transaction_id) {
        let writes = transaction.iter().filter(|event| event.kind != "read");
        let committed_at = writes.clone().map(|event| event.at).min();
        let named = writes.filter(|e| matches!((e.class, e.kind), (Class::Entry { .. }, "insert")));
        let taken: HashSet<_> = named.map(|event| event.key).collect();
        for object in transaction.chunk_by(|a, b| a.identity == b.identity) {
            let effects = Effects::of(object);
            found.extend(object.iter().filter_map(|&event| {
                let access = Access {
                    action: action(event, &effects, taken.contains(&event.key))?,
                    identity: event.identity.as_deref(),
                    at: event.at.min(committed_at.unwrap_or(i64::MAX)),
                    transaction_id: event.transaction_id,
                    block: if let Class::Block(block) = event.class {
                        block
                    } else {
                        None
                    },
                    message: event.message.as_deref(),
                    actor: event.actor.as_deref(),
                    origin: origin.map(|column| column.get(event.row as usize)),
                };
                Some((access, event))
            }));
        }
    }
    let mut sorted: Vec<_> = found.iter().collect();
    sorted.sort_unstable_by_key(|(access, _)| access);
    sorted.dedup_by(|a, b| a.0 == b.0);
    to_batch(feed, &sorted)
}

fn to_batch(feed: &RecordBatch, found: &[&(Access, &Event)]) -> Result<RecordBatch> {
    let rows = UInt32Array::from_iter_values(found.iter().map(|(_, event)| event.row));
    let accesses = || found.iter().map(|(access, _)| access);
    let mut columns = vec![
        times(accesses().map(|access| Some(access.at))),
        int8s(accesses().map(|access| Some(access.transaction_id))),
        texts(accesses().map(|access| access.actor)),
        texts(accesses().map(|access| Some(access.action))),
        texts(accesses().map(|access| access.message.or(access.identity))),
        int8s(accesses().map(|access| access.block)),
        texts(found.iter().map(|(_, event)| match event.class {
            Class::Row => Some(["table:", event.table].concat()),
            _ => event.queue.clone(),
        })),
        texts(accesses().map(|access| access.identity)),
    ];
    for name in [
        "user_name",
        "procedure_name",
        "workflow",
        "mount",
        "table_oid",
    ] {
        columns.push(take(&feed[name], &rows, None)?);
    }
    Ok(RecordBatch::try_new(Table::Accesses.schema(), columns)?)
}

/// `is_taken`: the transaction gives the event's name to a file.
fn action(event: &Event, effects: &Effects, is_taken: bool) -> Option<&'static str> {
    match (event.class, event.kind) {
        (Class::Row, "read") | (Class::Mail, "delete") => Some("read"),
        (Class::Row, "delete" | "truncate") => Some("delete"),
        (Class::Row, _) | (Class::Mail, "insert") | (Class::Block(_), "insert" | "update") => {
            Some("write")
        }
        (Class::Mail, "read") => (!effects.is_changed).then_some("scan"),
        (Class::Block(_), "read") => {
            // A writer reads the blocks that it changes, and looks for a file's last block.
            let is_internal = ["fs.", "public.dbfs_"]
                .iter()
                .any(|p| event.procedure.starts_with(p));
            let is_reader = FILE_READERS.contains(&event.procedure);
            (is_reader || !(effects.is_changed || is_internal)).then_some("read")
        }
        (
            Class::Entry {
                is_visible: true, ..
            },
            _,
        ) => entry_action(event, effects, is_taken),
        (Class::Message, _) => message_action(event, effects),
        (Class::Job, "insert") if event.table == "sched.job" => Some("submit"),
        (Class::Job, "update") if event.table == "sched.job" => {
            let is_cancelled = |row| Fields::parse(row).get("cancelled_at").is_some();
            (is_cancelled(event.new_row) && !is_cancelled(event.old_row)).then_some("cancel")
        }
        _ => None,
    }
}

fn entry_action(event: &Event, effects: &Effects, is_taken: bool) -> Option<&'static str> {
    let version = |row| Fields::parse(row).get("version");
    match event.kind {
        "delete" => (!effects.gains_name && !is_taken).then_some("delete"),
        "insert" if effects.loses_name || event.content().is("is_alias", "true") => Some("rename"),
        _ if effects.has_blocks => None,
        "insert" => Some("write"),
        _ => (version(event.new_row)? != version(event.old_row)?).then_some("write"),
    }
}

fn message_action(event: &Event, effects: &Effects) -> Option<&'static str> {
    let deliveries = |row| Fields::parse(row).number("deliveries");
    let is_delivery = || {
        deliveries(event.new_row).is_some_and(|new| new > deliveries(event.old_row).unwrap_or(0))
    };
    match (event.table, event.kind) {
        (_, "read") => {
            (!effects.is_changed && !event.procedure.starts_with("mq.")).then_some("scan")
        }
        ("mq.publication", "insert") => Some("write"),
        ("mq.message", _) if is_delivery() => Some("read"),
        ("mq.message", "insert") => {
            // A subscription's copy and a redriven dead letter are not new messages.
            let is_copy = event.identity != event.message;
            (!is_copy && !effects.has_dead_letter).then_some("write")
        }
        _ => None,
    }
}
