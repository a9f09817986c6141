//! The breadth-first search of `provenance.trace`. Each level loads only the transactions that touch
//! its nodes in their periods. Of an actor, it loads either those that read or those that write.

use std::collections::{HashMap, HashSet};

use lineage_rules::{Action, Arrivals, Direction, Level};

use super::event::flow_subject;
use super::finder::{Access, Finder, Wanted, too_many};
use kernel_base::error::Result;
use kernel_sql_engine::exec::ExecCtx;

const EDGES_MAX: usize = 1_000_000;
/// A read's record may be later than its access, which has at most the time of the commit. The two
/// times come from different clocks, and the nodes tolerate this offset between them.
const READ_LAG_US_MAX: i64 = 1_000_000;
const ACTORS: [&str; 5] = ["job:", "workflow:", "mount:", "user:", "transaction:"];

pub(super) struct Question {
    pub starts: HashSet<String>,
    pub goals: HashSet<String>,
    pub direction: Direction,
    /// In microseconds, how long a job and another actor keep what they have read.
    pub job_window: i64,
    pub usual_window: i64,
    pub max_depth: i64,
}

pub(super) struct Reached {
    pub depth: i64,
    pub edge: Access,
    pub is_goal: bool,
}

struct Search<'a> {
    question: &'a Question,
    finder: Finder,
    level: Level,
    transactions: HashSet<u64>,
    /// The edges that are loaded and not yet reached, by the node that they leave.
    waiting: HashMap<String, Vec<Access>>,
    loaded: usize,
}

pub(super) fn search(
    question: &Question,
    finder: Finder,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<Reached>> {
    let is_actor = |start: &String| ACTORS.iter().any(|prefix| start.starts_with(prefix));
    let mut search = Search {
        question,
        finder,
        level: Level {
            direction: question.direction,
            leaves_objects: !question.starts.iter().any(is_actor),
        },
        transactions: HashSet::new(),
        waiting: HashMap::new(),
        loaded: 0,
    };
    let (mut edges, mut reached) = (search.first_level(ctx)?, Vec::new());
    for depth in 1..=question.max_depth {
        let frontier = search.frontier(&edges);
        reached.extend(edges.drain(..).map(|edge| Reached {
            depth,
            is_goal: names(&edge, !search.level.leaves_objects, &question.goals),
            edge,
        }));
        if frontier.is_empty() || depth == question.max_depth {
            break;
        }
        search.level.leaves_objects ^= true;
        edges = search.next_level(&frontier, ctx)?;
    }
    Ok(reached)
}

/// Whether the edge's object, or else its agent, is one of `subjects`.
fn names(edge: &Access, by_object: bool, subjects: &HashSet<String>) -> bool {
    let is_wanted = |own: &str| subjects.contains(own);
    !subjects.is_empty()
        && if by_object {
            edge.is_about(is_wanted)
        } else {
            edge.is_made_for(is_wanted)
        }
}

impl Search<'_> {
    fn load(&mut self, wanted: &Wanted, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let mut places = self.finder.places(Some(wanted));
        while !places.is_empty() {
            let mut found =
                self.finder
                    .next_accesses(&mut places, Some(wanted), &mut self.transactions)?;
            ctx.steps(found.len() as u64 + 1)?;
            found.retain(|access| Action::EDGES.contains(&access.action));
            self.loaded += found.len();
            if self.loaded > EDGES_MAX {
                return Err(too_many(&format!(
                    "the search reaches more than {EDGES_MAX} accesses"
                )));
            }
            for edge in found {
                let leaves_object =
                    (edge.action == Action::Read) == (self.level.direction == Direction::Forwards);
                let node = if leaves_object {
                    &edge.identity
                } else {
                    &edge.agent.actor
                };
                self.waiting.entry(node.clone()).or_default().push(edge);
            }
        }
        Ok(())
    }

    fn first_level(&mut self, ctx: &mut ExecCtx<'_>) -> Result<Vec<Access>> {
        let (starts, level) = (&self.question.starts, self.level);
        let whole = |start: &String| (start.clone(), self.finder.whole_period());
        self.load(&starts.iter().map(whole).collect(), ctx)?;
        let is_first = |edge: &mut Access| {
            (edge.action == Action::Read) == level.reads()
                && names(edge, level.leaves_objects, starts)
        };
        let lists = self.waiting.values_mut();
        Ok(lists
            .flat_map(|list| list.extract_if(.., is_first))
            .collect())
    }

    fn frontier(&self, edges: &[Access]) -> HashMap<String, Arrivals> {
        let (level, mut frontier) = (self.level, HashMap::<_, Arrivals>::new());
        for edge in edges.iter().filter(|edge| level.continues(edge.action)) {
            let node = if level.leaves_objects {
                &edge.agent.actor
            } else {
                &edge.identity
            };
            let arrival = (level.clock(edge.at), edge.agent.transaction);
            frontier.entry(node.clone()).or_default().push(arrival);
        }
        frontier
            .values_mut()
            .for_each(|arrivals| arrivals.sort_unstable());
        frontier
    }

    fn window(&self, node: &str) -> i64 {
        match node {
            _ if self.level.leaves_objects => i64::MAX,
            _ if node.starts_with("job:") => self.question.job_window,
            _ => self.question.usual_window,
        }
    }

    fn next_level(
        &mut self,
        frontier: &HashMap<String, Arrivals>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Access>> {
        let level = self.level;
        let wanted = frontier.iter().map(|(node, arrivals)| {
            let (from, to) = level.period(arrivals, self.window(node));
            if level.leaves_objects {
                return (node.clone(), from..=to);
            }
            let lag = if level.reads() { READ_LAG_US_MAX } else { 0 };
            let period = from..=to.saturating_add(lag);
            (flow_subject(node, level.reads()), period)
        });
        self.load(&wanted.collect(), ctx)?;
        let mut edges = Vec::new();
        for (node, arrivals) in frontier {
            let window = self.window(node);
            let follows = |edge: &mut Access| {
                level.follows(
                    (edge.at, edge.agent.transaction, edge.action),
                    arrivals,
                    window,
                )
            };
            if let Some(list) = self.waiting.get_mut(node) {
                edges.extend(list.extract_if(.., follows));
            }
        }
        Ok(edges)
    }
}
