//! Every `dbos` command in a hint or in the manual names commands and flags that exist.
//!
//! Prose often leaves arguments out, so their number and their values are not checked.

use std::path::{Path, PathBuf};

use clap::{Arg, Command, CommandFactory};
use dbos_cli::Cli;

/// The first line of a file, which only looks like a command.
const SEGMENT_HEADER: &str = "changes 1";
const EXTENSIONS: [&str; 5] = ["rs", "sql", "md", "js", "py"];

fn collect_files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || ["target", "tests", "node_modules"].contains(&name.as_str()) {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            collect_files(&path, found);
        } else if name
            .rsplit_once('.')
            .is_some_and(|(_, end)| EXTENSIONS.contains(&end))
        {
            found.push(path);
        }
    }
}

/// The words after `dbos` in each code span, and in each line of a page's code blocks.
fn commands(text: &str, is_page: bool) -> Vec<String> {
    let text = text.replace("\\\n", " ");
    let spans = text.split("`dbos ").skip(1);
    let mut found: Vec<&str> = spans
        .filter_map(|rest| Some(rest.split_once('`')?.0))
        .collect();
    let blocks = text.split("```").skip(1).step_by(2);
    for block in blocks.filter(|block| is_page && block.starts_with("sh")) {
        found.extend(
            block
                .lines()
                .filter_map(|line| line.trim().strip_prefix("dbos ")),
        );
    }
    found.retain(|line| *line != SEGMENT_HEADER);
    found.into_iter().map(String::from).collect()
}

fn find_flag<'a>(command: &'a Command, word: &str) -> Option<&'a Arg> {
    let has_name = |arg: &&Arg| match word.strip_prefix("--") {
        Some(long) => {
            arg.get_long() == Some(long)
                || arg.get_all_aliases().is_some_and(|all| all.contains(&long))
        }
        None => arg.get_short() == word.chars().nth(1),
    };
    command.get_arguments().find(has_name)
}

/// The first word that `dbos` would refuse.
fn unknown_word(mut command: &Command, line: &str) -> Option<String> {
    // Quoted text is a value, and a placeholder may stand for anything.
    let line = line
        .split(['\'', '"', '$', '|', ';', '&', '#', '<', '>', ')', '['])
        .next()?;
    let mut words = line
        .split_whitespace()
        .filter(|word| !word.starts_with("//"));
    while let Some(whole) = words.next() {
        let word = whole.split(['{', '%', '=']).next()?;
        let takes_rest =
            |arg: &Arg| arg.is_trailing_var_arg_set() || arg.is_allow_hyphen_values_set();
        if word == "--" || command.get_positionals().any(takes_rest) && !word.starts_with('-') {
            return None;
        }
        if word.starts_with('-') && word.len() > 1 {
            match find_flag(command, word) {
                Some(flag) if flag.get_action().takes_values() && word == whole => {
                    words.next();
                }
                Some(_) => {}
                None if command.get_positionals().any(takes_rest) => return None,
                None => return Some(word.to_owned()),
            }
        } else if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
        } else if command.has_subcommands() && command.get_positionals().next().is_none() {
            return word
                .starts_with(char::is_lowercase)
                .then(|| word.to_owned());
        }
    }
    None
}

#[test]
fn every_command_in_a_hint_or_in_the_manual_parses() {
    let mut cli = Cli::command();
    cli.build();
    assert_eq!(unknown_word(&cli, "restore b").as_deref(), Some("restore"));
    assert_eq!(
        unknown_word(&cli, "cluster up --name a --nods 1").as_deref(),
        Some("--nods")
    );
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()
        .unwrap();
    let mut files = Vec::new();
    collect_files(&root, &mut files);
    let mut wrong = Vec::new();
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        for line in commands(&text, file.extension().is_some_and(|end| end == "md")) {
            if let Some(word) = unknown_word(&cli, &line) {
                wrong.push(format!("{}: {word} in `dbos {line}`", file.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
