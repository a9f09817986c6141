//! The repository's rules about files, functions, layers and invariants.

use std::collections::{BTreeMap, BTreeSet};

use tidy::{HISTORY, functions, metadata, metadata_of, root, rust_sources};

const FILE_LINES_MAX: usize = 1000;
const CRATE_LINES_MAX: usize = 60_000;
const FUNCTION_LINES_MAX: usize = 120;

/// Lines of `allow.txt`: `path[:function]  reason`.
fn allowed() -> BTreeMap<String, String> {
    let text =
        std::fs::read_to_string(root().join("services/testing/tidy/allow.txt")).expect("allow.txt");
    let mut entries = BTreeMap::new();
    for line in text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let (place, reason) = line
            .split_once("  ")
            .unwrap_or_else(|| panic!("allow.txt: no reason in {line:?}"));
        assert!(
            reason.trim().len() > 10,
            "allow.txt: a reason says why: {line:?}"
        );
        entries.insert(place.to_string(), reason.trim().to_string());
    }
    entries
}

#[test]
fn files_and_functions_fit_in_the_head() {
    let allowed = allowed();
    let mut used = BTreeSet::new();
    let mut found = Vec::new();
    let mut check = |place: String, lines: usize, max: usize| {
        if lines > max {
            match allowed.contains_key(&place) {
                true => drop(used.insert(place)),
                false => found.push(format!("{place}: {lines} lines, more than {max}")),
            }
        }
    };
    for source in rust_sources() {
        check(
            source.path.clone(),
            source.text.lines().count(),
            FILE_LINES_MAX,
        );
        for function in functions(&source.text) {
            check(
                format!("{}:{}", source.path, function.name),
                function.lines,
                FUNCTION_LINES_MAX,
            );
        }
    }
    for place in allowed.keys().filter(|place| !used.contains(*place)) {
        found.push(format!(
            "{place}: in allow.txt, but within bounds: remove the line"
        ));
    }
    assert!(
        found.is_empty(),
        "split these, or give a reason in services/testing/tidy/allow.txt:\n{}",
        found.join("\n")
    );
}

#[test]
fn no_crate_is_too_large_to_rebuild_quickly() {
    let mut crates: BTreeMap<String, usize> = BTreeMap::new();
    for source in rust_sources() {
        if let Some((folder, _)) = source.path.split_once("/src/") {
            *crates.entry(folder.to_string()).or_default() += source.text.lines().count();
        }
    }
    assert!(crates.contains_key("kernel-db/sql/engine"));
    crates.retain(|_, lines| *lines > CRATE_LINES_MAX);
    assert!(
        crates.is_empty(),
        "split these crates, which have more than {CRATE_LINES_MAX} lines: {crates:?}"
    );
}

#[test]
fn every_long_test_belongs_to_a_part_of_the_long_tier() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).expect("the Makefile");
    let is_long = |line: &&str| line.starts_with("\t$(LONG) ");
    let commands: Vec<&str> = makefile.lines().filter(is_long).collect();
    let commands = commands
        .join("\n")
        .replace("$(SIMULATOR)", "--test simulator");
    for source in rust_sources() {
        let has_long_test = source.text.contains(concat!("fn ", "long_"));
        if !has_long_test || !source.text.contains("#[ignore") || source.path.starts_with(HISTORY) {
            continue;
        }
        let (_, rest) = source.path.split_once("/tests/").unwrap_or_default();
        let target = rest.split(['/', '.']).next().unwrap_or_default();
        let is_run = commands.contains(&format!("--test {target} "));
        assert!(is_run, "no part runs the long tests of {}", source.path);
    }
}

#[test]
fn nothing_is_left_over() {
    let words = [
        concat!("to", "do!("),
        concat!("unimple", "mented!("),
        concat!("db", "g!("),
        concat!("FIX", "ME"),
    ];
    let mut found = Vec::new();
    for source in rust_sources() {
        for (number, line) in source.text.lines().enumerate() {
            if let Some(word) = words.iter().find(|word| line.contains(**word)) {
                found.push(format!("{}:{}: {word}", source.path, number + 1));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// `Debug` text is slow to compare, and hides which equality the planner means.
#[test]
fn the_planner_compares_no_debug_text() {
    let is_planner = |path: &str| {
        let crates = ["kernel-db/sql/engine/src/", "kernel-db/sql/batch/src/"];
        crates.iter().any(|prefix| path.starts_with(prefix))
    };
    let mut found = Vec::new();
    for source in rust_sources().iter().filter(|s| is_planner(&s.path)) {
        for (number, line) in source.text.lines().enumerate() {
            let is_message = line.contains("Error::");
            let mut formats = line.split("format!(\"{").skip(1);
            if !is_message
                && formats.any(|rest| rest.split('"').next().is_some_and(|f| f.ends_with(":?}")))
            {
                found.push(format!("{}:{}", source.path, number + 1));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn sqlstates_are_named_constants() {
    let is_code = |text: &str| {
        let bytes = text.as_bytes();
        let is_symbol = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
        let has_shape = bytes.len() == 5 && bytes.iter().all(is_symbol);
        // No class starts with 6, but the values of some settings do.
        has_shape && bytes[3].is_ascii_digit() && bytes[0] != b'6'
    };
    let mut found = Vec::new();
    for source in rust_sources() {
        let path = &source.path;
        let is_test = path.contains("/tests/") || path.ends_with("tests.rs");
        // PL/pgSQL's table of condition names lists codes that no Rust code uses.
        let is_table = path.ends_with("plpgsql/conditions.rs");
        if !path.contains("/src/") || is_test || is_table || path.ends_with("fuzz.rs") {
            continue;
        }
        let lines = source.text.lines();
        for (number, line) in lines.take_while(|l| *l != "#[cfg(test)]").enumerate() {
            let mut literals = line.split('"').skip(1).step_by(2);
            let is_exempt = ["const ", "//", "b\""].iter().any(|s| line.contains(s));
            if !is_exempt && literals.any(is_code) {
                found.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "use `sqlstate`:\n{}", found.join("\n"));
}

#[test]
fn every_source_file_is_compiled() {
    let sources = rust_sources();
    let mut found = Vec::new();
    for source in &sources {
        let path = std::path::Path::new(&source.path);
        let (Some(stem), Some(folder)) = (path.file_stem(), path.parent()) else {
            continue;
        };
        let (stem, folder) = (
            stem.to_string_lossy().into_owned(),
            folder.to_string_lossy().into_owned(),
        );
        let target = ["tests", "benches", "examples"]
            .iter()
            .any(|kind| folder.ends_with(kind));
        if target || ["lib", "main", "mod", "build"].contains(&stem.as_str()) {
            continue;
        }
        let parents = [
            format!("{folder}/mod.rs"),
            format!("{folder}/lib.rs"),
            format!("{folder}/main.rs"),
            format!("{folder}.rs"),
        ];
        let declared = sources
            .iter()
            .filter(|s| parents.contains(&s.path))
            .any(|s| s.text.contains(&format!("mod {stem};")));
        if !declared && !folder.contains("/tests/") {
            found.push(source.path.clone());
        }
    }
    assert!(
        found.is_empty(),
        "files that no module declares:\n{}",
        found.join("\n")
    );
}

/// The compiler then names each method that a wrapper has forgotten.
#[test]
fn a_store_that_wraps_another_implements_every_method() {
    let mut wrappers = 0;
    for source in rust_sources().iter().filter(|s| is_kernel(&s.path)) {
        // A store that forwards `kind` presents itself as the store that it wraps.
        let forwards = [
            "self.trunk.kind()",
            "self.inner.kind()",
            "self.store.kind()\n    }",
        ];
        if source.text.contains("Store for ")
            && forwards.iter().any(|call| source.text.contains(call))
        {
            let guard = "#[deny(clippy::missing_trait_methods)]\nimpl Store for";
            assert!(source.text.contains(guard), "{}", source.path);
            wrappers += 1;
        }
    }
    assert!(wrappers >= 2);
}

#[test]
fn only_the_row_writer_reports_written_rows() {
    let executor = "kernel-db/sql/engine/src/";
    let calls = [
        "foreign_keys::note(",
        "capture::write(",
        "triggers::after_row(",
    ];
    let mut callers = BTreeSet::new();
    for source in rust_sources() {
        if let Some(path) = source.path.strip_prefix(executor)
            && calls.iter().any(|call| source.text.contains(call))
        {
            callers.insert(path.to_owned());
        }
    }
    assert_eq!(Vec::from_iter(callers), ["exec/writer/mod.rs"]);
}

#[test]
fn one_file_calls_the_raw_node() {
    let callers: Vec<String> = rust_sources()
        .into_iter()
        .filter(|source| is_kernel(&source.path) && source.text.contains("RawNode::new"))
        .map(|source| source.path)
        .collect();
    assert_eq!(
        callers.len(),
        1,
        "exactly one file drives raft-rs's RawNode: {callers:?}"
    );
}

#[test]
fn state_machines_name_no_outside_world() {
    let outside = [
        "std::time",
        "std::thread",
        "std::net",
        "std::fs",
        "std::io",
        "tokio",
        "rand::",
        "Instant",
        "SystemTime",
        "crossbeam",
    ];
    let mut found = Vec::new();
    for source in rust_sources() {
        let inside = ["raft", "partition", "txn"].iter().any(|part| {
            source
                .path
                .starts_with(&format!("kernel-db/replication/src/{part}/"))
        });
        if !inside {
            continue;
        }
        // Up to the tests: single functions for them stand between the others.
        let code = source.text.split("#[cfg(test)]\nmod tests").next();
        let code = code.unwrap_or("");
        for (number, line) in code
            .lines()
            .enumerate()
            .filter(|(_, line)| !line.trim_start().starts_with("//"))
        {
            if let Some(word) = outside.iter().find(|word| line.contains(**word)) {
                found.push(format!("{}:{}: {word}", source.path, number + 1));
            }
        }
    }
    assert!(
        found.is_empty(),
        "raft/, partition/ and txn/ get time, chance and bytes from outside:\n{}",
        found.join("\n")
    );
}

#[test]
fn every_invariant_is_named_where_it_is_kept() {
    let sources = rust_sources();
    let missing: Vec<String> = (1..=14)
        .map(|number| format!("I{number}"))
        .filter(|name| {
            let named = |text: &str| {
                text.lines()
                    .any(|line| line.contains("//") && word(line, name))
            };
            !sources.iter().any(|s| is_kernel(&s.path) && named(&s.text))
        })
        .collect();
    assert!(
        missing.is_empty(),
        "no comment in the kernel names {missing:?}"
    );
}

fn is_kernel(path: &str) -> bool {
    path.starts_with("kernel-db/") && path.contains("/src/")
}

fn word(line: &str, name: &str) -> bool {
    line.match_indices(name)
        .any(|(at, _)| !line[at + name.len()..].starts_with(|c: char| c.is_ascii_digit()))
}

#[test]
fn services_depend_on_the_client_and_never_on_the_kernel() {
    let metadata = metadata();
    let graph = dependency_graph(&metadata);
    for service in [
        "scheduler",
        "dbfs",
        "ipc",
        "workflows",
        "provenance",
        "branches",
    ] {
        let reach = reachable(&graph, service);
        assert!(
            reach.contains("dbos-client"),
            "{service} does not use dbos-client"
        );
        assert!(
            !reach.iter().any(|name| name.starts_with("kernel-")),
            "{service} depends on the kernel"
        );
    }
    let kernel = reachable(&graph, "kernel-db");
    for service in ["scheduler", "dbfs", "ipc", "dbos-client", "dbos", "bench"] {
        assert!(!kernel.contains(service), "kernel-db depends on {service}");
    }
}

/// An edit of the SQL engine, of replication or of storage rebuilds none of these crates.
#[test]
fn the_command_line_and_its_libraries_need_no_node() {
    let graph = dependency_graph(&metadata());
    let reach = reachable(&graph, "dbos-cli");
    assert!(reach.contains("kernel-api"));
    for name in [
        "kernel-db",
        "kernel-node",
        "kernel-host",
        "kernel-sql-engine",
        "kernel-sql-functions",
        "kernel-replication",
        "rocksdb",
    ] {
        assert!(!reach.contains(name), "dbos-cli depends on {name}");
    }
}

#[test]
fn libraries_neither_parse_arguments_nor_print() {
    let (graph, sources) = (dependency_graph(&metadata()), rust_sources());
    for (library, folder) in [
        ("dbos-operation", "services/operation/src/"),
        ("dbos-cluster", "services/ops/cluster/src/"),
        ("dbos-backup", "services/ops/backup/src/"),
        ("dbos-worker", "services/ops/worker/src/"),
        ("dbos-boot", "services/ops/boot/src/"),
        ("branches", "services/branches/src/"),
    ] {
        let reach = reachable(&graph, library);
        assert!(reach.contains("dbos-client"), "{library} is no library");
        assert!(!reach.contains("clap"), "{library} depends on clap");
        for source in sources.iter().filter(|own| own.path.starts_with(folder)) {
            let prints = ["print!(", "println!("]
                .iter()
                .any(|call| source.text.contains(call));
            assert!(!prints, "{} prints", source.path);
        }
    }
}

#[test]
fn datafusion_and_the_kernel_are_built_apart() {
    assert!(!dependency_graph(&metadata()).contains_key("datafusion"));
    let history = dependency_graph(&metadata_of(HISTORY));
    assert!(history.contains_key("datafusion") && history.contains_key("pg-wire"));
    assert!(!history.keys().any(|name| name.starts_with("kernel-")));
}

#[test]
fn the_kernel_crates_keep_their_layers() {
    let graph = dependency_graph(&metadata());
    let below_wire = reachable(&graph, "pg-wire");
    assert!(!below_wire.iter().any(|name| name.starts_with("kernel-")));
    for (layer, forbidden) in [
        ("kernel-sql-types", ["kernel-sql", "rocksdb", "tokio"]),
        ("kernel-sql", ["rocksdb", "raft", "tokio"]),
        ("kernel-pg-server", ["rocksdb", "raft", "kernel-storage"]),
        (
            "kernel-storage",
            ["kernel-replication", "kernel-sql-types", "tokio"],
        ),
        (
            "kernel-replication",
            ["kernel-sql-types", "kernel-node", "tokio"],
        ),
        ("kernel-sim", ["kernel-sql-types", "kernel-node", "tokio"]),
    ] {
        let reach = reachable(&graph, layer);
        assert!(
            reach.contains("kernel-base"),
            "{layer} is not a kernel crate"
        );
        for name in forbidden {
            assert!(!reach.contains(name), "{layer} depends on {name}");
        }
    }
}

/// An edit of the kernel must not rebuild the programs that only configure or administer a node.
#[test]
fn the_api_crate_does_not_depend_on_the_node() {
    let reach = reachable(&dependency_graph(&metadata()), "kernel-api");
    assert!(reach.contains("kernel-base"));
    for name in [
        "rocksdb",
        "raft",
        "kernel-sql-engine",
        "kernel-replication",
        "kernel-node",
    ] {
        assert!(!reach.contains(name), "kernel-api depends on {name}");
    }
}

#[test]
fn the_sql_crates_keep_their_layers() {
    let graph = dependency_graph(&metadata());
    let below_engine = ["functions", "syntax", "types"];
    let with_engine = ["engine", "functions", "syntax", "types"];
    let with_plpgsql = ["engine", "functions", "plpgsql", "syntax", "types"];
    let with_columns = ["columns", "engine", "functions", "syntax", "types"];
    for (layer, allowed) in [
        ("kernel-sql-types", &[][..]),
        ("kernel-sql-syntax", &["types"]),
        ("kernel-sql-functions", &["types"]),
        ("kernel-sql-columns", &["types"]),
        ("kernel-sql-engine", &below_engine),
        ("kernel-sql-batch", &with_columns),
        ("kernel-sql-plpgsql", &with_engine),
        ("kernel-sql-ddl", &with_plpgsql),
        ("kernel-sql-system", &with_engine),
        ("kernel-pg-server", &["syntax", "types"]),
    ] {
        let reach = reachable(&graph, layer);
        let parts = reach
            .iter()
            .filter_map(|name| name.strip_prefix("kernel-sql-"));
        assert_eq!(
            parts.collect::<Vec<_>>(),
            allowed,
            "the SQL crates below {layer}"
        );
    }
}

/// Cargo unifies features across a workspace, so one dependency on the feature would ship it.
#[test]
fn no_default_build_has_injected_bugs() {
    let metadata = metadata();
    let packages = metadata["resolve"]["nodes"].as_array().expect("nodes");
    let is_replication = |package: &&serde_json::Value| {
        package["id"]
            .as_str()
            .is_some_and(|id| id.contains("#kernel-replication@"))
    };
    let replication = packages
        .iter()
        .find(is_replication)
        .expect("kernel-replication");
    assert_eq!(replication["features"], serde_json::json!([]));
}

/// Normal (not dev, not build) dependencies between packages, by name.
fn dependency_graph(metadata: &serde_json::Value) -> BTreeMap<String, Vec<String>> {
    let mut graph = BTreeMap::new();
    for package in metadata["packages"].as_array().expect("packages") {
        let name = package["name"].as_str().expect("a name").to_string();
        let dependencies = package["dependencies"].as_array().expect("dependencies");
        let normal = dependencies.iter().filter(|d| d["kind"].is_null());
        graph.insert(
            name,
            normal
                .map(|d| d["name"].as_str().expect("a name").to_string())
                .collect(),
        );
    }
    graph
}

fn reachable(graph: &BTreeMap<String, Vec<String>>, from: &str) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let mut next = vec![from.to_string()];
    while let Some(name) = next.pop() {
        for dependency in graph.get(&name).into_iter().flatten() {
            if seen.insert(dependency.clone()) {
                next.push(dependency.clone());
            }
        }
    }
    seen
}
