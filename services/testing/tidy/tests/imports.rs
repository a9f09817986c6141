//! The top-level modules of the large crates import each other in one direction.

use std::collections::BTreeSet;

use tidy::{root, rust_sources};

/// The engine's modules, lowest first.
const ENGINE: &str = "catalog schema provenance param_scope fingerprint audit cluster extensions \
    functions plan explain bind variants prepare run_cost exec transaction run subject";

/// The engine's imports against that order. Remove entries from this list, and add none.
const ENGINE_EXCEPTIONS: [(&str, &str); 10] = [
    // The catalogue caches compiled function bodies, triggers and the rules of branches.
    ("catalog", "bind exec extensions functions plan provenance"),
    // These three declare calls that receive the executor's context.
    ("cluster", "exec"),
    ("extensions", "exec functions prepare"),
    ("functions", "exec plan"),
    // The planner folds constants by evaluating them.
    ("plan", "bind exec explain prepare variants"),
    ("bind", "exec prepare variants"),
    // A prepared statement is both the binder's result and the executor's entry.
    ("variants", "prepare"),
    ("prepare", "exec run_cost"),
    // A statement calls functions, whose bodies are statements.
    ("exec", "run transaction"),
    ("transaction", "run"),
];

/// An import of one top-level module by another.
type Edge = (String, String);

/// The first name of each path in `text`, which follows a `crate::`.
fn first_names(text: &str) -> Vec<&str> {
    let Some(group) = text.strip_prefix('{') else {
        return vec![name_at(text)];
    };
    let mut names = vec![name_at(group)];
    let mut depth = 0;
    for (at, character) in group.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            ',' if depth == 0 => names.push(name_at(&group[at + 1..])),
            _ => {}
        }
    }
    names
}

fn name_at(text: &str) -> &str {
    let mut words = text
        .trim_start()
        .split(|c: char| !c.is_alphanumeric() && c != '_');
    words.next().unwrap_or_default()
}

/// The names at the crate's root that a module uses. `depth` counts the names in the module's path.
fn root_names(text: &str, depth: usize) -> BTreeSet<String> {
    let code = text
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    let lines = code
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<_>>().join("\n");
    let mut names = BTreeSet::new();
    for prefix in ["crate::".to_owned(), "super::".repeat(depth)] {
        for (at, _) in code.match_indices(&prefix) {
            let found = first_names(&code[at + prefix.len()..]);
            names.extend(found.into_iter().map(str::to_owned));
        }
    }
    names
}

/// The imports in the crate at `folder` of a module that comes later in `order`.
fn upward_imports(folder: &str, order: &[&str]) -> BTreeSet<Edge> {
    let mut edges = BTreeSet::new();
    for source in rust_sources() {
        let Some(path) = source.path.strip_prefix(&format!("{folder}/src/")) else {
            continue;
        };
        if path == "lib.rs" || path.ends_with("tests.rs") {
            continue;
        }
        let module = path.trim_end_matches(".rs").trim_end_matches("/mod");
        let top = name_at(module);
        let rank = order.iter().position(|name| *name == top);
        let rank = rank.unwrap_or_else(|| panic!("{folder}: `{top}` has no place in the order"));
        for name in root_names(&source.text, module.split('/').count()) {
            if order[rank + 1..].contains(&name.as_str()) {
                edges.insert((top.to_owned(), name));
            }
        }
    }
    edges
}

#[test]
fn the_modules_of_a_node_import_only_those_above_them_in_their_table() {
    for folder in ["kernel-db/host", "kernel-db/node"] {
        let doc = std::fs::read_to_string(root().join(folder).join("src/lib.rs")).unwrap();
        let (_, table) = doc.split_once("| Module | Holds |").unwrap();
        let rows = table
            .lines()
            .filter_map(|line| line.strip_prefix("//! | `"));
        let order: Vec<&str> = rows.map(name_at).collect();
        assert_eq!(upward_imports(folder, &order), BTreeSet::new(), "{folder}");
    }
}

#[test]
fn the_engine_imports_against_its_order_only_where_listed() {
    let order: Vec<&str> = ENGINE.split_whitespace().collect();
    let mut listed = BTreeSet::new();
    for (from, targets) in ENGINE_EXCEPTIONS {
        listed.extend(
            targets
                .split(' ')
                .map(|to| (from.to_owned(), to.to_owned())),
        );
    }
    assert_eq!(upward_imports("kernel-db/sql/engine", &order), listed);
}

#[test]
fn imports_are_found_in_groups_and_behind_super() {
    let text = "use crate::{a::{x, y}, b};\nuse super::super::c::z;\nuse super::d;\n// crate::e";
    assert_eq!(Vec::from_iter(root_names(text, 2)), ["a", "b", "c"]);
}
