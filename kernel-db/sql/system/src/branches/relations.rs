//! The functions that list what a branch has changed or read, and its conflicts.

use std::collections::BTreeSet;
use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::definitions::differences;
use super::writes;
use kernel_base::branch::reads::{Span, TableReads};
use kernel_base::branch::registry::{HOME, Mark, Record};
use kernel_base::branch::{BranchStore, Mode, Pages, Space, refused};
use kernel_base::error::{Error, Result};
use kernel_base::notifications::Notification;
use kernel_base::transaction::Store;
use kernel_sql_engine::catalog::{CaptureLevel, Catalog, Object, Privileges, Table, denied, oid};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::branch::{self, Base, Diff, OwnObjects};
use kernel_sql_engine::exec::{ExecCtx, keys, row_bytes};
use kernel_sql_engine::functions::set::{Resolver, Rows, SetFunction};
use kernel_sql_types::DataType::{self, Bool, Bytea, Int4, Int8, Jsonb, Oid, Text};
use kernel_sql_types::quote::qualified;
use kernel_sql_types::{Value, array, codec, text};

type Source = fn(&SetFunction, &[Value], &mut ExecCtx<'_>) -> Result<Rows>;

pub(crate) const SETS: &[(&str, Resolver)] = &[
    ("dbos_branch_tables", |given| {
        let columns = [
            ("database_name", Text),
            ("table_name", Text),
            ("table_oid", Oid),
            ("is_service", Bool),
            ("is_readable", Bool),
        ];
        function("dbos_branch_tables", (&[Text], given), &columns, tables)
    }),
    ("dbos_branch_diff", |given| {
        let columns = [
            ("action", Text),
            ("key", Jsonb),
            ("old_row", Jsonb),
            ("new_row", Jsonb),
        ];
        let args = [Text, Oid, Bool];
        function(
            "dbos_branch_diff",
            (&args[..given.len().clamp(2, 3)], given),
            &columns,
            diff,
        )
    }),
    ("dbos_branch_schema_changes", |given| {
        let columns = [
            ("object", Text),
            ("action", Text),
            ("differences", Text.array_of()),
        ];
        function(
            "dbos_branch_schema_changes",
            (&[Text], given),
            &columns,
            schema_changes,
        )
    }),
    ("dbos_branch_version", |given| {
        let columns = [("dbos_branch_version", Text)];
        function("dbos_branch_version", (&[Text], given), &columns, version)
    }),
    ("dbos_branch_notifications", |given| {
        let columns = [("channel", Text), ("payload", Text)];
        function(
            "dbos_branch_notifications",
            (&[Text], given),
            &columns,
            notifications,
        )
    }),
    ("dbos_branch_conflicts", |given| {
        let columns = [
            ("database_name", Text),
            ("table_name", Text),
            ("key", Jsonb),
            ("reason", Text),
            ("base_row", Jsonb),
            ("branch_row", Jsonb),
            ("trunk_row", Jsonb),
        ];
        function(
            "dbos_branch_conflicts",
            (&[Text], given),
            &columns,
            conflicts,
        )
    }),
    ("dbos_branch_stale_reads", |given| {
        let columns = [
            ("database_name", Text),
            ("table_name", Text),
            ("key", Jsonb),
            ("reason", Text),
        ];
        let args = (&[Text][..], given);
        function("dbos_branch_stale_reads", args, &columns, stale_reads)
    }),
    ("dbos_branch_reads", |given| {
        let columns = [
            ("table_name", Text),
            ("table_oid", Oid),
            ("spans", Bytea),
            ("digest", Int8),
            ("key_start", Int8.array_of()),
            ("key_prefix", Text.array_of()),
        ];
        function("dbos_branch_reads", (&[Text], given), &columns, reads)
    }),
    ("dbos_branch_writes", |given| {
        let columns = [
            ("table_name", Text),
            ("table_oid", Oid),
            ("part", Int4),
            ("writes", Bytea),
            ("has_deleted", Bool),
            ("lowest_key", Bytea),
            ("highest_key", Bytea),
        ];
        function(
            "dbos_branch_writes",
            (&[Text], given),
            &columns,
            writes::of_branch,
        )
    }),
    ("dbos_digest_change", |given| {
        let args = [Bytea, Bytea];
        let columns = [("dbos_digest_change", Int8)];
        function(
            "dbos_digest_change",
            (&args, given),
            &columns,
            writes::digest_change,
        )
    }),
    ("dbos_lacks_rows", |given| {
        let args = [Oid, Bytea, Bytea.array_of()];
        let columns = [("dbos_lacks_rows", Bool)];
        function(
            "dbos_lacks_rows",
            (&args, given),
            &columns,
            writes::lacks_rows,
        )
    }),
];

fn function(
    name: &'static str,
    (args, given): (&[DataType], &[DataType]),
    columns: &[(&str, DataType)],
    rows: Source,
) -> Option<SetFunction> {
    (args.len() == given.len()).then(|| SetFunction {
        name,
        args: args.to_vec(),
        columns: columns
            .iter()
            .map(|(name, of)| ((*name).to_owned(), *of))
            .collect(),
        strict: true,
        rows,
    })
}

pub(super) fn listed(rows: Vec<Vec<Value>>) -> Rows {
    Box::new(rows.into_iter().map(Ok))
}

/// A branch at a fresh snapshot of the trunk.
pub(super) struct Opened {
    pub record: Record,
    pub base: Arc<Base>,
    pub own: OwnObjects,
    pub store: Box<dyn Store + Send>,
}

impl Opened {
    pub fn new(name: &Value, ctx: &ExecCtx<'_>) -> Result<Self> {
        ctx.env.require_unconfined("examine a branch")?;
        let mut store = crate::provenance::snapshot(ctx)?;
        let record = Record::find(name.as_str().unwrap_or_default(), &mut *store)?;
        branch::require_owner(ctx.catalog(), ctx.role(), &record)?;
        if branch::branch_of(ctx.env).is_some_and(|own| own != record.branch) {
            return Err(refused("examine another branch"));
        }
        if !ctx.acting_catalog().could_set_role(record.schema_version) {
            let error = denied(format!("permission denied for branch {}", record.name));
            return Err(error.hint("the user joined its current role after the base: RESET ROLE"));
        }
        Ok(Self {
            base: cluster(ctx)?.branch_base(&record)?,
            own: branch::own_objects(record.branch, &mut *store)?,
            record,
            store,
        })
    }

    pub fn catalog(&self, ctx: &ExecCtx<'_>) -> Arc<Catalog> {
        match ctx.catalog().branch {
            Some(_) => Arc::clone(ctx.catalog()),
            None => Arc::new(self.base.catalog(ctx.catalog(), &self.own, None)),
        }
    }

    fn diff(&self, catalog: &Arc<Catalog>, table: &Arc<Table>, ctx: &ExecCtx<'_>) -> Result<Diff> {
        Diff::new(
            (self.record.branch, Arc::clone(&self.base)),
            catalog,
            Arc::clone(table),
            ctx,
        )
    }
}

fn tables(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let mut opened = Opened::new(&args[0], ctx)?;
    let catalog = opened.catalog(ctx);
    let changed = branch::changed_tables(
        opened.record.branch,
        &catalog,
        &opened.base,
        &mut *opened.store,
    )?;
    let row = |table: &Arc<Table>| {
        vec![
            branch::database_of(&catalog, table.meta.parent).1.into(),
            qualified(&table.schema, &table.name).into(),
            Value::Oid(oid::table(table)),
            Value::Bool(opened.base.rules.modes.of(table.id) != Mode::Plain),
            Value::Bool(
                may_connect(ctx, &catalog, table) && opened.diff(&catalog, table, ctx).is_ok(),
            ),
        ]
    };
    Ok(listed(changed.iter().map(row).collect()))
}

/// True for a table of the connection's database, or of one that is open to the role.
fn may_connect(ctx: &ExecCtx<'_>, catalog: &Catalog, table: &Table) -> bool {
    let (oid, _) = branch::database_of(catalog, table.meta.parent);
    let database = catalog.object(oid).and_then(Object::secured);
    oid == ctx.catalog().scope().database
        || database.is_none_or(|own| catalog.allows(ctx.role(), own, Privileges::CONNECT))
}

fn diff(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let opened = Opened::new(&args[0], ctx)?;
    let catalog = opened.catalog(ctx);
    let table = oid::object_id(oid::oid_of(&args[1])).and_then(|id| catalog.table_by_oid(id));
    // A refusal would name the table of a closed database.
    let table = table
        .filter(|table| may_connect(ctx, &catalog, table))
        .ok_or_else(|| Error::new(sqlstate::UNDEFINED_TABLE, "the branch has no such table"))?;
    let (mut diff, mut store) = (opened.diff(&catalog, table, ctx)?, opened.store);
    diff.has_rows = args.get(2) != Some(&Value::Bool(false));
    ctx.env.budget.earn_time();
    if table
        .capture
        .as_ref()
        .is_some_and(|own| own.level >= CaptureLevel::Reads)
    {
        // The events of the reads need the statement's view of the nodes.
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(page) = diff.next(&mut *store, ctx.env, ctx.system)? {
            bytes += page.iter().map(|row| row_bytes(row)).sum::<u64>();
            ctx.env.budget.check_result(bytes)?;
            rows.extend(page);
        }
        return Ok(listed(rows));
    }
    let mut env = ctx.env.clone();
    let pages = std::iter::from_fn(move || diff.next(&mut *store, &mut env, None).transpose());
    Ok(Box::new(pages.flat_map(|page| {
        page.map_or_else(|error| Box::new([Err(error)].into_iter()) as Rows, listed)
    })))
}

fn schema_changes(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let opened = Opened::new(&args[0], ctx)?;
    let mut rows = Vec::new();
    let objects = opened.base.lasting(opened.own.clone());
    if objects.is_empty() {
        return Ok(listed(rows));
    }
    let catalog = opened.catalog(ctx);
    for (oid, new) in &objects {
        let old = opened.base.then.object(*oid);
        let (object, action) = match (old, new) {
            (None, Some(new)) => (new, "created"),
            // The referring table shows its foreign key.
            (Some(Object::Table(old)), Some(Object::Table(new)))
                if new.differs_only_in_referrers(old) =>
            {
                continue;
            }
            (Some(_), Some(new)) => (new, "changed"),
            (Some(old), None) => (old, "dropped"),
            (None, None) => continue,
        };
        let lines = differences(&catalog, old, new.as_ref())?;
        rows.push(vec![
            format!("{} {}", object.kind(), object.name()).into(),
            action.into(),
            array::value(Text, lines.into_iter().map(Value::from).collect())?,
        ]);
    }
    Ok(listed(rows))
}

/// The writer of a branch may be untrusted, so the hash is one for which it finds no second content.
fn version(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let Opened {
        record,
        base,
        mut store,
        ..
    } = Opened::new(&args[0], ctx)?;
    ctx.env.budget.earn_time();
    let mut hash = Sha256::new_with_prefix(record.branch.id.to_be_bytes());
    let mut add = |bytes: &[u8]| hash.update(bytes);
    branch::visit_delta(
        record.branch,
        &base,
        &mut *store,
        &mut ctx.env.budget,
        &mut add,
    )?;
    let digits = hash
        .finalize()
        .into_iter()
        .take(16)
        .map(|byte| format!("{byte:02x}"));
    Ok(listed(vec![vec![String::from_iter(digits).into()]]))
}

/// The stamp of a branch's base.
pub(super) fn base_of(name: String, ctx: &ExecCtx<'_>) -> Result<u64> {
    Ok(Opened::new(&name.into(), ctx)?.record.branch.stamp)
}

/// Any role may listen on any channel of its database.
fn notifications(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let mut opened = Opened::new(&args[0], ctx)?;
    let database = ctx
        .env
        .context
        .as_ref()
        .map_or(0, |context| context.database_id);
    let bounds = opened
        .record
        .branch
        .services_lane()
        .bounds(Space::Notifications, None);
    let mut rows = Vec::new();
    for (_, note) in Pages::new(bounds, HOME).collect(&mut *opened.store)? {
        let sent = Notification::from_bytes(&note)?;
        let payload = (sent.database_id == database).then_some(sent.payload);
        rows.push(vec![sent.channel.into(), payload.into()]);
    }
    Ok(listed(rows))
}

fn conflicts(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let mut opened = Opened::new(&args[0], ctx)?;
    let found = branch::conflicts(opened.record, &mut *opened.store, ctx)?;
    let row = |conflict: branch::Conflict| {
        let names = describe(&conflict);
        names.into_iter().chain(conflict.rows).collect()
    };
    Ok(listed(found.into_iter().map(row).collect()))
}

/// It has rows only for the branch of a job.
fn stale_reads(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let mut opened = Opened::new(&args[0], ctx)?;
    let marks = Mark::all_of(opened.record.branch, &mut *opened.store)?;
    if !marks.into_iter().any(Mark::is_of_job) {
        return Ok(listed(Vec::new()));
    }
    let unstored = cluster(ctx)?.unstored_reads(opened.record.branch)?;
    let mut store = crate::provenance::snapshot(ctx)?;
    let found = branch::stale_reads(opened.record, unstored, &mut *store, ctx)?;
    Ok(listed(found.iter().map(describe).collect()))
}

fn describe(conflict: &branch::Conflict) -> Vec<Value> {
    let key = conflict.key.as_deref();
    vec![
        conflict.database.as_str().into(),
        conflict.table.as_str().into(),
        key.map_or(Value::Null, |key| Value::Jsonb(key.into())),
        conflict.reason.as_str().into(),
    ]
}

/// A user's table has one row, with the digest of what the branch shows in the spans now. A service's
/// table has a row for each span that no client has reported.
fn reads(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    super::require_superuser(ctx)?;
    let own = match branch::branch_of(ctx.env) {
        Some(own) => own,
        None => Opened::new(&args[0], ctx)?.record.branch,
    };
    let unstored = cluster(ctx)?.unstored_reads(own)?;
    ctx.env.budget.earn_time();
    let mut opened = Opened::new(&args[0], ctx)?;
    let (catalog, modes, mut rows) = (opened.catalog(ctx), &opened.base.rules.modes, Vec::new());
    for mut reads in branch::reads_of(&opened.record, unstored, &mut *opened.store)? {
        let table = catalog.table_by_id(reads.table);
        let Some(table) = table.filter(|own| opened.base.then.table_by_id(own.id).is_some()) else {
            continue;
        };
        let names = [
            qualified(&table.schema, &table.name).into(),
            Value::Oid(oid::table(table)),
        ];
        if modes.of(table.id) != Mode::Plain {
            let spans = reads.spans.iter().filter(|span| span.is_of_rows());
            let keys = spans
                .filter(|_| !reads.is_reported)
                .map(|span| key_values(table, span));
            for (start, prefix) in keys.collect::<BTreeSet<_>>() {
                let start = array::value(Int8, start.into_iter().map(Value::Int8).collect())?;
                let prefix = array::value(Text, prefix.into_iter().map(Value::from).collect())?;
                rows.push([&names[..], &[Value::Null, Value::Null, start, prefix]].concat());
            }
            continue;
        }
        if table.personal.is_some() {
            reads = TableReads::whole(table.id);
        }
        let mut store = BranchStore::new(&mut *opened.store, own, modes, 0);
        let digest = branch::digest(table, &reads, &mut store, &mut ctx.env.budget)?;
        let digest = digest.map_or(Value::Null, Value::Int8);
        rows.push(
            [
                &names[..],
                &[
                    Value::Bytea(reads.to_bytes()),
                    digest,
                    Value::Null,
                    Value::Null,
                ],
            ]
            .concat(),
        );
    }
    Ok(listed(rows))
}

/// The first two integer columns of the primary key at which a span begins, as far as it has them,
/// and as text the leading columns that all its keys share.
fn key_values(table: &Table, span: &Span) -> (Vec<i64>, Vec<String>) {
    let mut rest = &span.from[2..];
    let mut start = Vec::new();
    let mut prefix = Vec::new();
    for (position, at) in table.primary_key.iter().enumerate() {
        let Ok(value) = codec::key::decode_value(&mut rest, table.columns[*at].data_type, false)
        else {
            break;
        };
        start.extend(
            value
                .as_int()
                .filter(|_| position < 2 && start.len() == position),
        );
        let decoded = &span.from[..span.from.len() - rest.len()];
        if span.to.is_empty() || span.to <= keys::end_of(decoded) {
            prefix.extend(text::to_text(&value).map(|text| text.to_string()));
        }
    }
    (start, prefix)
}
