//! Causes each kind of `dbos.problems`, follows the fix that it prints, and sees the problem end.

mod backups;
mod crowding;
mod links;
mod nodes;
mod services;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::small_disk::SmallDisk;
use testkit::{Home, wait_within};

use crate::backup::faults::Running;
use crate::site::{Site, tree};
use Step::{ByHand, Run, RunWith};

const PATIENCE: Duration = Duration::from_secs(120);

enum Step {
    /// The command of the fix that starts so.
    Run(&'static str),
    /// The same, with the arguments that the fix leaves to the user.
    RunWith(&'static str, &'static str),
    /// What the fix describes in words, such as a repair of the network.
    ByHand(fn(&mut Scene)),
}

const MOVE_TO_NEW_CLUSTER: [Step; 2] = [
    RunWith("dbos cluster up --name NEW", "--nodes 1"),
    Run("dbos backup restore STORE"),
];

/// Makes a test of each row, and the list of their kinds.
macro_rules! cases {
    ($($kind:ident: $cause:path => $steps:expr;)*) => {
        const KINDS: &[&str] = &[$(stringify!($kind)),*];
        $(#[test]
        fn $kind() {
            follow_advice(stringify!($kind), $cause, &$steps);
        })*
    };
}

cases! {
    alert_failed: services::break_an_alert => [Run("dbos provenance alert list"), Run("dbos provenance alert add")];
    backup_damaged: backups::flip_a_stored_byte => [Run("dbos sql -c 'TABLE"), Run("dbos sql -c 'SELECT")];
    backup_failed: backups::fail_once => [Run("dbos backup create")];
    backup_gap: backups::lose_changes => [Run("dbos sql -c 'TABLE"), Run("dbos sql -c 'SELECT")];
    backup_old: backups::let_it_age => [RunWith("dbos backup create", "--max-age 1h")];
    branch_forgotten: services::forget_a_branch => [Run("dbos branch diff"), Run("dbos branch merge")];
    certificate_expiring: nodes::shorten_certificate => [Run("dbos cluster cert rotate")];
    check_failed: services::drop_the_queues => [Run("dbos install")];
    clock_jump: nodes::step_the_clock => [Run("dbos down"), Run("rm "), Run("dbos up")];
    consumer_behind: services::forget_a_consumer => [Run("dbos provenance rm-consumer")];
    dead_letters: services::reject_a_message => [Run("dbos queue peek"), Run("dbos queue redrive")];
    disk_stalled: nodes::stall_the_disk => [Run("findmnt"), ByHand(nodes::repair_the_disk)];
    group_behind: services::forget_a_group => [RunWith("dbos topic unsubscribe", "--yes")];
    hook_failed: services::break_a_hook => [Run("dbos sql")];
    job_stuck: services::kill_a_busy_worker => [Run("dbos up")];
    jobs_deadlocked: services::cross_two_locks => [Run("dbos job cancel")];
    link_cut: links::cut => [ByHand(links::repair)];
    link_drops_packets: links::drop_large_packets => [ByHand(links::repair)];
    low_disk_space: nodes::fill_the_disk => [ByHand(nodes::free_the_disk)];
    no_leader: nodes::lose_the_majority => [Run("dbos down"), RunWith("dbos cluster recover", "--yes")];
    no_worker: services::submit_without_a_worker => [Run("dbos up")];
    node_silent: nodes::lose_one_node => [Run("dbos cluster replace")];
    notify_refused: services::notify_a_full_topic => [Run("dbos job show"), ByHand(services::read_the_topic)];
    partition_outgrown: crowding::outgrow_the_memory => [Run("dbos sql")];
    partition_saturated: crowding::saturate_a_database => [Run("dbos sql")];
    replica_damaged: nodes::damage_the_only_copy => MOVE_TO_NEW_CLUSTER;
    replicas_differ: nodes::falsify_two_copies => MOVE_TO_NEW_CLUSTER;
    replicas_missing: nodes::outwait_a_node => [Run("dbos cluster add")];
    schedule_failing: services::schedule_a_failure => [Run("dbos job logs"), Run("dbos cron pause")];
    service_crashing: services::start_a_crashing_service => [Run("dbos service logs"), RunWith("dbos service update", "web -- sleep 600")];
    stamps_ahead: nodes::boot_with_a_wrong_clock => [Run("dbos backup create STORE"), RunWith("dbos cluster up --name NEW", "--nodes 1"), Run("dbos backup restore STORE")];
    sync_refused: services::refuse_a_report => [Run("dbos job cancel")];
    too_few_copies: nodes::recover_one_node => [Run("dbos cluster add"), Run("dbos cluster add")];
    work_held: backups::restore_a_copy => [Run("dbos backup release")];
}

/// A cluster with a problem, and what keeps that problem alive.
struct Scene {
    backup: Option<Running>,
    site: Site,
    /// The cluster in which the problem must end.
    cluster: &'static str,
    /// For every command, such as the settings of a false clock.
    variables: Vec<(&'static str, String)>,
    /// The words in front of every command, which lead into the namespace of `disk`.
    runner: Vec<String>,
    disk: Option<SmallDisk>,
    link: links::Link,
    /// The machine cannot cause the problem.
    is_skipped: bool,
}

impl Scene {
    /// Runs a line as a user's shell would.
    #[track_caller]
    fn shell(&self, line: &str) {
        let programs = Path::new(env!("CARGO_BIN_EXE_dbos")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let output = Command::new("env")
            .args(&self.runner)
            .args(["sh", "-c", line])
            .envs(self.site.0.environment())
            .envs(self.variables.clone())
            .env("PATH", path)
            .current_dir(self.site.0.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }

    fn sql(&self, sql: &str) {
        self.site.sql("default", sql);
    }

    /// The fixes of the problems of this kind. `None` while the cluster does not respond.
    fn fixes(&self, kind: &str) -> Option<Vec<String>> {
        let status = self
            .site
            .output(&format!("status --json --name {}", self.cluster));
        let status: Value = status.stdout.parse().ok()?;
        let problems = status["problems"].as_array()?.iter();
        let problems = problems.filter(|problem| problem["kind"] == kind);
        problems
            .map(|problem| Some(problem["fix"].as_str()?.to_owned()))
            .collect()
    }
}

/// `dbos status` runs every check of the cluster, so a long wait calls it less and less often.
#[track_caller]
fn await_status(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    wait_within(PATIENCE, what, || {
        std::thread::sleep((start.elapsed() / 4).min(Duration::from_secs(1)));
        condition()
    });
}

fn follow_advice(kind: &str, cause: fn(&mut Scene), steps: &[Step]) {
    let mut scene = Scene {
        backup: None,
        site: Site(Home::new()),
        cluster: "default",
        variables: Vec::new(),
        runner: Vec::new(),
        disk: None,
        link: links::Link::default(),
        is_skipped: false,
    };
    cause(&mut scene);
    if scene.is_skipped {
        return;
    }
    let mut fix = None;
    await_status("the problem", || {
        fix = scene.fixes(kind).and_then(|mut fixes| fixes.pop());
        fix.is_some()
    });
    let fix = fix.unwrap();
    for step in steps {
        let (start, arguments) = match step {
            Run(start) => (start, &""),
            RunWith(start, arguments) => (start, arguments),
            ByHand(repair) => {
                repair(&mut scene);
                continue;
            }
        };
        let mut commands = fix.split('`').skip(1).step_by(2);
        let command = commands.find(|command| command.starts_with(start));
        let command = command.unwrap_or_else(|| panic!("no `{start}` in: {fix}"));
        if command.contains("NEW") {
            scene.cluster = "new";
        }
        scene.shell(&format!("{} {arguments}", command.replace("NEW", "new")));
    }
    await_status("the end of the problem", || {
        scene.fixes(kind).is_some_and(|fixes| fixes.is_empty())
    });
}

#[test]
fn every_kind_of_problem_has_a_case() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let read = |path: &Path| std::fs::read_to_string(path).unwrap();
    let mut kinds = BTreeSet::new();
    let of_nodes = read(&root.join("kernel-db/api/src/problems.rs"));
    kinds.extend(of_nodes.split('"').skip(1).step_by(2).map(String::from));
    // A check names its kind as `'kind'::text AS kind`. These are older than that rule.
    kinds.extend(["service_crashing", "dead_letters", "consumer_behind"].map(String::from));
    for folder in ["services", "scheduler"] {
        let files = tree(&root.join(folder));
        let scripts = files
            .iter()
            .filter(|file| file.extension().is_some_and(|it| it == "sql"));
        for script in scripts
            .map(|file| read(file))
            .filter(|sql| sql.contains("dbos_problem."))
        {
            let pieces = script.split_inclusive("'::text AS kind");
            let named = pieces.filter_map(|piece| piece.strip_suffix("'::text AS kind"));
            kinds.extend(named.filter_map(|piece| Some(piece.rsplit_once('\'')?.1.to_owned())));
        }
    }
    // The kinds of the periods in a store.
    kinds.remove("covered");
    assert_eq!(Vec::from_iter(&kinds), KINDS.to_vec());
    let manual = read(&root.join("docs/operating/monitoring.md"));
    for kind in KINDS {
        assert!(
            manual.contains(&format!("`{kind}`")),
            "the manual lacks {kind}"
        );
    }
}
