//! `dbos.problems`: what the nodes have raised, what their silence shows, and what the checks find.
//!
//! Each read surveys the cluster. Every node also does so periodically, for its metric.

use std::rc::Rc;
use std::time::Duration;

use super::{
    ClusterStatus, HOT_KEY_PARTS, LOAD_PARTS, PROBLEM_PARTS, Rows, checks, crowding, unsigned,
};
use crate::event_loop::loops::FIRST;
use crate::system_tables::int4;
use kernel_api::NodeProblem;
use kernel_host::clock::wall_us;
use kernel_host::problems::Problem;
use kernel_sql::Value;

const SURVEY_INTERVAL: Duration = Duration::from_secs(15);
/// An idle cluster without problems leaves the checks out of so many surveys in a row.
const SKIPPED_CHECKS_MAX: u32 = 3;
const DAY_S: u64 = 86_400;
const CERTIFICATE_DAYS_MIN: u64 = 30;

impl ClusterStatus {
    /// Runs until the node stops.
    pub async fn watch_problems(self: Rc<Self>) {
        let problems = &self.cluster.event_loop.loops().node.problems;
        let mut checked_mark = None;
        let mut skipped = 0;
        while self.cluster.event_loop.index() == FIRST {
            kernel_host::metronome::pause(SURVEY_INTERVAL).await;
            // The checks read all partitions. Without a write, only time can change their results.
            let mark = self.view.change_mark("log").ok().flatten();
            let is_calm =
                mark.is_some() && mark == checked_mark && problems.surveyed_kinds().is_empty();
            let skips_checks = is_calm && skipped < SKIPPED_CHECKS_MAX;
            skipped = if skips_checks { skipped + 1 } else { 0 };
            checked_mark = mark;
            self.survey(!skips_checks).await;
        }
    }

    pub(super) async fn problem_rows(&self) -> Rows {
        self.survey(true).await
    }

    async fn survey(&self, runs_checks: bool) -> Rows {
        let mut tables = self
            .gather(&[PROBLEM_PARTS, LOAD_PARTS, HOT_KEY_PARTS])
            .await;
        let mut take = |name| tables.remove(name).unwrap_or_default();
        let decode = |row: &Vec<Value>| serde_json::from_str(row.first()?.as_str()?).ok();
        let mut found: Vec<Problem> = take(PROBLEM_PARTS).iter().filter_map(decode).collect();
        found.extend(take("nodes").iter().filter_map(|row| silent_node(row)));
        found.extend(self.too_few_copies());
        let catalog = self.schema.catalog();
        found.extend(crowding::saturated(
            &catalog,
            &take(LOAD_PARTS),
            &take(HOT_KEY_PARTS),
        ));
        let leaderless = Vec::from_iter(take("partitions").iter().filter_map(|row| no_leader(row)));
        // The checks need a snapshot of all partitions.
        if runs_checks && leaderless.is_empty() {
            found.extend(checks::run(self).await);
        }
        found.extend(leaderless);
        let row = |own: Problem| {
            vec![
                own.kind.into(),
                own.subject.into(),
                own.node.map_or(Value::Null, int4),
                Value::Timestamptz(own.since_us),
                own.cause.into(),
                own.fix.into(),
            ]
        };
        self.cluster
            .event_loop
            .loops()
            .node
            .problems
            .surveyed(found)
            .into_iter()
            .map(row)
            .collect()
    }

    /// One row for each problem of this node.
    pub(super) async fn problem_parts(&self) -> Rows {
        self.check_certificate();
        let raised = self
            .cluster
            .event_loop
            .loops()
            .node
            .problems
            .raised()
            .into_iter();
        raised
            .chain(self.outgrown().await)
            .map(|own| {
                vec![
                    serde_json::to_string(&own.of_node(self.cluster.config.node_id))
                        .ok()
                        .into(),
                ]
            })
            .collect()
    }

    /// After a recovery, and until enough machines have joined a new cluster.
    fn too_few_copies(&self) -> Option<Problem> {
        let topology = self.cluster.placement.topology();
        let wanted = topology.replicas;
        let nodes = topology.nodes.len();
        let lacking = wanted.checked_sub(nodes).filter(|lacking| *lacking > 0)?;
        let copies = topology.groups.iter().map(Vec::len).min()?;
        let cause = format!(
            "the cluster has too few nodes for its {wanted} replicas; copies of the data: {copies}"
        );
        let fix = format!("run `dbos cluster add` for each missing node; missing nodes: {lacking}");
        let kind = NodeProblem::TooFewCopies.name();
        Some(Problem::new(kind, "the cluster", &cause, &fix))
    }

    fn check_certificate(&self) {
        const KIND: NodeProblem = NodeProblem::CertificateExpiring;
        let loops = self.cluster.event_loop.loops();
        let Some(certificates) = &loops.node.certificates else {
            return;
        };
        let subject = format!("node {}", self.cluster.config.node_id);
        let left_s = certificates
            .acceptor()
            .expires_s()
            .checked_sub(wall_us().unsigned_abs() / 1_000_000);
        let cause = match left_s.map(|left| left / DAY_S) {
            Some(CERTIFICATE_DAYS_MIN..) => return loops.node.problems.clear(KIND, &subject),
            Some(days) => format!("the certificate of {subject} has {days} full days left"),
            None => format!("the certificate of {subject} has expired"),
        };
        loops.node.problems.raise(
            KIND,
            &subject,
            &cause,
            "run `dbos cluster cert rotate` on its machine",
        );
    }
}

/// Takes a row of `dbos.nodes`.
fn silent_node(row: &[Value]) -> Option<Problem> {
    let [node, _, _, Value::Bool(false), ..] = row else {
        return None;
    };
    let node = unsigned(node);
    let fix = format!(
        "run `dbos cluster restart {node}` on its machine, or repair the network. If its data is \
         damaged or lost, run `dbos cluster replace {node}`"
    );
    Some(
        Problem::new(
            NodeProblem::NodeSilent.name(),
            &format!("node {node}"),
            &format!("node {node} does not respond"),
            &fix,
        )
        .of_node(node),
    )
}

/// Takes a row of `dbos.partitions`.
fn no_leader(row: &[Value]) -> Option<Problem> {
    let [partition, _, _, Value::Null, ..] = row else {
        return None;
    };
    let subject = format!("partition {}", unsigned(partition));
    let cause = format!("{subject} has no leader, so its statements wait or fail");
    Some(Problem::new(
        NodeProblem::NoLeader.name(),
        &subject,
        &cause,
        "start a majority of its nodes with `dbos cluster up`. If they are lost for good, run \
         `dbos down` and `dbos cluster recover`",
    ))
}
