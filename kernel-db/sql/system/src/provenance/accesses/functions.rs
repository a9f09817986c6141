//! The signatures and the rows of the functions that the schema `provenance` builds on.

use std::collections::HashSet;

use lineage_rules::{Class, Direction};

use super::super::events::{images, text};
use super::super::relations::number;
use super::event::{Agent, Decoded, Sight};
use super::finder::{Access, Finder, Places, Visit, Wanted};
use super::trace::{Question, Reached, search};
use kernel_base::error::Result;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::functions::set::{Columns, Rows, SetFunction};
use kernel_sql_types::DataType::{self, Bool, Int4, Int8, Jsonb, Text, Timestamptz};
use kernel_sql_types::{Value, array};

type Row = Vec<Value>;

fn columns(typed: &[(&str, DataType)], texts: &str) -> Columns {
    let texts = texts.split(' ').map(|name| (name, Text));
    let all = typed.iter().copied().chain(texts);
    all.map(|(name, of)| (name.to_string(), of)).collect()
}

fn subjects(list: &Value) -> Option<HashSet<String>> {
    let items = array::items(list)?;
    Some(
        items
            .iter()
            .filter_map(Value::as_str)
            .map(String::from)
            .collect(),
    )
}

/// The rows for the arguments `(since, until, subjects)`. `step` reads some spans at each call.
fn stream(
    args: &[Value],
    ctx: &mut ExecCtx<'_>,
    mut step: impl FnMut(&mut Finder, &mut Places, Option<&Wanted>) -> Result<Vec<Row>> + 'static,
) -> Result<Rows> {
    let [
        Value::Timestamptz(since),
        Value::Timestamptz(until),
        ref list,
    ] = *args
    else {
        return Ok(Box::new(std::iter::empty()));
    };
    let mut finder = Finder::new(since..until, ctx)?;
    let whole = |subject| (subject, finder.whole_period());
    let wanted: Option<Wanted> = subjects(list).map(|all| all.into_iter().map(whole).collect());
    let mut places = finder.places(wanted.as_ref());
    let steps = std::iter::from_fn(move || {
        (!places.is_empty()).then(|| step(&mut finder, &mut places, wanted.as_ref()))
    });
    Ok(Box::new(steps.flat_map(|rows| match rows {
        Ok(rows) => rows.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(error)],
    })))
}

/// `dbos_provenance_accesses(since, until, subjects)`. NULL stands for all subjects.
pub(in super::super) fn accesses(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 3).then(|| SetFunction {
        name: "dbos_provenance_accesses",
        args: vec![Timestamptz, Timestamptz, Text.array_of()],
        columns: columns(
            &[
                ("at", Timestamptz),
                ("transaction_id", Int8),
                ("block", Int8),
            ],
            "actor action object container identity user_name procedure_name workflow mount",
        ),
        strict: false,
        rows: |_, args, ctx| {
            let mut known = HashSet::new();
            stream(args, ctx, move |finder, places, wanted| {
                let is_wanted = |own: &str| wanted.is_none_or(|all| all.contains_key(own));
                let mut found = finder.next_accesses(places, wanted, &mut known)?;
                found.retain(|own| own.is_about(is_wanted) || own.is_made_for(is_wanted));
                Ok(found.iter().map(access_row).collect())
            })
        },
    })
}

fn access_row(access: &Access) -> Row {
    let agent = &access.agent;
    let texts: [&str; 9] = [
        &agent.actor,
        access.action.name(),
        &access.object,
        access.container.as_deref().unwrap_or_default(),
        &access.identity,
        &agent.user,
        &agent.procedure,
        &agent.workflow,
        &agent.mount,
    ];
    let block = access.block.map_or(Value::Null, Value::Int8);
    let typed = [
        Value::Timestamptz(access.at),
        Value::Int8(agent.transaction),
        block,
    ];
    typed.into_iter().chain(texts.map(text)).collect()
}

/// `dbos_provenance_classified(since, until, subjects)`: the events about these objects, or all.
pub(in super::super) fn classified(args: &[DataType]) -> Option<SetFunction> {
    let typed = [
        ("at", Timestamptz),
        ("partition_id", Int4),
        ("position", Int8),
        ("transaction_id", Int8),
        ("key", Jsonb),
        ("old_row", Jsonb),
        ("new_row", Jsonb),
    ];
    (args.len() == 3).then(|| SetFunction {
        name: "dbos_provenance_classified",
        args: vec![Timestamptz, Timestamptz, Text.array_of()],
        columns: columns(&typed, "kind table_name user_name procedure_name job workflow mount class queue actor identity"),
        strict: false,
        rows: |_, args, ctx| {
            stream(args, ctx, |finder, places, wanted| {
                let mut rows = Vec::new();
                finder.step(places, |visit| {
                    let agent = Agent::of(&visit.origin);
                    visit.events(|position, event| {
                        if wanted.is_none_or(|all| event.subjects().any(|own| all.contains_key(&*own))) {
                            rows.push(event_row(visit, &agent, position, &event)?);
                        }
                        Ok(())
                    })
                })?;
                Ok(rows)
            })
        },
    })
}

fn event_row(visit: &Visit<'_>, agent: &Agent, position: u64, event: &Decoded) -> Result<Row> {
    let mut row = vec![
        Value::Timestamptz(visit.record.at),
        Value::Int4(visit.partition.cast_signed()),
        Value::Int8(position.cast_signed()),
        Value::Int8(agent.transaction),
    ];
    let mut images = images(&event.event, &event.table.decoder)?;
    if event.table.sight != Sight::Rows {
        images[1..].fill(Value::Null);
    }
    let class = match event.classified.class {
        Class::Row => "row",
        Class::Block(_) => "block",
        Class::Entry { .. } => "entry",
        Class::Mail => "mail",
        Class::Message { .. } | Class::Publication | Class::DeadLetter => "message",
        Class::Job { .. } => "job",
    };
    let texts: [&str; 11] = [
        event.event.kind.name(),
        event.table.name(),
        &agent.user,
        &agent.procedure,
        &agent.job,
        &agent.workflow,
        &agent.mount,
        class,
        event.classified.queue.as_deref().unwrap_or_default(),
        &agent.actor,
        event.classified.identity.as_deref().unwrap_or_default(),
    ];
    row.extend(images.into_iter().chain(texts.map(text)));
    Ok(row)
}

/// `dbos_provenance_lost(since, until)`: one row with the number of events that were not recorded.
pub(in super::super) fn lost(args: &[DataType]) -> Option<SetFunction> {
    (args.len() == 2).then(|| SetFunction {
        name: "dbos_provenance_lost",
        args: vec![Timestamptz, Timestamptz],
        columns: vec![("lost".into(), Int8)],
        strict: true,
        rows: |_, args, ctx| {
            let [Value::Timestamptz(since), Value::Timestamptz(until)] = *args else {
                return Ok(Box::new(std::iter::empty()));
            };
            let lost = Finder::new(since..until, ctx)?.lost(ctx)?;
            Ok(Box::new(std::iter::once(Ok(vec![number(lost)]))))
        },
    })
}

/// `dbos_provenance_trace(starts, goals, forwards, since, job_window, usual_window, max_depth)`. The
/// windows are in microseconds.
pub(in super::super) fn trace(args: &[DataType]) -> Option<SetFunction> {
    let list = Text.array_of();
    (args.len() == 7).then(|| SetFunction {
        name: "dbos_provenance_trace",
        args: vec![list, list, Bool, Timestamptz, Int8, Int8, Int4],
        columns: columns(
            &[("depth", Int4), ("at", Timestamptz), ("is_goal", Bool)],
            "actor action object identity container",
        ),
        strict: true,
        rows: |_, args, ctx| {
            let [Value::Bool(forwards), Value::Timestamptz(since)] = args[2..4] else {
                return Ok(Box::new(std::iter::empty()));
            };
            let number = |at: usize| args[at].as_int().unwrap_or_default();
            let question = Question {
                starts: subjects(&args[0]).unwrap_or_default(),
                goals: subjects(&args[1]).unwrap_or_default(),
                direction: if forwards {
                    Direction::Forwards
                } else {
                    Direction::Backwards
                },
                job_window: number(4),
                usual_window: number(5),
                max_depth: number(6),
            };
            let reached = search(&question, Finder::new(since..i64::MAX, ctx)?, ctx)?;
            Ok(Box::new(reached.into_iter().map(|own| Ok(edge_row(&own)))))
        },
    })
}

fn edge_row(
    Reached {
        depth,
        edge,
        is_goal,
    }: &Reached,
) -> Row {
    let container = edge.container.as_deref().unwrap_or_default();
    let texts = [
        &*edge.agent.actor,
        edge.action.name(),
        &edge.object,
        &edge.identity,
        container,
    ];
    let typed = [
        Value::Int4(*depth as i32),
        Value::Timestamptz(edge.at),
        Value::Bool(*is_goal),
    ];
    typed.into_iter().chain(texts.map(text)).collect()
}
