//! Leaders and workers are killed in the middle of a graph, a gang and a rolling update.
//!
//! The tasks check the guarantees themselves, with file locks that last as long as their processes.

use serde_json::json;
use testkit::wait_until;

use super::{Process, Site};

const CPUS: usize = 3;
const GRAPH_TASKS: usize = 24;

/// Takes the lock named `$1`, and one of its worker's slots if it reserves a processor. A child
/// outside its session shares the locks. Then it waits for the file `$2`.
const TASK: &str = r#"#!/bin/bash
exec 8> "lock-$1-$DBOS_INSTANCE-$DBOS_TASK_INDEX"
flock -n 8 || echo "overlap of $1 $DBOS_INSTANCE $DBOS_TASK_INDEX" >> violations
read -r _ _ _ worker _ < /proc/$PPID/stat
for slot in 1 2 3 none; do
    [ $DBOS_CPUS = 0 ] && break
    exec 9> "slot-$worker-$slot"
    [ $slot = none ] && echo "worker $worker is oversubscribed" >> violations
    flock -n 9 && break
done
for before in "${@:3}"; do
    [ -e "done-graph-$before" ] || echo "$DBOS_TASK_INDEX ran before $before" >> violations
done
setsid sleep 600 &
echo "$DBOS_TASK_INDEX $DBOS_ATTEMPT" >> "started-$1"
exec 7<> <(:) # Nothing arrives here, so `read` pauses without starting a process.
until [ -e "$2" ]; do read -rt 0.1 -u 7; done
touch "done-$1-$DBOS_TASK_INDEX"
"#;

fn start_worker(site: &Site) -> Process {
    site.worker(&format!("--cpus {CPUS}"))
}

/// Kills the node that leads the pool's partition, and starts it again after the election.
fn kill_leader(site: &Site) {
    let sql = "sql -c 'SELECT leader FROM dbos.partitions WHERE partition_id = 0'";
    let mut leader = None;
    wait_until("the pool has a leader", || {
        leader = site.rows(sql)[0]["leader"].as_i64();
        leader.is_some()
    });
    site.ok(&format!("cluster kill {}", leader.unwrap()));
    wait_until("another node leads", || {
        site.run("job list").code == Some(0)
    });
    site.ok(&format!("cluster restart {}", leader.unwrap()));
}

/// Kills a worker that runs a task of the given kind of job, and starts another.
fn kill_worker(site: &Site, workers: &mut [Process], kind: &str) {
    let sql = format!(
        "sql -c \"SELECT worker_id FROM sched.running JOIN sched.job USING (pool, job_id) \
         WHERE kind = '{kind}' AND stop IS NULL\""
    );
    let mut victim = None;
    wait_until("a live worker runs such a task", || {
        let busy = site.rows(&sql);
        victim = workers.iter().position(|worker| {
            let id = site.worker_row(worker).unwrap()["worker_id"].clone();
            busy.iter().any(|row| row["worker_id"] == id)
        });
        victim.is_some()
    });
    // Replacing the process kills it.
    workers[victim.unwrap()] = start_worker(site);
}

/// Layers of four tasks, each after two of the layer before. The third layer waits for `gate`.
fn graph() -> String {
    let task = |n: usize| {
        let after = [4, 5].into_iter().filter_map(|back| n.checked_sub(back));
        let after: Vec<String> = after.map(|before| before.to_string()).collect();
        let gate = if n / 4 == 2 { "gate" } else { "." };
        let command = [
            vec!["./task".into(), "graph".into(), gate.into()],
            after.clone(),
        ]
        .concat();
        json!({"name": n.to_string(), "command": command, "after": after})
    };
    json!({"tasks": Vec::from_iter((0..GRAPH_TASKS).map(task))}).to_string()
}

#[test]
fn work_survives_killed_leaders_and_workers() {
    let site = Site::new(3);
    site.write_program("task", TASK);
    site.write("graph.json", &graph());
    // A machine that stalls may cost further attempts, which must not use up the limit.
    let mut workers = [(); 3].map(|()| start_worker(&site));
    site.ok("sql -c 'UPDATE sched.pool SET losses_max = 100'");
    site.ok("service create web --replicas 3 --wait -- ./task service never");
    let gang = site.submit("--gang 4 -- ./task gang gate");
    let graph = site.submit("--file graph.json");
    site.lines("started-gang", 4);
    site.lines("started-graph", 12);

    site.ok("service update web --env VERSION=2");
    kill_leader(&site);
    kill_worker(&site, &mut workers, "gang");
    site.ok("service update web --env VERSION=3");
    kill_worker(&site, &mut workers, "service");
    kill_worker(&site, &mut workers, "graph");
    kill_leader(&site);
    site.lines("started-gang", 8);
    site.write("gate", "");
    kill_leader(&site);

    site.ok(&format!("job wait {gang} {graph} --timeout 3m"));
    site.ok("service scale web 3 --wait --timeout 3m");
    let service = &site.rows("service list")[0];
    assert_eq!(
        (&service["version"], &service["updated"]),
        (&json!(3), &json!(3))
    );
    assert!((0..GRAPH_TASKS).all(|n| site.path(&format!("done-graph-{n}")).exists()));
    let members = site.show(gang)["tasks"].as_array().unwrap().clone();
    assert!(
        members
            .iter()
            .all(|member| member["attempts"] == members[0]["attempts"])
    );
    let mut starts = site.lines("started-graph", GRAPH_TASKS);
    let all = starts.len();
    starts.sort();
    starts.dedup();
    assert_eq!(starts.len(), all, "an attempt has started twice");

    site.ok("service rm web --wait");
    assert_eq!(site.read("violations"), "");
    assert_eq!(site.task_processes(), 0);
    let is_idle = |row: &serde_json::Value| row["tasks"] == 0 && row["free_cpus"] == CPUS;
    assert!(site.rows("job workers").iter().all(is_idle));
}
