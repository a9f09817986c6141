//! `provenance.reachable`: a machine reaches the users whose tasks it runs, and a user reaches the
//! machines that run its tasks.

use anyhow::{Result, bail};
use datafusion::common::HashMap;
use datafusion::prelude::DataFrame;
use futures::TryStreamExt;

use super::arguments::invalid;
use super::catalog::REACHED;
use super::scope::Scope;
use crate::archive::columns::{Text, int4s, numbers, texts, times};
use crate::archive::sql;

const SIDES: [&str; 2] = ["host", "user"];

/// An attempt.
struct Visit {
    /// The numbers of its host and its user.
    ends: [usize; 2],
    started_at: i64,
    finished_at: i64,
}

#[derive(Default)]
struct Nodes {
    names: Vec<String>,
    numbers: [HashMap<String, usize>; 2],
}

impl Nodes {
    fn number(&mut self, side: usize, name: &str) -> usize {
        *self.numbers[side].entry_ref(name).or_insert_with(|| {
            self.names.push(format!("{}:{name}", SIDES[side]));
            self.names.len() - 1
        })
    }
}

pub async fn search(scope: &Scope) -> Result<DataFrame> {
    let (suspect, mut nodes) = (scope.args.text("suspect"), Nodes::default());
    let (kind, name) = suspect.split_once(':').unwrap_or_default();
    let Some(side) = SIDES
        .iter()
        .position(|side| *side == kind && !name.is_empty())
    else {
        bail!(
            invalid(format!("\"{suspect}\" names no machine or user"))
                .hint("write host:NAME or user:NAME")
        );
    };
    let start = nodes.number(side, name);
    let (mut visits, memory) = (Vec::new(), scope.reserve("attempts"));
    let mut batches = scope
        .query(sql!("questions/visits"))
        .await?
        .execute_stream()
        .await?;
    while let Some(batch) = batches.try_next().await? {
        memory.try_grow(batch.num_rows() * size_of::<Visit>())?;
        let ends = ["host", "user_name"].map(|name| Text::of(&batch, name));
        let [started, finished] = ["started_at", "finished_at"].map(|name| numbers(&batch, name));
        visits.extend((0..batch.num_rows()).map(|row| Visit {
            ends: [0, 1].map(|side| nodes.number(side, ends[side].value(row))),
            started_at: started[row].max(scope.args.since),
            finished_at: finished[row],
        }));
    }
    let mut arrivals = vec![None; nodes.names.len()];
    arrivals[start] = Some((0, i64::MIN));
    spread(&visits, &mut arrivals, side, scope.args.max_depth);
    arrivals[start] = None;
    let reached = nodes
        .names
        .iter()
        .zip(&arrivals)
        .filter(|(_, arrival)| arrival.is_some());
    let values = vec![
        texts(reached.map(|(name, _)| Some(name))),
        int4s(arrivals.iter().flatten().map(|(depth, _)| Some(*depth))),
        times(arrivals.iter().flatten().map(|(_, at)| Some(*at))),
    ];
    scope.rows(REACHED, values)
}

/// Sets the least depth and the earliest time of each node that the search reaches.
fn spread(visits: &[Visit], arrivals: &mut [Option<(i32, i64)>], mut side: usize, max_depth: i32) {
    for depth in 1..=max_depth {
        let mut has_changed = false;
        for visit in visits {
            if arrivals[visit.ends[side]].is_some_and(|(_, at)| at <= visit.finished_at) {
                let (_, at) = arrivals[visit.ends[1 - side]].get_or_insert((depth, i64::MAX));
                has_changed |= visit.started_at < *at;
                *at = visit.started_at.min(*at);
            }
        }
        if !has_changed {
            return;
        }
        side = 1 - side;
    }
}
