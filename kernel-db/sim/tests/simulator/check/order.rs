//! Freshness of counters, and how `isolation` is told of lists.

use std::collections::BTreeMap;

use isolation::{Lists, Outcome, Seen, Transaction, in_time};

use super::{End, Known, Operation};
use crate::load::{COUNTER, Job, LIST, Step, reads};

pub fn counters(operations: &[Operation]) -> Result<(), String> {
    let mut rows: BTreeMap<u64, Vec<Seen>> = BTreeMap::new();
    let mut begun: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for operation in operations {
        if let Job::Count { counter } = operation.job {
            begun.entry(counter).or_default().push(operation.begun_us);
        }
        match (&operation.job, &operation.known) {
            (Job::Count { counter }, Known::Done(told)) => {
                let value = told.first().copied().unwrap_or(0);
                rows.entry(*counter)
                    .or_default()
                    .push(seen(operation, value, true));
            }
            (Job::Snapshot { rows: asked, .. }, Known::Saw(_, picture)) => {
                for row in asked.iter().filter(|(table, _)| *table == COUNTER) {
                    let value = picture.get(row).and_then(|held| held.first().copied());
                    let value = value.unwrap_or(0);
                    rows.entry(row.1)
                        .or_default()
                        .push(seen(operation, value, false));
                }
            }
            _ => {}
        }
    }
    for (counter, seen) in rows {
        let mut begun = begun.remove(&counter).unwrap_or_default();
        begun.sort_unstable();
        for seen in &seen {
            let possible = begun.partition_point(|begun| *begun <= seen.ended_us) as u64;
            if seen.value > possible {
                return Err(format!(
                    "counter {counter}: operation {} saw {} when only {possible} additions had begun",
                    seen.id, seen.value
                ));
            }
        }
        in_time(seen).map_err(|error| format!("counter {counter}: {error}"))?;
    }
    Ok(())
}

fn seen(operation: &Operation, value: u64, add: bool) -> Seen {
    Seen {
        value,
        add,
        id: operation.op,
        begun_us: operation.begun_us,
        ended_us: operation.ended_us,
    }
}

/// Transactions over lists, and snapshots of them. Each lane of the simulator's clients is promised an order.
pub fn over_lists(operations: &[Operation]) -> Vec<Transaction> {
    operations.iter().filter_map(over_list).collect()
}

fn over_list(operation: &Operation) -> Option<Transaction> {
    let (steps, outcome) = match (&operation.job, &operation.known) {
        (Job::Lists(steps) | Job::Spoil(steps), Known::Done(told)) => {
            (told_steps(steps, told), Outcome::Acknowledged)
        }
        (Job::Lists(steps) | Job::Spoil(steps), Known::Failed(told)) => {
            (told_steps(steps, told), Outcome::Refused)
        }
        (Job::Lists(steps) | Job::Spoil(steps), _) => {
            let appends = steps.iter().filter(|s| matches!(s, Step::Append(..)));
            let appends: Vec<Step> = appends.copied().collect();
            (told_steps(&appends, &[]), Outcome::Unknown)
        }
        (Job::Snapshot { rows, .. }, Known::Saw(_, picture)) => {
            let lists = rows.iter().filter(|(table, _)| *table == LIST);
            let read = lists.map(|row| isolation::Step::Read {
                list: row.1,
                found: picture.get(row).cloned().unwrap_or_default(),
            });
            (read.collect(), Outcome::Acknowledged)
        }
        _ => return None,
    };
    Some(Transaction {
        id: operation.op,
        client: Some(operation.lane as u64),
        begun_us: operation.begun_us,
        ended_us: operation.ended_us,
        outcome,
        steps,
    })
}

/// Steps with what the reply says that they found.
fn told_steps(steps: &[Step], told: &[u64]) -> Vec<isolation::Step> {
    let mut found = reads(steps, told).into_iter();
    let told = steps.iter().map(|step| match *step {
        Step::Append(list, element) => isolation::Step::Append { list, element },
        Step::Read(list) => isolation::Step::Read {
            list,
            found: found.next().unwrap_or_default(),
        },
    });
    told.collect()
}

pub fn lists_of(end: &End) -> Lists {
    let lists = end.rows.iter().filter(|((table, _), _)| *table == LIST);
    lists
        .map(|((_, list), held)| (*list, held.clone()))
        .collect()
}
