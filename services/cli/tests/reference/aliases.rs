//! An action has one name in the help. Its other spellings still parse.

use clap::{Command, Parser};
use dbos_cli::Cli;

fn assert_parses(line: &str) {
    let parsed = Cli::try_parse_from(["dbos"].into_iter().chain(line.split(' ')));
    assert!(parsed.is_ok(), "{line}");
}

/// The commands that the help lists below `command`, each with its whole path.
fn listed(command: &Command, path: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for child in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        let line = format!("{path} {}", child.get_name());
        lines.extend(listed(child, &line));
        lines.push(line);
    }
    lines
}

#[test]
fn both_spellings_parse() {
    for (line, alias) in [
        ("down", "cluster down"),
        (
            "install --only scheduler --restore-procedures",
            "task install",
        ),
        (
            "install --only messages --restore-procedures",
            "msg install",
        ),
        (
            "install --only files --user ann --branch b",
            "fs install --user ann --branch b",
        ),
        ("install --only provenance", "provenance install"),
        ("cluster rm 2", "cluster remove 2"),
        ("branch rm b", "branch drop b"),
        ("provenance alert rm a", "provenance alert remove a"),
        ("provenance rm-consumer c", "provenance drop-consumer c"),
        ("job unshare 1 bob", "job share 1 bob --revoke"),
    ] {
        assert_parses(line);
        assert_parses(alias);
    }
}

#[test]
fn the_help_has_one_name_for_each_action() {
    let lines = listed(&crate::built(), "dbos");
    let named = |word: &str| {
        let ending = format!(" {word}");
        Vec::from_iter(lines.iter().filter(|line| line.ends_with(&ending)))
    };
    assert_eq!(named("down"), ["dbos down"]);
    assert_eq!(named("install"), ["dbos install"]);
    assert!(named("remove").is_empty() && named("drop").is_empty());
    assert_eq!(named("share").len(), named("unshare").len());
}
