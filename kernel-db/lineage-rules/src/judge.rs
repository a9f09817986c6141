//! Decides which events of a transaction are accesses.

use std::collections::HashSet;

use crate::classify::{Class, Classified};

const FILE_READERS: [&str; 4] = [
    "fs.read_file",
    "public.dbfs_read",
    "public.dbfs_read_many",
    "public.dbfs_read_parallel",
];

/// Data flows with `Read` and `Write`. `Scan` is a query of a queue's tables. The variants are in the
/// order of their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    Cancel,
    Delete,
    Read,
    Rename,
    Scan,
    Submit,
    Write,
}

impl Action {
    /// The actions that are edges of a lineage.
    pub const EDGES: [Self; 3] = [Self::Read, Self::Write, Self::Delete];

    pub fn name(self) -> &'static str {
        match self {
            Self::Cancel => "cancel",
            Self::Delete => "delete",
            Self::Read => "read",
            Self::Rename => "rename",
            Self::Scan => "scan",
            Self::Submit => "submit",
            Self::Write => "write",
        }
    }
}

pub trait Event {
    /// In microseconds since the epoch.
    fn at(&self) -> i64;

    fn kind(&self) -> &str;

    /// With its schema. It is empty outside of a procedure.
    fn procedure(&self) -> &str;

    fn classified(&self) -> &Classified;
}

pub struct Access<'a, E> {
    pub event: &'a E,
    pub action: Action,
    /// No later than the transaction's commit.
    pub at: i64,
    pub block: Option<i64>,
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
    fn of(events: &[&impl Event]) -> Self {
        let mut all = Self::default();
        for event in events {
            let (class, kind) = (event.classified().class, event.kind());
            let is_visible = matches!(
                class,
                Class::Entry {
                    is_visible: true,
                    ..
                }
            );
            all.is_changed |= kind != "read";
            all.has_blocks |= matches!((class, kind), (Class::Block(_), "insert" | "update"));
            all.has_dead_letter |= class == Class::DeadLetter;
            all.gains_name |= is_visible && kind == "insert";
            all.loses_name |= is_visible && kind == "delete";
        }
        all
    }
}

/// The accesses of all events of one transaction. Repeated events give repeated accesses.
pub fn judge<'a, E: Event>(transaction: impl IntoIterator<Item = &'a E>) -> Vec<Access<'a, E>> {
    let counts = |event: &&E| {
        let own = event.classified();
        own.identity.is_some() && !matches!(own.class, Class::Entry { is_file: false, .. })
    };
    let mut events: Vec<&E> = transaction.into_iter().filter(counts).collect();
    events.sort_by_key(|&event| &event.classified().identity);
    let writes = events.iter().filter(|event| event.kind() != "read");
    let committed_at = writes
        .clone()
        .map(|event| event.at())
        .min()
        .unwrap_or(i64::MAX);
    let inserts = writes.filter(|event| event.kind() == "insert");
    let taken: HashSet<_> = inserts
        .filter_map(|event| event.classified().name.as_ref())
        .collect();
    let mut found = Vec::new();
    for object in events.chunk_by(|a, b| a.classified().identity == b.classified().identity) {
        let effects = Effects::of(object);
        found.extend(object.iter().filter_map(|&event| {
            let own = event.classified();
            let is_taken = own.name.as_ref().is_some_and(|name| taken.contains(name));
            Some(Access {
                event,
                action: action(event, &effects, is_taken)?,
                at: event.at().min(committed_at),
                block: if let Class::Block(block) = own.class {
                    block
                } else {
                    None
                },
            })
        }));
    }
    found
}

/// False if [`judge`] makes no `Read` of such an event, whatever else its transaction does.
pub fn may_read(class: Class, kind: &str) -> bool {
    matches!(
        (class, kind),
        (_, "read") | (Class::Mail, "delete") | (Class::Message { is_delivery: true }, _)
    )
}

/// `is_taken`: the transaction gives the event's name to a file, so it replaces the former one.
fn action(event: &impl Event, effects: &Effects, is_taken: bool) -> Option<Action> {
    use Class::{Block, DeadLetter, Entry, Job, Mail, Message, Publication, Row};
    let (own, procedure) = (event.classified(), event.procedure());
    match (own.class, event.kind()) {
        (Row, "read") | (Mail, "delete") | (Message { is_delivery: true }, _) => Some(Action::Read),
        (Row, "delete" | "truncate") => Some(Action::Delete),
        (Row, _) | (Mail | Publication, "insert") | (Block(_), "insert" | "update") => {
            Some(Action::Write)
        }
        (Mail, "read") => (!effects.is_changed).then_some(Action::Scan),
        (Block(_), "read") => {
            // A writer reads the blocks that it changes, and looks for a file's last block.
            let is_internal = procedure.starts_with("fs.") || procedure.starts_with("public.dbfs_");
            let is_reader = FILE_READERS.contains(&procedure);
            (is_reader || !(effects.is_changed || is_internal)).then_some(Action::Read)
        }
        (
            Entry {
                is_visible: true,
                is_alias,
                has_new_version,
                ..
            },
            kind,
        ) => match kind {
            "delete" => (!effects.gains_name && !is_taken).then_some(Action::Delete),
            "insert" if effects.loses_name || is_alias => Some(Action::Rename),
            _ => (!effects.has_blocks && (kind == "insert" || has_new_version))
                .then_some(Action::Write),
        },
        (Message { .. } | Publication | DeadLetter, "read") => {
            (!effects.is_changed && !procedure.starts_with("mq.")).then_some(Action::Scan)
        }
        // A subscription's copy and a redriven dead letter are not new messages.
        (Message { .. }, "insert") => {
            (own.identity == own.message && !effects.has_dead_letter).then_some(Action::Write)
        }
        (
            Job {
                is_submitted: true, ..
            },
            _,
        ) => Some(Action::Submit),
        (
            Job {
                is_cancelled: true, ..
            },
            _,
        ) => Some(Action::Cancel),
        _ => None,
    }
}
