//! The order of inner joins: the tree whose joins handle the fewest rows in all.
//!
//! Up to `EXHAUSTIVE_MAX` nodes, dynamic programming over their subsets finds it. Above that, a greedy search
//! always makes the cheapest next join, which takes cubic time.

const EXHAUSTIVE_MAX: usize = 10;
/// Hashing a row costs about as much as this many probes.
const BUILD_COST: f64 = 3.0;

/// The conditions that read one set of nodes.
pub struct Edge {
    /// A bit for each node.
    pub nodes: u64,
    pub selectivity: f64,
    pub has_key: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Tree {
    Leaf(usize),
    /// With its estimated rows.
    Join(Box<[Tree; 2]>, f64),
}

/// Some nodes that are joined.
#[derive(Clone, Copy)]
struct Part {
    nodes: u64,
    rows: f64,
    cost: f64,
}

impl Part {
    fn leaf(at: usize, rows: f64) -> Self {
        let (nodes, cost) = (1 << at, 0.0);
        Self { nodes, rows, cost }
    }

    fn join(self, other: Self, edges: &[Edge]) -> Self {
        let (nodes, pairs) = (self.nodes | other.nodes, self.rows * other.rows);
        let is_new = |edge: &&Edge| {
            edge.nodes & !nodes == 0
                && edge.nodes & self.nodes != 0
                && edge.nodes & other.nodes != 0
        };
        let (mut rows, mut has_key) = (pairs, false);
        for edge in edges.iter().filter(is_new) {
            (rows, has_key) = (rows * edge.selectivity, has_key || edge.has_key);
        }
        let rows = rows.clamp(1.0, f64::MAX.sqrt());
        let work = if has_key { rows } else { pairs } + BUILD_COST * self.rows.min(other.rows);
        let cost = self.cost + other.cost + work;
        Self { nodes, rows, cost }
    }
}

/// `rows` has the estimate of each node. There is at least one.
pub fn best(rows: &[f64], edges: &[Edge]) -> Tree {
    if rows.len() > EXHAUSTIVE_MAX {
        return greedy(rows, edges);
    }
    // For each set, its best join and the set of that join's first side.
    let mut best: Vec<(Part, usize)> = vec![(Part::leaf(0, 1.0), 0)];
    for set in 1..1_usize << rows.len() {
        let first = set.trailing_zeros() as usize;
        let subsets = std::iter::successors(Some(set), |side| Some((side - 1) & set));
        let sides = subsets.skip(1).take_while(|side| *side > 0);
        let join = |side: usize| (best[side].0.join(best[set ^ side].0, edges), side);
        let joins = sides.filter(|side| side >> first & 1 == 1).map(join);
        let cheapest = joins.min_by(|a, b| a.0.cost.total_cmp(&b.0.cost));
        best.push(cheapest.unwrap_or((Part::leaf(first, rows[first]), 0)));
    }
    tree_of(best.len() - 1, &best)
}

fn tree_of(set: usize, best: &[(Part, usize)]) -> Tree {
    match best[set] {
        (_, 0) => Tree::Leaf(set.trailing_zeros() as usize),
        (part, side) => Tree::Join(
            Box::new([side, set ^ side].map(|s| tree_of(s, best))),
            part.rows,
        ),
    }
}

fn greedy(rows: &[f64], edges: &[Edge]) -> Tree {
    let leaf = |(at, rows): (usize, &f64)| (Part::leaf(at, *rows), Tree::Leaf(at));
    let mut parts = Vec::from_iter(rows.iter().enumerate().map(leaf));
    loop {
        let pairs = (0..parts.len()).flat_map(|a| (0..a).map(move |b| (a, b)));
        let joins = pairs.map(|(a, b)| (parts[a].0.join(parts[b].0, edges), a, b));
        let Some((part, a, b)) = joins.min_by(|x, y| x.0.cost.total_cmp(&y.0.cost)) else {
            return parts.pop().map_or(Tree::Leaf(0), |(_, tree)| tree);
        };
        let sides = [a, b].map(|at| parts.swap_remove(at).1);
        parts.push((
            Part { cost: 0.0, ..part },
            Tree::Join(Box::new(sides), part.rows),
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The largest estimate of any join in the tree.
    fn peak(tree: &Tree) -> f64 {
        match tree {
            Tree::Leaf(_) => 0.0,
            Tree::Join(sides, rows) => sides.iter().map(peak).fold(*rows, f64::max),
        }
    }

    #[test]
    fn a_chain_is_joined_from_its_filtered_end() {
        for count in [2, 5, EXHAUSTIVE_MAX, 64] {
            let mut rows = vec![1e6; count];
            rows[count - 1] = 10.0;
            let edge = |at: usize| Edge {
                nodes: 0b11 << at,
                selectivity: 1e-6,
                has_key: true,
            };
            let edges = Vec::from_iter((0..count - 1).map(edge));
            assert_eq!(peak(&best(&rows, &edges)).round(), 10.0, "{count}");
        }
    }
}
