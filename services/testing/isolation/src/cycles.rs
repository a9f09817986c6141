//! Serializability (Adya 1999).
//!
//! A list's final content is the order of its versions, so every dependency is known: who wrote before whom (ww), who read
//! what another wrote (wr), who read what another then overwrote (rw), and what one client did first. A cycle among
//! transactions is an anomaly, named by its edges: G0 (only ww), G1c (ww and wr), G-single (one rw), G2 (more).
//! Reads of what failed (G1a) and of what was in the making (G1b) are found on the way.

use std::collections::{BTreeMap, VecDeque};

use super::{Lists, Outcome, Transaction};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Edge {
    Ww,
    Wr,
    Rw,
    /// The next transaction of the same client.
    Session,
}

/// Successors of each transaction, by its place in the history.
type Graph = Vec<BTreeMap<usize, Edge>>;

struct Writer {
    place: usize,
    /// The last element that it adds to that list.
    last: bool,
}

/// Looks for a cycle. Transactions of one client stand in their order.
pub fn serializable(transactions: &[Transaction], end: &Lists) -> Result<(), String> {
    let writers = writers(transactions);
    let mut graph: Graph = vec![BTreeMap::new(); transactions.len()];
    for held in end.values() {
        for pair in held.windows(2) {
            if let (Some(first), Some(second)) = (writers.get(&pair[0]), writers.get(&pair[1])) {
                join(&mut graph, first.place, second.place, Edge::Ww);
            }
        }
    }
    for (place, transaction) in transactions.iter().enumerate() {
        for (list, found) in transaction.found()? {
            let order = end.get(&list).map_or(&[][..], Vec::as_slice);
            let Some(after) = order.strip_prefix(found) else {
                return Err(format!(
                    "G1a or lost: list {list} was {found:?}, which never came to be ({order:?}): {transaction:?}"
                ));
            };
            if let Some(writer) = last_writer(found, (place, transaction), &writers, transactions)?
            {
                join(&mut graph, writer, place, Edge::Wr);
            }
            if let Some(next) = after.first().and_then(|element| writers.get(element)) {
                join(&mut graph, place, next.place, Edge::Rw);
            }
        }
    }
    sessions(&mut graph, transactions);
    match cycle(&graph) {
        Some(cycle) => Err(explain(&cycle, transactions)),
        None => Ok(()),
    }
}

/// Who adds an element.
fn writers(transactions: &[Transaction]) -> BTreeMap<u64, Writer> {
    let mut writers = BTreeMap::new();
    for (place, transaction) in transactions.iter().enumerate() {
        let last: BTreeMap<u64, u64> = transaction.appended().collect();
        for (list, element) in transaction.appended() {
            let last = last.get(&list) == Some(&element);
            writers.insert(element, Writer { place, last });
        }
    }
    writers
}

/// Whose write was the last that a read found: an error if it was not that transaction's last, or from the future.
fn last_writer(
    found: &[u64],
    (place, transaction): (usize, &Transaction),
    writers: &BTreeMap<u64, Writer>,
    transactions: &[Transaction],
) -> Result<Option<usize>, String> {
    for element in found {
        if let Some(writer) = writers.get(element)
            && transactions[writer.place].begun_us > transaction.ended_us
        {
            return Err(format!(
                "{element} was read before it was sent: {transaction:?}"
            ));
        }
    }
    let Some(writer) = found.last().and_then(|element| writers.get(element)) else {
        return Ok(None);
    };
    if !writer.last && writer.place != place {
        let id = transactions[writer.place].id;
        return Err(format!(
            "G1b: read in the middle of transaction {id}: {transaction:?}"
        ));
    }
    Ok(Some(writer.place))
}

fn join(graph: &mut Graph, from: usize, to: usize, edge: Edge) {
    if from != to {
        let known = graph[from].entry(to).or_insert(edge);
        *known = edge.min(*known);
    }
}

/// Causality within a session: what a client did before comes before, whichever partitions it was in.
fn sessions(graph: &mut Graph, transactions: &[Transaction]) {
    let mut before: BTreeMap<u64, usize> = BTreeMap::new();
    for (place, transaction) in transactions.iter().enumerate() {
        if let Some(client) = transaction.client
            && transaction.outcome != Outcome::Unknown
            && let Some(before) = before.insert(client, place)
        {
            join(graph, before, place, Edge::Session);
        }
    }
}

/// A shortest cycle through some transaction that is on one.
fn cycle(graph: &Graph) -> Option<Vec<(usize, Edge)>> {
    let start = on_a_cycle(graph)?;
    let mut from: BTreeMap<usize, usize> = BTreeMap::new();
    let mut queue = VecDeque::from([start]);
    while let Some(place) = queue.pop_front() {
        for next in graph[place].keys() {
            if !from.contains_key(next) {
                from.insert(*next, place);
                queue.push_back(*next);
            }
        }
        if from.contains_key(&start) {
            break;
        }
    }
    let (mut cycle, mut at) = (Vec::new(), start);
    loop {
        let before = *from.get(&at)?;
        cycle.push((before, *graph[before].get(&at)?));
        at = before;
        if at == start {
            cycle.reverse();
            return Some(cycle);
        }
    }
}

/// What is left when transactions without predecessor, and then those without successor, are taken away, is on a cycle or
/// between two: the one of the smallest place that can reach itself.
fn on_a_cycle(graph: &Graph) -> Option<usize> {
    let mut incoming = vec![0; graph.len()];
    for next in graph.iter().flat_map(BTreeMap::keys) {
        incoming[*next] += 1;
    }
    let mut free: Vec<usize> = (0..graph.len()).filter(|p| incoming[*p] == 0).collect();
    let mut left = graph.len();
    while let Some(place) = free.pop() {
        left -= 1;
        for next in graph[place].keys() {
            incoming[*next] -= 1;
            if incoming[*next] == 0 {
                free.push(*next);
            }
        }
    }
    if left == 0 {
        return None;
    }
    (0..graph.len())
        .filter(|place| incoming[*place] > 0)
        .find(|place| reaches_itself(graph, *place))
}

fn reaches_itself(graph: &Graph, start: usize) -> bool {
    let mut seen = vec![false; graph.len()];
    let mut open = vec![start];
    while let Some(place) = open.pop() {
        for next in graph[place].keys() {
            if *next == start {
                return true;
            }
            if !std::mem::replace(&mut seen[*next], true) {
                open.push(*next);
            }
        }
    }
    false
}

fn explain(cycle: &[(usize, Edge)], transactions: &[Transaction]) -> String {
    let count = |kind| cycle.iter().filter(|(_, edge)| *edge == kind).count();
    let name = match (count(Edge::Rw), count(Edge::Wr)) {
        (0, 0) => "G0",
        (0, _) => "G1c",
        (1, _) => "G-single",
        _ => "G2",
    };
    let among = if count(Edge::Session) > 0 {
        " with the order within sessions"
    } else {
        ""
    };
    let mut text = format!("a cycle of dependencies ({name}{among}):");
    for (place, edge) in cycle {
        text += &format!("\n  {:?}\n  {edge:?} ->", transactions[*place]);
    }
    text
}
