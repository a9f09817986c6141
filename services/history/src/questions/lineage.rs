//! The breadth-first search of `provenance.trace`. Its memory grows with the edges that it reaches,
//! not with the period.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, ensure};
use datafusion::common::{HashMap, HashSet};
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::prelude::DataFrame;
use futures::TryStreamExt;
pub use lineage_rules::Direction;
use lineage_rules::{Action, Arrivals, Level};

use super::arguments::FOREVER;
use super::cache::indexes;
use super::catalog::EDGES;
use super::completeness;
use super::file_names::{FileNames, is_file};
use super::graph::{Edge, Graph};
use super::scope::Scope;
use super::subject::Subject;
use crate::archive::columns::{SECOND, int4s, texts, times};
use crate::archive::segment::Segment;
use crate::error::{SqlError, SqlState};

/// About what a step takes in memory, with its arrival and its row of the result.
const STEP_BYTES: usize = 256;

/// An edge that the search has reached.
struct Step {
    depth: i32,
    at: i64,
    transaction_id: i64,
    action: Action,
    actor: Arc<str>,
    identity: Arc<str>,
    object: Arc<str>,
    container: Arc<str>,
    is_goal: bool,
}

/// A node of the frontier.
struct Node<'a> {
    name: &'a str,
    arrivals: &'a Arrivals,
    window: i64,
    /// The period in which an edge may leave it.
    from: i64,
    to: i64,
}

struct Search<'a> {
    scope: &'a Scope,
    level: Level,
    /// The window of an actor that is not a job.
    usual_window: i64,
    goal: Option<Subject>,
    /// The numbers of the edges, by segment.
    visited: HashMap<usize, HashSet<u32>>,
    steps: Vec<Step>,
    memory: MemoryReservation,
}

impl<'a> Search<'a> {
    /// Ends with the first level that reaches the goal.
    async fn run(
        scope: &'a Scope,
        direction: Direction,
        usual_window: i64,
        goal: Option<Subject>,
    ) -> Result<Self> {
        let start = Subject::resolve(scope, "node").await?;
        let mut search = Self {
            scope,
            level: Level {
                direction,
                leaves_objects: start.is_object(),
            },
            usual_window,
            goal,
            visited: HashMap::new(),
            steps: Vec::new(),
            memory: scope.reserve("lineage search"),
        };
        let mut graphs = indexes::<Graph>(scope, |_| true);
        while let Some((segment, graph)) = graphs.try_next().await? {
            search.take(
                1,
                segment,
                &graph,
                graph.edges_of_subject(&start, search.level.reads()),
            )?;
        }
        let mut done = 0;
        for depth in 2..=scope.args.max_depth {
            let level = &search.steps[done..];
            if level.is_empty() || level.iter().any(|step| step.is_goal) {
                break;
            }
            let frontier = search.frontier(level);
            done = search.steps.len();
            search.level.leaves_objects ^= true;
            search.expand(depth, &frontier).await?;
        }
        // A path to the goal is an answer, whatever else is missing.
        if !search.steps.iter().any(|step| step.is_goal) {
            let forwards = matches!(direction, Direction::Forwards);
            completeness::require(scope, Some(forwards), &search.reached(forwards)).await?;
        }
        Ok(search)
    }

    /// When each node was first reached. One row stands for its table, and one actor for all.
    fn reached(&self, forwards: bool) -> BTreeMap<&str, i64> {
        let mut reached = BTreeMap::new();
        for step in &self.steps {
            let node = match step.action {
                Action::Delete if forwards => continue,
                action if (action == Action::Read) == forwards => "user:",
                _ if is_file(&step.object) => "inode:",
                _ => &*step.container,
            };
            let at = reached.entry(node).or_insert(step.at);
            *at = step.at.min(*at);
        }
        reached
    }

    fn frontier(&self, level: &[Step]) -> HashMap<Arc<str>, Arrivals> {
        let mut frontier = HashMap::<_, Arrivals>::new();
        for step in level
            .iter()
            .filter(|step| self.level.continues(step.action))
        {
            let node = if self.level.leaves_objects {
                &step.actor
            } else {
                &step.identity
            };
            frontier
                .entry(node.clone())
                .or_default()
                .push((self.level.clock(step.at), step.transaction_id));
        }
        frontier
            .values_mut()
            .for_each(|arrivals| arrivals.sort_unstable());
        frontier
    }

    fn window(&self, node: &str) -> i64 {
        match self.scope.args.within {
            _ if self.level.leaves_objects => FOREVER,
            Some(window) => window,
            None if node.starts_with("job:") => FOREVER,
            None => self.usual_window,
        }
    }

    async fn expand(&mut self, depth: i32, frontier: &HashMap<Arc<str>, Arrivals>) -> Result<()> {
        // Every segment looks these names up, which is faster if they lie together.
        let names: String = frontier.keys().map(|name| &**name).collect();
        let (mut nodes, mut rest) = (Vec::new(), names.as_str());
        for (node, arrivals) in frontier {
            let (name, window) = (&rest[..node.len()], self.window(node));
            rest = &rest[node.len()..];
            let (from, to) = self.level.period(arrivals, window);
            nodes.push(Node {
                name,
                arrivals,
                window,
                from,
                to,
            });
        }
        let overlaps = |s: &Segment| {
            nodes
                .iter()
                .any(|n| n.from <= s.last_at && n.to >= s.first_at)
        };
        let mut graphs = indexes::<Graph>(self.scope, overlaps);
        while let Some((segment, graph)) = graphs.try_next().await? {
            let found = self.edges_from(&nodes, &graph);
            self.take(depth, segment, &graph, found)?;
        }
        Ok(())
    }

    /// Nearly every lookup misses the processor's cache. Short passes let these misses overlap.
    fn edges_from(&self, nodes: &[Node<'_>], graph: &Graph) -> Vec<u32> {
        let (Some(first), Some(last)) = (graph.edges.first(), graph.edges.last()) else {
            return Vec::new();
        };
        let timely = nodes
            .iter()
            .filter(|n| n.from <= last.at && n.to >= first.at);
        let ids: Vec<_> = timely
            .filter_map(|n| Some((n, graph.id(n.name)?)))
            .collect();
        let lists = ids
            .iter()
            .map(|&(n, id)| (n, graph.edges_of(id, self.level.reads())));
        let lists: Vec<_> = lists.collect();
        let (edge, mut candidates) = (|number: u32| &graph.edges[number as usize], Vec::new());
        for (node, mut list) in lists {
            if node.from > first.at {
                list = &list[list.partition_point(|n| edge(*n).at < node.from)..];
            }
            if node.to < last.at {
                list = &list[..list.partition_point(|n| edge(*n).at <= node.to)];
            }
            candidates.extend(list.iter().map(|number| (*number, node)));
        }
        // The edges are then read in the order in which they are stored.
        candidates.sort_unstable_by_key(|(number, _)| *number);
        candidates.retain(|(number, node)| {
            let Edge {
                at,
                transaction_id,
                action,
                ..
            } = *edge(*number);
            self.level
                .follows((at, transaction_id, action), node.arrivals, node.window)
        });
        candidates.into_iter().map(|(number, _)| number).collect()
    }

    /// Adds those of the edges that are new, and that the caller may see.
    fn take(
        &mut self,
        depth: i32,
        segment: usize,
        graph: &Graph,
        numbers: impl IntoIterator<Item = u32>,
    ) -> Result<()> {
        let goal = self
            .goal
            .as_ref()
            .filter(|goal| goal.is_object() != self.level.leaves_objects);
        let goals = goal
            .map(|goal| graph.edges_of_subject(goal, self.level.reads()))
            .unwrap_or_default();
        let visited = self.visited.entry(segment).or_default();
        for number in numbers {
            let edge = &graph.edges[number as usize];
            if edge.at >= self.scope.args.since
                && self
                    .scope
                    .snapshot
                    .may_see(edge.table_oid, edge.at, Some(edge.transaction_id))
                && visited.insert(number)
            {
                self.steps.push(Step {
                    depth,
                    at: edge.at,
                    transaction_id: edge.transaction_id,
                    action: edge.action,
                    actor: graph.name(edge.actor).clone(),
                    identity: graph.name(edge.identity).clone(),
                    object: graph.name(edge.object).clone(),
                    container: graph.name(edge.container).clone(),
                    is_goal: edge.action != Action::Delete && goals.contains(&number),
                });
            }
        }
        Ok(self.memory.try_resize(self.steps.len() * STEP_BYTES)?)
    }
}

/// The edges that a search from the argument `node` reaches, in the direction of the data.
pub async fn trace(scope: &Scope, direction: Direction) -> Result<DataFrame> {
    let search = Search::run(scope, direction, 5 * SECOND, None).await?;
    to_rows(scope, &Vec::from_iter(&search.steps)).await
}

/// The edges of `provenance.leak`.
pub async fn shortest_path(scope: &Scope) -> Result<DataFrame> {
    let goal = Subject::resolve(scope, "destination").await?;
    let search = Search::run(scope, Direction::Forwards, FOREVER, Some(goal)).await?;
    to_rows(scope, &path_back(&search.steps, scope.args.max_depth)?).await
}

/// The first edge to the goal, and before each edge the latest one that leads to it.
fn path_back(steps: &[Step], max_depth: i32) -> Result<Vec<&Step>> {
    let flows = || steps.iter().filter(|step| step.action != Action::Delete);
    let last = flows()
        .filter(|step| step.is_goal)
        .min_by_key(|step| (step.at, &step.object));
    let cut = format!("there is no path of up to {max_depth} edges, but there may be a longer one");
    let cut = SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, cut);
    let is_complete = last.is_some() || flows().all(|step| step.depth < max_depth);
    ensure!(
        is_complete,
        cut.hint("raise the limit with the argument max_depth")
    );
    let path = std::iter::successors(last, |next| {
        let earlier = flows().filter(|step| step.depth == next.depth - 1 && step.at <= next.at);
        let leading = earlier.filter(|step| match next.action {
            Action::Read => step.identity == next.identity,
            _ => step.actor == next.actor,
        });
        leading.max_by_key(|step| (step.at, &step.object))
    });
    Ok(path.collect())
}

fn files_of(steps: &[&Step]) -> Vec<String> {
    let files: HashSet<&str> = steps
        .iter()
        .map(|step| &*step.object)
        .filter(|o| is_file(o))
        .collect();
    files.into_iter().map(Into::into).collect()
}

async fn to_rows(scope: &Scope, steps: &[&Step]) -> Result<DataFrame> {
    let names = FileNames::of(scope, &files_of(steps)).await?;
    let ends = |is_source: bool| {
        texts(
            steps
                .iter()
                .map(|step| match (step.action == Action::Read) == is_source {
                    true => Some(names.show(&step.object)),
                    false => Some(&*step.actor),
                }),
        )
    };
    let values = vec![
        int4s(steps.iter().map(|step| Some(step.depth))),
        ends(true),
        ends(false),
        times(steps.iter().map(|step| Some(step.at))),
        texts(steps.iter().map(|step| Some(step.action.name()))),
        texts(
            steps
                .iter()
                .map(|step| Some(&step.container).filter(|name| !name.is_empty())),
        ),
    ];
    scope.rows(&format!("{EDGES}, container text"), values)
}
