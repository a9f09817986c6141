//! Every command chooses its cluster from the same flags and variables.

use clap::{Arg, Command, CommandFactory};
use dbos_cli::Cli;

use crate::site::Site;

/// These reach no cluster that a flag or a variable could select.
const WITHOUT_CLUSTER: [&str; 11] = [
    "backup key",
    "backup prune",
    "cluster list",
    "completions",
    "config",
    "demo",
    "fs unmount",
    "man",
    "node",
    "slurm pmix",
    "slurm serve",
];

/// The arguments of the commands that need more than a 1 for each required one.
const ARGUMENTS: [(&str, &str); 28] = [
    ("backup restore", "store"),
    ("backup take-over", "store"),
    ("backup verify", "store"),
    ("bench", "read"),
    ("cluster init", "--listen 127.0.0.1"),
    ("cluster join", "127.0.0.1"),
    ("cluster repartition", "8"),
    ("cluster restart", "1"),
    ("forget", "1 --yes"),
    ("history", "status"),
    ("job cancel", "1"),
    ("job hold", "1"),
    ("job logs", "1"),
    ("job release", "1"),
    ("job requeue", "1"),
    ("job signal", "TERM 1"),
    ("job update", "1 --priority 1"),
    ("msg send", "--to 1 hello"),
    ("provenance undo", "--user ann --since 1h --yes"),
    ("queue consume", "q -- true"),
    ("queue share", "q ann --send"),
    ("quota set", "ann --cpus 1"),
    ("replay", "1"),
    ("run", "-- true"),
    ("service scale", "s 1"),
    ("topic replay", "g --from-start"),
    ("topic share", "t ann --send"),
    ("workflow resume", "1"),
];

/// In the order of their precedence.
const VARIABLES: [&str; 3] = ["DBOS_TASK_URL", "DBOS_CLUSTER_URL", "DBOS_TASK_CLUSTER"];
/// Both are invalid, so a command that has chosen one fails at once, and quotes it.
const NAME: &str = "the.chosen";
const URL: &str = "postgres://127.0.0.1:x/the.chosen";

/// Each command that does something itself, with its path.
fn commands<'a>(parent: &'a Command, prefix: &str) -> Vec<(String, &'a Command)> {
    let mut found = Vec::new();
    for command in parent.get_subcommands() {
        let path = format!("{prefix}{}", command.get_name());
        if ["help", "runner"].contains(&command.get_name()) {
            continue;
        }
        found.extend(commands(command, &format!("{path} ")));
        if !command.is_subcommand_required_set() {
            found.push((path, command));
        }
    }
    found
}

fn arguments(path: &str, command: &Command) -> Vec<String> {
    if let Some((_, line)) = ARGUMENTS.iter().find(|(known, _)| *known == path) {
        return line.split(' ').map(str::to_owned).collect();
    }
    let word = |argument: &Arg| match argument.get_long() {
        Some(flag) => format!("--{flag}=1"),
        None => "1".to_owned(),
    };
    let required = command.get_arguments().filter(|it| it.is_required_set());
    required.map(word).collect()
}

/// A way to select a cluster, and what a command that follows it prints.
struct Choice {
    flag: Option<String>,
    variables: Vec<(&'static str, &'static str)>,
    expected: &'static str,
}

/// Each flag and variable, while all that rank below it select another cluster.
fn choices(path: &str, command: &Command) -> Vec<Choice> {
    let others = |from: usize| VARIABLES[from..].iter().map(|name| (*name, "other"));
    let by_flag = |flag: String| Choice {
        flag: Some(flag),
        variables: others(0).collect(),
        expected: NAME,
    };
    let by_variable = |rank: usize, value| Choice {
        flag: None,
        variables: others(rank + 1).chain([(VARIABLES[rank], value)]).collect(),
        expected: NAME,
    };
    let mut choices = vec![
        by_flag(format!("--name={NAME}")),
        by_variable(0, URL),
        by_variable(1, URL),
        by_variable(1, NAME),
        by_variable(2, NAME),
    ];
    if command.get_arguments().any(|it| it.get_id() == "target") {
        choices.push(by_flag(format!("--target={URL}")));
    }
    // The history service refuses that itself, and has its own test.
    if path != "history" {
        choices.push(Choice {
            flag: None,
            variables: vec![("DBOS_SLURM_TARGET", "other")],
            expected: "DBOS_SLURM_TARGET",
        });
    }
    choices
}

#[test]
fn every_command_follows_each_flag_and_variable() {
    let site = Site::new("--name source --nodes 1 --partitions 1");
    site.run("backup create store --name source");
    site.run("down --name source");
    let mut cli = Cli::command();
    cli.build();
    let mut wrong = Vec::new();
    for (path, command) in commands(&cli, "") {
        if WITHOUT_CLUSTER.contains(&path.as_str()) {
            continue;
        }
        for choice in choices(&path, command) {
            let mut run = site.command(&path);
            run.args(choice.flag).args(arguments(&path, command));
            let ended = run.envs(choice.variables).output().unwrap();
            let printed = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
            if !printed.contains(choice.expected) || printed.contains("Usage:") {
                wrong.push(format!("{path} {:?}: {printed}", run.get_args()));
                break;
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn no_command_or_advice_reaches_a_cluster_that_was_not_chosen() {
    let site = Site::new("--nodes 1 --partitions 1");
    let under = |value: &str, line: &str| {
        let mut command = site.command(line);
        let ended = command.env("DBOS_CLUSTER_URL", value).output().unwrap();
        let printed = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        (ended.status.code(), printed)
    };
    let url = site.url("default", 1, "dbos:hunter2", "dbos");
    for line in ["cluster rollback --to 1ms --yes", "cluster kill 1", "down"] {
        assert_eq!(under("lab", line).0, Some(4), "{line}");
        let (code, printed) = under(&url, line);
        assert_eq!(code, Some(2), "{printed}");
        assert!(printed.contains("pass --name"), "{printed}");
        assert!(!printed.contains("hunter2"), "{printed}");
    }
    site.refused("sql --target= -c SELECT(1)", 2, "--target is empty");

    let (_, printed) = under("lab", "up --name default --no-dashboard");
    assert!(printed.contains("already running"), "{printed}");
    assert!(printed.contains("dbos down --name default"), "{printed}");

    site.run("down");
    let elsewhere = Site::new(&format!(
        "--nodes 1 --partitions 1 --port {}",
        site.0.port()
    ));
    site.refused("sql -c SELECT(1)", 1, "another program listens");
    elsewhere.run("sql -c SELECT(1)");
}
