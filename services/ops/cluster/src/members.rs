//! Adds, removes and restarts the nodes of a local cluster while it serves. The caller holds its
//! command lock.
//!
//! The cluster itself does the work and remembers how far it is; these commands start or stop processes, ask, and wait.

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Progress, Result, UNKNOWN, db};
use kernel_api::Error;
use kernel_api::admin::{self, Administration};

use crate::home::{ClusterSpec, replace_file};
use crate::lock::Lock;
use crate::restart::{Report, Restarted};
use crate::zones;
use crate::{environment, node_failure, ports, process, up};

/// Without any progress for this long a command gives up; the cluster goes on by itself.
const STALLED: Duration = Duration::from_secs(120);
const LOOK: Duration = Duration::from_millis(200);
/// For a node's leaderships to move away before it stops.
const HAND_OVER: Duration = Duration::from_secs(10);
/// For a restarted node to catch up.
const CATCH_UP: Duration = Duration::from_secs(120);
/// Entries that a replica may be behind to count as caught up.
const LAG_MAX: i64 = 64;
/// See [`replace`].
const SUCCESSOR: &str = "successor";

/// Adds a node: a new process, then its share of the replicas. Goes on with an addition that was not brought to its end.
pub async fn add(spec: &mut ClusterSpec, node: u16, zone: Option<String>) -> Result<()> {
    zones::check(zone.as_slice(), 1)?;
    if spec.ids().contains(&node) {
        if !spec.added.contains(&node) {
            return Err(is_there(spec, node));
        }
        Lock::nodes(&spec.name).and_then(|_lock| zones::set(spec, &[node], zone.as_slice()))?;
        return add_again(spec, node).await;
    }
    if node < spec.next_id() {
        return Err(Failure::new(format!(
            "node {node} was removed, and node ids are never reused"
        ))
        .hint(format!(
            "the next free id is {}: `dbos cluster add --name {}`",
            spec.next_id(),
            spec.name
        )));
    }
    spec.check_new(node)?;
    spec.check_agreement()?;
    let asked = any_running(spec)?;
    let progress = progress_of(spec, asked).await?;
    if progress.nodes.contains(&node.into()) {
        // Its data may be here, and the cluster counts on it.
        return Err(Failure::new(format!(
            "the cluster has a node {node} that is missing from cluster.toml"
        ))
        .hint(format!(
            "`dbos cluster rm {node} --name {}` removes it",
            spec.name
        )));
    }
    let nodes_lock = Lock::nodes(&spec.name)?;
    spec.added.push(node);
    ports::check_ports(spec, &[node])?;
    spec.save_node(node, &environment::apply(spec.added_node_config(node))?)?;
    zones::set(spec, &[node], zone.as_slice())?;
    spec.save_description()?;
    process::start(spec, node)?;
    drop(nodes_lock);
    if let Err(failure) = ask_to_add(spec, asked, node).await {
        // The cluster counts on a node that it has: only one that it certainly does not have may go.
        if failure.code != UNKNOWN {
            let _nodes_lock = Lock::nodes(&spec.name)?;
            process::kill(spec, node)?;
            spec.remove_node(node)?;
            // The others may have met it, and would refuse the next one of its number, which has another data directory.
            spec.removed.push(node);
            spec.save_description()?;
        }
        return Err(failure);
    }
    watch_added(spec, node, node).await
}

fn is_there(spec: &ClusterSpec, node: u16) -> Failure {
    Failure::new(format!("node {node} already exists")).hint(format!(
        "`dbos cluster add --name {}` uses the next free id",
        spec.name
    ))
}

/// The node has its process and its data; the cluster may know of it or not.
async fn add_again(spec: &ClusterSpec, node: u16) -> Result<()> {
    spec.check_startable(node)?;
    let asked = running_beside(spec, node)?;
    let progress = progress_of(spec, asked).await?;
    let complete = progress.nodes.contains(&node.into()) && progress.moves_left == 0;
    if complete
        && process::running(spec, node).is_some()
        && !progress.leaving.contains(&node.into())
    {
        return Err(is_there(spec, node));
    }
    if progress.leaving.contains(&node.into()) {
        return Err(
            Failure::new(format!("node {node} is being removed")).hint(format!(
                "`dbos cluster rm {node} --name {}` finishes the removal",
                spec.name
            )),
        );
    }
    start_unless_running(spec, node)?;
    if !progress.nodes.contains(&node.into())
        && let Err(failure) = ask_to_add(spec, asked, node).await
    {
        // What was asked for before may have been done just now.
        let progress = progress_of(spec, asked).await;
        if !progress.is_ok_and(|p| p.nodes.contains(&node.into())) {
            return Err(failure);
        }
    }
    watch_added(spec, node, node).await
}

pub(super) fn start_unless_running(spec: &ClusterSpec, node: u16) -> Result<()> {
    let _nodes_lock = Lock::nodes(&spec.name)?;
    if process::running(spec, node).is_none() {
        spec.check_startable(node)?;
        ports::check_ports(spec, &[node])?;
        process::start(spec, node)?;
    }
    Ok(())
}

pub(super) async fn ask_to_add(spec: &ClusterSpec, asked: u16, node: u16) -> Result<()> {
    let address = spec.node_address(node);
    let added = with(spec, asked, async |a| {
        settle(sqlstate::DUPLICATE_OBJECT, async || a.add(&address).await).await
    });
    added.await.map_err(|failure| match failure.code {
        UNKNOWN => failure.hint(format!(
            "node {node} is kept, because it may have joined: `dbos cluster add {node} --name {0}` continues, \
             `dbos cluster rm {node} --name {0}` removes it",
            spec.name
        )),
        _ => failure,
    })
}

/// Waits until the local `node` has its replicas. Fails at once if its process ends.
pub(super) async fn watch_added(spec: &ClusterSpec, asked: u16, node: u16) -> Result<()> {
    let what = format!("adding node {node}");
    let moved = watch(spec, asked, &what, |p| {
        p.moves_left == 0 && p.nodes.contains(&node.into())
    });
    let ended = async {
        while process::running(spec, node).is_some() {
            tokio::time::sleep(LOOK).await;
        }
    };
    tokio::select! {
        biased;
        () = ended => {}
        result = moved => return result,
    }
    let failure = process::daemon(spec, node).failure("ended while it was being added");
    Err(failure.hint(format!(
        "`dbos cluster add {node}{0}` starts it again, and `dbos cluster rm {node}{0}` removes it",
        spec.name_flag()
    )))
}

/// Removes a node, whether it runs or not. Goes on with a removal that was not brought to its end.
pub async fn remove(mut spec: ClusterSpec, node: u16) -> Result<()> {
    if let Err(unknown) = spec.check_node(node) {
        // The cluster may have a node of which nothing is left here.
        let asked = any_running(&spec).map_err(|_| unknown)?;
        let progress = progress_of(&spec, asked).await?;
        if !progress.nodes.contains(&node.into()) {
            return spec.check_node(node);
        }
        spec.added.push(node);
    }
    let asked = running_beside(&spec, node)?;
    take_out(&spec, asked, node).await?;
    let _nodes_lock = Lock::nodes(&spec.name)?;
    process::stop(&spec, [node].into_iter())?;
    spec.remove_node(node)?;
    spec.removed.push(node);
    spec.save_description()?;

    Ok(())
}

/// Adds a node in the zone of `node`, and removes `node`. Returns the new node. A file in the old
/// node's directory names the new one, so that a repeated command adds no second node.
pub async fn replace(mut spec: ClusterSpec, node: u16) -> Result<Option<u16>> {
    spec.check_node(node)?;
    let asked = running_beside(&spec, node)?;
    if !spec.have_majority(&process::active_nodes(&spec)) {
        return Err(
            Failure::new("the running nodes have no majority").hint(format!(
                "run `dbos cluster up{0}`. If most nodes are lost, run `dbos cluster recover{0}`",
                spec.name_flag()
            )),
        );
    }
    let note = spec.node_dir(node).join(SUCCESSOR);
    let noted = std::fs::read_to_string(&note).ok();
    let noted = noted.and_then(|text| text.parse::<u16>().ok());
    let noted = noted.filter(|successor| spec.ids().contains(successor));
    let progress = progress_of(&spec, asked).await?;
    if !progress.nodes.contains(&node.into()) {
        return remove(spec, node).await.map(|()| noted);
    }
    let successor = noted.unwrap_or_else(|| spec.next_id());
    if !progress.nodes.contains(&successor.into()) || process::running(&spec, successor).is_none() {
        std::fs::create_dir_all(spec.node_dir(node))?;
        replace_file(&note, &successor.to_string())?;
        let zone = zone_of(&spec, node).await?;
        add(&mut spec, successor, zone).await?;
    }
    remove(spec, node).await.map(|()| Some(successor))
}

/// From the node's settings. If they are lost, from the cluster, which records a zone shortly after
/// the node's start.
async fn zone_of(spec: &ClusterSpec, node: u16) -> Result<Option<String>> {
    if let Ok(config) = spec.load_config(node) {
        return Ok(Some(config.zone).filter(|zone| !zone.is_empty()));
    }
    let client = db::connect(&spec.urls()).await?;
    let sql = format!("SELECT zone FROM dbos.zones WHERE node_id = {node}");
    let rows = db::text_rows(&client, &sql).await?;
    Ok(rows.into_iter().flatten().flatten().next())
}

/// Has the cluster move everything away from `node`, and waits until it has dropped the node.
pub(super) async fn take_out(spec: &ClusterSpec, asked: u16, node: u16) -> Result<()> {
    let removed = with(spec, asked, async |a| {
        match settle(sqlstate::UNDEFINED_OBJECT, async || {
            a.remove(node.into()).await
        })
        .await
        {
            // Another command came that far.
            Err(error) if error.sqlstate() == sqlstate::UNDEFINED_OBJECT => Ok(()),
            result => result,
        }
    });
    removed.await.map_err(|failure| match failure.code {
        UNKNOWN => failure.hint(format!(
            "`dbos cluster rm {node} --name {}` continues the removal",
            spec.name
        )),
        _ => failure,
    })?;
    let what = format!("removing node {node}");
    watch(spec, asked, &what, |p| !p.nodes.contains(&node.into())).await
}

/// Restarts all nodes, one after the other. None before all can start, and those that are down first: while one is missed, another must
/// not stop.
pub(crate) async fn restart_rolling(spec: &ClusterSpec, report: Report<'_>) -> Result<()> {
    let mut nodes = spec.ids();
    nodes
        .iter()
        .try_for_each(|node| spec.check_startable(*node))?;
    spec.check_runs_beside(spec.ids())?;
    nodes.sort_by_cached_key(|node| process::running(spec, *node).is_some());
    for node in nodes {
        let started = Instant::now();
        if process::running(spec, node).is_some() {
            hand_over(spec, node).await?;
        }
        let nodes_lock = Lock::nodes(&spec.name)?;
        process::stop(spec, [node].into_iter())?;
        process::start(spec, node)?;
        drop(nodes_lock);
        up::wait_restarted(spec, node).await?;
        let waited = tokio::time::timeout(CATCH_UP, caught_up(spec, node)).await;
        waited.map_err(|_| {
            Failure::new(format!("node {node} has not caught up after {CATCH_UP:?}")).hint(format!(
                "`dbos cluster status --name {}` shows its lag; repeat this command to continue",
                spec.name
            ))
        })??;
        report(Restarted::since(node.into(), started));
    }
    Ok(())
}

/// Until the node leads nothing that somebody else could lead.
async fn hand_over(spec: &ClusterSpec, node: u16) -> Result<()> {
    let until = Instant::now() + HAND_OVER;
    let still_led = async |a: Administration<'_>| match a.node == u64::from(node) {
        true => a.hand_over().await,
        // It has died, and leads nothing.
        false => Ok(0),
    };
    while with(spec, node, still_led).await? > 0 {
        if Instant::now() > until {
            return Err(Failure::new(format!(
                "node {node} still leads partitions after {HAND_OVER:?}"
            ))
            .hint(format!(
                "`dbos cluster status --name {}` shows whether the other nodes are alive",
                spec.name
            )));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Until every replica of the node has what its partition's leader has committed.
async fn caught_up(spec: &ClusterSpec, node: u16) -> Result<()> {
    const LAGGING: &str = "SELECT partition_id, node_id, last_index FROM dbos.replicas";
    let _progress = Progress::start_quietly(format!("waiting for node {node} to catch up"));
    loop {
        let client = db::connect(&spec.urls()).await?;
        let rows = db::text_rows(&client, LAGGING).await?;
        let number = |cell: &Option<String>| -> i64 {
            cell.as_deref().and_then(|c| c.parse().ok()).unwrap_or(-1)
        };
        let own = |row: &&Vec<Option<String>>| number(&row[1]) == i64::from(node);
        let behind = |row: &&Vec<Option<String>>| {
            let of_partition = rows.iter().filter(|other| other[0] == row[0]);
            let newest = of_partition
                .map(|other| number(&other[2]))
                .max()
                .unwrap_or(0);
            newest - number(&row[2]) > LAG_MAX
        };
        let mine: Vec<_> = rows.iter().filter(own).collect();
        if !mine.is_empty() && !mine.iter().any(behind) {
            return Ok(());
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Shows progress until `done`. Only a state that the cluster has not had before is progress, so
/// failures, and nodes that disagree, cannot prolong the wait.
async fn watch(
    spec: &ClusterSpec,
    asked: u16,
    what: &str,
    done: impl Fn(&admin::Progress) -> bool,
) -> Result<()> {
    let bar = Progress::start(what);
    let mut seen = Vec::new();
    let mut moved = Instant::now();
    loop {
        let state = match progress_of(spec, asked).await {
            Ok(progress) if done(&progress) => return Ok(()),
            Ok(progress) => {
                let state = format!("{} partitions to move", progress.moves_left);
                if !seen.contains(&progress) {
                    seen.push(progress);
                    moved = Instant::now();
                }
                state
            }
            Err(failure) => failure.message,
        };
        bar.update(format!("{what}: {state}"));
        if moved.elapsed() > STALLED {
            let stalled = format!("{what}: no progress for {STALLED:?}: {state}");
            return Err(Failure::with_code(UNKNOWN, stalled).hint(format!(
                "the cluster continues in the background when it can, and `dbos cluster status --name {}` \
                 shows its state. Repeat this command with the node's id to finish",
                spec.name
            )));
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Asks again while the outcome is unknown, as a leader may go while it writes; `done` is then the answer to what was done before,
/// and another failure tells nothing of it.
async fn settle(
    done: &str,
    ask: impl AsyncFn() -> kernel_api::Result<()>,
) -> kernel_api::Result<()> {
    let until = Instant::now() + HAND_OVER;
    let mut unknown = false;
    loop {
        match ask().await {
            Err(error) if error.sqlstate() == sqlstate::TRANSACTION_RESOLUTION_UNKNOWN => {
                unknown = true;
                if Instant::now() > until {
                    return Err(error);
                }
            }
            Err(error) if unknown && error.sqlstate() == done => return Ok(()),
            Err(error) if unknown => {
                return Err(Error::unknown(format!(
                    "{} ({})",
                    error.message(),
                    error.sqlstate()
                )));
            }
            result => return result,
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// How far the cluster is. The question changes nothing, so it is asked again if its node dies before it answers.
pub(super) async fn progress_of(spec: &ClusterSpec, asked: u16) -> Result<admin::Progress> {
    let until = Instant::now() + HAND_OVER;
    loop {
        match with(spec, asked, async |a| a.progress().await).await {
            Err(failure) if failure.code == UNKNOWN && Instant::now() < until => {
                tokio::time::sleep(LOOK).await;
            }
            result => return result,
        }
    }
}

/// Asks node `asked`, or another that runs if it is away.
pub(super) async fn with<T>(
    spec: &ClusterSpec,
    asked: u16,
    ask: impl AsyncFn(Administration<'_>) -> kernel_api::Result<T>,
) -> Result<T> {
    let until = Instant::now() + HAND_OVER;
    loop {
        let (node, local) = match process::running(spec, asked) {
            _ if spec.is_remote(asked) => (asked, spec.first_node()),
            Some(_) => (asked, asked),
            None => any_running(spec).map(|node| (node, node))?,
        };
        // The request uses the certificate of a node of this machine.
        let config = spec.node_config(local);
        let administration = Administration {
            config: &config,
            node: node.into(),
            address: spec.node_address(node).peer,
        };
        // A process that has just started does not listen yet, one that is ending no more.
        match ask(administration).await {
            Err(error)
                if error.sqlstate() == sqlstate::CONNECTION_FAILURE && Instant::now() < until =>
            {
                tokio::time::sleep(LOOK).await;
            }
            result => return result.map_err(node_failure),
        }
    }
}

/// One that runs and answers; a paused one would do what it was asked much later.
pub fn any_running(spec: &ClusterSpec) -> Result<u16> {
    first_running(spec, &spec.ids())
}

/// Asking another one lets the node be away.
fn running_beside(spec: &ClusterSpec, node: u16) -> Result<u16> {
    let others: Vec<u16> = spec.ids().into_iter().filter(|n| *n != node).collect();
    first_running(spec, &others)
}

fn first_running(spec: &ClusterSpec, nodes: &[u16]) -> Result<u16> {
    let answers =
        |node: &&u16| process::running(spec, **node).is_some() && !process::paused(spec, **node);
    nodes.iter().find(answers).copied().ok_or_else(|| {
        Failure::new("no running node can handle this request").hint(format!(
            "`dbos cluster up --name {0}` starts the cluster, `dbos cluster resume N --name {0}` resumes a paused node",
            spec.name
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test]
    async fn an_unknown_outcome_is_asked_for_again() {
        for (answers, ends_well) in [
            (vec!["08007", ""], true),
            (vec!["08007", "42704"], true),
            (vec!["42704"], false),
            (vec!["08007", "55000"], false),
            (vec!["08007", "DB002"], false),
        ] {
            let left = RefCell::new(answers.clone());
            let ask = async || match left.borrow_mut().remove(0) {
                "" => Ok(()),
                code => Err(Error::new(code, "no")),
            };
            let result = settle("42704", ask).await;
            assert_eq!(result.is_ok(), ends_well, "{answers:?}");
            if let (Err(error), "08007") = (result, answers[0]) {
                assert_eq!(error.sqlstate(), "08007", "{answers:?}");
            }
            assert!(left.borrow().is_empty(), "{answers:?}");
        }
    }
}
