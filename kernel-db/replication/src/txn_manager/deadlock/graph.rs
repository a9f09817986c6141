//! The wait-for graph: its cycles, and where each is broken.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Tables;
use crate::txn::messages::{Blocker, Interrupt, TxnId, Waiter};

#[derive(Clone, Copy)]
struct Edge<'a> {
    group: u32,
    term: u64,
    waiter: &'a Waiter,
    blocker: &'a Blocker,
}

pub(super) struct Cycle<'a> {
    edges: Vec<Edge<'a>>,
    /// The wait at which the cycle is broken.
    broken: Edge<'a>,
}

impl<'a> Cycle<'a> {
    /// A cycle through a queue position is no deadlock: that request goes ahead, and nobody fails.
    /// Otherwise the victim is the youngest transaction that its gateway can repeat. If there is
    /// none, it is the one that has waited longest, whose `deadlock_timeout` PostgreSQL fires first.
    fn new(edges: Vec<Edge<'a>>) -> Option<Self> {
        let rank = |edge: &Edge<'_>| {
            let (txn, requester) = (edge.waiter.txn, edge.waiter.requester);
            (
                !edge.blocker.queued,
                txn.start == TxnId::OLDEST,
                Reverse(requester.restartable.then_some(txn)),
                (requester.since_us, txn),
            )
        };
        let broken = edges.iter().copied().min_by_key(rank)?;
        Some(Self { edges, broken })
    }

    pub fn groups(&self) -> impl Iterator<Item = u32> {
        self.edges.iter().map(|edge| edge.group)
    }

    /// True if `tables` show every edge of the cycle.
    pub fn is_in(&self, tables: &Tables) -> bool {
        self.edges.iter().all(|edge| {
            let table = tables.get(&edge.group).filter(|t| t.term == edge.term);
            let waiters = table.map_or(&[][..], |table| &table.waiters[..]);
            let found = waiters.binary_search_by_key(&edge.waiter.ticket, |w| w.ticket);
            found.is_ok_and(|index| waiters[index].blockers.contains(edge.blocker))
        })
    }

    pub fn interrupt(&self) -> (u32, Interrupt) {
        let interrupt = Interrupt {
            term: self.broken.term,
            ticket: self.broken.waiter.ticket,
            overtake: self.broken.blocker.queued,
        };
        (self.broken.group, interrupt)
    }
}

type Graph<'a> = BTreeMap<TxnId, Vec<Edge<'a>>>;

/// Cycles whose breaking leaves the graph without any.
pub(super) fn cycles(tables: &Tables) -> Vec<Cycle<'_>> {
    let mut graph = Graph::new();
    for (&group, table) in tables {
        for waiter in &table.waiters {
            let edges = waiter.blockers.iter().map(|blocker| Edge {
                group,
                term: table.term,
                waiter,
                blocker,
            });
            graph.entry(waiter.txn).or_default().extend(edges);
        }
    }
    let mut cycles = Vec::new();
    while let Some(&root) = graph.keys().next() {
        let Some(cycle) = search(&mut graph, root).and_then(Cycle::new) else {
            continue;
        };
        let Edge {
            waiter, blocker, ..
        } = cycle.broken;
        match graph.get_mut(&waiter.txn) {
            Some(edges) if blocker.queued => edges.retain(|e| !std::ptr::eq(e.waiter, waiter)),
            _ => drop(graph.remove(&waiter.txn)),
        }
        cycles.push(cycle);
    }
    cycles
}

/// A depth-first search that removes the edges and transactions which lead to no cycle. Without a
/// cycle it removes `root` too.
fn search<'a>(graph: &mut Graph<'a>, root: TxnId) -> Option<Vec<Edge<'a>>> {
    let mut path: Vec<Edge<'a>> = Vec::new();
    let mut on_path = BTreeSet::from([root]);
    loop {
        let at = path.last().map_or(root, |edge| edge.blocker.txn);
        let Some(edge) = graph.get(&at).and_then(|edges| edges.last()).copied() else {
            graph.remove(&at);
            on_path.remove(&at);
            let back = path.pop()?;
            graph.get_mut(&back.waiter.txn)?.pop();
            continue;
        };
        path.push(edge);
        if !on_path.insert(edge.blocker.txn) {
            let first = path.iter().position(|e| e.waiter.txn == edge.blocker.txn)?;
            return Some(path.split_off(first));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn txn(start: u64) -> TxnId {
        TxnId {
            start,
            node: 1,
            number: 0,
        }
    }

    /// Each wait is (group, waiter, holder, second at which it began). Its ticket is the waiter.
    fn tables(waits: &[(u32, u64, u64, u64)]) -> Tables {
        let mut tables = Tables::new();
        for &(group, waiter, holder, second) in waits {
            let mut waiter = Waiter {
                txn: txn(waiter),
                ticket: waiter,
                ..Waiter::default()
            };
            waiter.requester.since_us = second * 1_000_000;
            waiter.blockers.push(Blocker {
                txn: txn(holder),
                ..Blocker::default()
            });
            tables.entry(group).or_default().waiters.push(waiter);
        }
        tables
    }

    fn broken(tables: &Tables) -> Vec<(u64, bool)> {
        let interrupts = cycles(tables).into_iter().map(|cycle| cycle.interrupt().1);
        interrupts.map(|i| (i.ticket, i.overtake)).collect()
    }

    fn first_waiter(tables: &mut Tables, group: u32) -> &mut Waiter {
        &mut tables.get_mut(&group).unwrap().waiters[0]
    }

    #[test]
    fn a_chain_has_no_victim_and_a_cycle_has_one_of_its_members() {
        assert!(broken(&tables(&[(1, 2, 3, 0), (2, 3, 4, 0)])).is_empty());
        let waits = [(1, 2, 3, 5), (1, 3, 4, 7), (2, 4, 5, 6), (3, 5, 3, 7)];
        assert_eq!(broken(&tables(&waits)), [(4, false)]);
    }

    #[test]
    fn the_victim_is_restartable_if_possible_and_else_has_waited_longest() {
        let mut late = tables(&[(1, 2, 3, 5), (2, 3, 2, 0)]);
        assert_eq!(broken(&late), [(3, false)]);
        first_waiter(&mut late, 1).requester.restartable = true;
        assert_eq!(broken(&late), [(2, false)]);
        first_waiter(&mut late, 2).blockers[0].queued = true;
        assert_eq!(broken(&late), [(3, true)]);
    }

    #[test]
    fn a_cycle_is_confirmed_only_by_the_same_waits_and_lock_epochs() {
        let first = tables(&[(1, 2, 3, 0), (2, 3, 2, 0)]);
        let cycle = cycles(&first).remove(0);
        assert!(cycle.is_in(&first));
        let changes: [fn(&mut Tables); 4] = [
            |tables| drop(tables.remove(&2)),
            |tables| tables.get_mut(&2).unwrap().term += 1,
            |tables| first_waiter(tables, 2).ticket += 1,
            |tables| first_waiter(tables, 2).blockers[0].epoch += 1,
        ];
        for change in changes {
            let mut second = first.clone();
            change(&mut second);
            assert!(!cycle.is_in(&second));
        }
    }
}
