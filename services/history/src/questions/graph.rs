//! A segment's reads, writes and deletions as a graph of objects and actors.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::{HashMap, HashSet};
use lineage_rules::Action;

use super::cache::Index;
use super::subject::{Part, Subject};
use crate::archive::columns::{Text, numbers};
use crate::archive::segment::Table;

/// About what a name takes in memory, apart from its text.
const NAME_BYTES: usize = 80;

/// The number of a name within one graph. NULL is the empty name.
type Id = u32;

#[derive(PartialEq)]
pub struct Edge {
    pub at: i64,
    pub transaction_id: i64,
    pub table_oid: i64,
    pub action: Action,
    pub actor: Id,
    pub identity: Id,
    pub object: Id,
    pub container: Id,
    user: Id,
    workflow: Id,
    mount: Id,
}

#[derive(Default)]
pub struct Graph {
    names: Vec<Arc<str>>,
    ids: HashMap<Arc<str>, Id>,
    /// In the order of time.
    pub edges: Vec<Edge>,
    /// The edges of list n are `members[starts[n]..starts[n + 1]]`.
    starts: Vec<u32>,
    members: Vec<u32>,
}

/// Each actor and identity has a list of its reads, and one of its other edges.
fn list(node: Id, reads: bool) -> usize {
    2 * node as usize + usize::from(reads)
}

impl Graph {
    pub fn id(&self, name: &str) -> Option<Id> {
        self.ids.get(name).copied()
    }

    pub fn name(&self, id: Id) -> &Arc<str> {
        &self.names[id as usize]
    }

    /// The numbers of the reads or of the other edges of an actor or identity, in the order of time.
    pub fn edges_of(&self, node: Id, reads: bool) -> &[u32] {
        let list = list(node, reads);
        &self.members[self.starts[list] as usize..self.starts[list + 1] as usize]
    }

    /// The numbers of a subject's reads, or of its other edges.
    pub fn edges_of_subject(&self, subject: &Subject, reads: bool) -> HashSet<u32> {
        let id = subject
            .values
            .first()
            .and_then(|value| self.ids.get(value.as_str()));
        let id = id.map(|id| i64::from(*id));
        let (wanted, part): (_, fn(&Edge) -> i64) = match subject.part {
            Part::Identity | Part::Job => {
                return subject
                    .values
                    .iter()
                    .filter_map(|name| self.id(name))
                    .flat_map(|node| self.edges_of(node, reads))
                    .copied()
                    .collect();
            }
            Part::Message => (id, |edge| edge.object.into()),
            Part::Container => (id, |edge| edge.container.into()),
            Part::User => (id, |edge| edge.user.into()),
            Part::Workflow => (id, |edge| edge.workflow.into()),
            Part::Mount => (id, |edge| edge.mount.into()),
            Part::Transaction(id) => (id, |edge| edge.transaction_id),
        };
        let Some(wanted) = wanted else {
            return HashSet::new();
        };
        let belongs = |edge: &Edge| part(edge) == wanted && (edge.action == Action::Read) == reads;
        (0..)
            .zip(&self.edges)
            .filter_map(|(number, edge)| belongs(edge).then_some(number))
            .collect()
    }

    fn intern(&mut self, name: &str) -> Id {
        self.ids.get(name).copied().unwrap_or_else(|| {
            let (id, name) = (self.names.len() as Id, Arc::<str>::from(name));
            self.names.push(name.clone());
            self.ids.insert(name, id);
            id
        })
    }

    /// Builds the lists by a counting sort.
    fn link(&mut self) {
        let lists = |edge: &Edge| {
            [edge.actor, edge.identity].map(|id| list(id, edge.action == Action::Read))
        };
        self.starts = vec![0; 2 * self.names.len() + 1];
        for list in self.edges.iter().flat_map(lists) {
            self.starts[list] += 1;
        }
        for list in 1..self.starts.len() {
            self.starts[list] += self.starts[list - 1];
        }
        self.members = vec![0; 2 * self.edges.len()];
        for (number, edge) in self.edges.iter().enumerate().rev() {
            for list in lists(edge) {
                self.starts[list] -= 1;
                self.members[self.starts[list] as usize] = number as u32;
            }
        }
    }
}

impl Index for Graph {
    const TABLE: Table = Table::Accesses;

    fn build(rows: &RecordBatch) -> Self {
        let [at, transaction, oid] =
            ["at", "transaction_id", "table_oid"].map(|c| numbers(rows, c));
        let names = [
            "actor",
            "identity",
            "object",
            "container",
            "user_name",
            "workflow",
            "mount",
        ];
        let (names, actions) = (names.map(|c| Text::of(rows, c)), Text::of(rows, "action"));
        let mut graph = Self::default();
        for row in 0..rows.num_rows() {
            let mut flows = Action::EDGES.into_iter();
            let Some(action) = flows.find(|action| action.name() == actions.value(row)) else {
                continue;
            };
            let [actor, identity, object, container, user, workflow, mount] =
                names.map(|column| graph.intern(column.value(row)));
            graph.edges.push(Edge {
                at: at[row],
                transaction_id: transaction[row],
                table_oid: oid[row],
                action,
                actor,
                identity,
                object,
                container,
                user,
                workflow,
                mount,
            });
        }
        // The accesses to the blocks of one file are adjacent, and make one edge.
        graph.edges.dedup();
        graph.edges.shrink_to_fit();
        graph.edges.sort_unstable_by_key(|edge| edge.at);
        graph.link();
        graph
    }

    fn bytes(&self) -> usize {
        let names: usize = self.names.iter().map(|name| NAME_BYTES + name.len()).sum();
        names + size_of_val(&*self.edges) + size_of_val(&*self.members)
    }
}
