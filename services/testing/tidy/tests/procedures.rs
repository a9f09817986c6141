//! Each procedure of a service is defined once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tidy::root;

/// The functions that the access rules replace with versions of their own.
const HOOKS: [&str; 11] = [
    "mq.is_fed",
    "sched.align_quotas",
    "sched.authorize",
    "sched.authorize_new",
    "sched.authorize_schedule",
    "sched.authorize_service",
    "sched.duty_owner",
    "sched.inherit_owner",
    "sched.proof",
    "sched.quota_key",
    "sched.require_readable",
];

/// The SQL files below `folder`, without numbered migrations, tests and benchmarks.
fn collect_scripts(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).expect("a readable folder") {
        let path = entry.expect("a folder entry").path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_dir() {
            if !["target", "tests", "bench"].contains(&&*name) {
                collect_scripts(&path, found);
            }
        } else if name.ends_with(".sql") && !name.starts_with(|c: char| c.is_ascii_digit()) {
            found.push(path);
        }
    }
}

/// The name of the function or procedure whose definition begins in this line.
fn defined_name(line: &str) -> Option<&str> {
    let rest = line.trim_start().strip_prefix("CREATE ")?;
    let rest = rest.strip_prefix("OR REPLACE ").unwrap_or(rest);
    let function = rest.strip_prefix("FUNCTION ");
    let signature = function.or_else(|| rest.strip_prefix("PROCEDURE "))?;
    signature.split('(').next()
}

#[test]
fn only_hooks_are_defined_twice() {
    let mut scripts = Vec::new();
    for folder in ["scheduler", "dbfs", "ipc", "services"] {
        collect_scripts(&root().join(folder), &mut scripts);
    }
    let mut places: BTreeMap<String, Vec<&Path>> = BTreeMap::new();
    for script in &scripts {
        let sql = std::fs::read_to_string(script).expect("a readable SQL file");
        for name in sql.lines().filter_map(defined_name) {
            places.entry(name.to_owned()).or_default().push(script);
        }
    }
    for hook in HOOKS {
        let paths = places.remove(hook).unwrap_or_default();
        let in_rules = |path: &&&Path| path.parent().is_some_and(|up| up.ends_with("sql/access"));
        assert!(
            paths.len() == 2 && paths.iter().filter(in_rules).count() == 1,
            "the service and its access rules must each define {hook} once: {paths:?}"
        );
    }
    places.retain(|_, paths| paths.len() > 1);
    assert!(
        places.is_empty(),
        "define these once, and let the access rules replace a hook: {places:#?}"
    );
}
