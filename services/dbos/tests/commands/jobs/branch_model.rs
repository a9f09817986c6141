//! Rows, files, tables and messages on the trunk and in two branches, against a model. Nodes and
//! commands are killed during merges and rebases.

use std::collections::{BTreeMap, BTreeSet};

use testkit::wait_until;

use super::Site;
use super::branches::generator;

const NAMES: [&str; 2] = ["x", "y"];
const ROWS_AND_FILES: &str = "SELECT 'row ' || id AS key, v::text AS value FROM r \
    UNION ALL SELECT 'file ' || fs.child_path(parent, name), convert_from(data, 'UTF8') \
        FROM directory JOIN localized_file USING (home, file_id) WHERE parent LIKE '/%'";
const TABLES: &str = "SELECT 'table ' || relname, substr(attname, 2) \
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid \
    WHERE relnamespace = 'made'::regnamespace AND attnum > 0";
/// The same from a view that is slow after each change of the catalog.
const STANDARD_TABLES: &str = "SELECT 'table ' || table_name, substr(column_name, 2) \
    FROM information_schema.columns WHERE table_schema = 'made'";
const RUNNING: &str = "SELECT pid FROM pg_stat_activity \
    WHERE state = 'active' AND query ~ 'dbos_(merge|replace)_branch' AND pid <> pg_backend_pid()";

/// Each write stores a new number, so equal values mean that no write has come between them.
type State = BTreeMap<String, u64>;

#[derive(Clone, Default)]
struct Branch {
    base: State,
    state: State,
    messages: u64,
}

fn changed(base: &State, later: &State) -> BTreeSet<String> {
    let keys = base.keys().chain(later.keys());
    keys.filter(|key| base.get(*key) != later.get(*key))
        .cloned()
        .collect()
}

impl Branch {
    fn of(trunk: &State) -> Self {
        Self {
            base: trunk.clone(),
            state: trunk.clone(),
            messages: 0,
        }
    }

    fn conflicts(&self, trunk: &State) -> BTreeSet<String> {
        &changed(&self.base, &self.state) & &changed(&self.base, trunk)
    }

    fn applied_to(&self, trunk: &State, except: &BTreeSet<String>) -> State {
        let mut result = trunk.clone();
        for key in &changed(&self.base, &self.state) - except {
            match self.state.get(&key) {
                Some(value) => result.insert(key, *value),
                None => result.remove(&key),
            };
        }
        result
    }
}

struct Model {
    site: Site,
    random: Box<dyn FnMut(u64) -> u64>,
    /// Its `base` is not used.
    trunk: Branch,
    branches: [Branch; 2],
    /// How often each outcome has occurred.
    seen: BTreeMap<&'static str, u32>,
}

impl Model {
    fn sql(&self, flag: &str, sql: &str) -> Vec<serde_json::Value> {
        self.site.rows(&format!("sql {flag} -c \"{sql}\""))
    }

    /// Repeats a write whose leader has changed during its commit. That follows the restart of a node.
    fn apply(&self, flag: &str, sql: &str) {
        wait_until("a write has a known outcome", || {
            let ended = self.site.run(&format!("sql {flag} -c \"{sql}\""));
            let is_unknown = ended.stderr.contains("(08007)");
            assert!(ended.code == Some(0) || is_unknown, "{sql}: {ended:?}");
            !is_unknown
        });
    }

    fn write(&mut self, value: u64) {
        let side = (self.random)(3) as usize;
        let flag = NAMES
            .get(side)
            .map_or(String::new(), |name| format!("--branch {name}"));
        let number = (self.random)(4);
        let kind = (self.random)(12);
        let path = format!("{}/{number}", ["", "/d"][number as usize % 2]);
        let key = match kind {
            0..=3 => format!("row {number}"),
            4..=8 => format!("file {path}"),
            9 => format!("table t{number}"),
            _ => {
                let send = format!("SELECT mq.send('q', 'm', in_dedup_key => '{value}')");
                self.apply(&flag, &send);
                return self
                    .branches
                    .get_mut(side)
                    .unwrap_or(&mut self.trunk)
                    .messages += 1;
            }
        };
        let removes = (self.random)(4) == 0;
        let state = &mut self.branches.get_mut(side).unwrap_or(&mut self.trunk).state;
        let removes = removes && state.remove(&key).is_some();
        if !removes {
            state.insert(key, value);
        }
        let sql = match (kind, removes) {
            (4..=8, true) => return drop(self.site.ok(&format!("fs rm {flag} {path}"))),
            (4..=8, false) => {
                self.site.write("content", &value.to_string());
                return drop(
                    self.site
                        .ok(&format!("fs put --force {flag} content {path}")),
                );
            }
            (9, true) => format!("DROP TABLE IF EXISTS made.t{number}"),
            (9, false) => format!(
                "DROP TABLE IF EXISTS made.t{number}; CREATE TABLE made.t{number} AS SELECT 1 AS v{value}"
            ),
            (_, true) => format!("DELETE FROM r WHERE id = {number}"),
            _ => format!(
                "INSERT INTO r VALUES ({number}, {value}) ON CONFLICT (id) DO UPDATE SET v = {value}"
            ),
        };
        self.apply(&flag, &sql);
    }

    fn stamp(&self, name: &str) -> Vec<serde_json::Value> {
        self.sql(
            "",
            &format!("SELECT stamp FROM dbos.branches WHERE name = '{name}'"),
        )
    }

    /// Runs a command, perhaps with a kill. Returns true if it has ended or replaced the branch.
    fn attempt(&mut self, name: &str, command: &str, may_succeed: bool) -> bool {
        let before = self.stamp(name);
        let delay = (self.random)(150) as f64 / 1000.0;
        let kill = match (self.random)(8) {
            0 => format!(
                "dbos cluster kill {}; wait || true; dbos cluster up",
                1 + (self.random)(3)
            ),
            1 => "kill -9 $! || true; wait || true".to_owned(),
            _ => {
                let result = self.site.run(command);
                assert_eq!(
                    result.code == Some(0),
                    may_succeed,
                    "{command}: {}",
                    result.stderr
                );
                return may_succeed;
            }
        };
        self.site
            .sh(&format!("dbos {command} & sleep {delay}; {kill}; true"));
        // A node goes on with the statement of a killed command, and may run it again after a lock conflict.
        wait_until("the command's statement has ended", || {
            self.sql("", RUNNING).is_empty()
        });
        // This waits for a commit that is still running, because it fences the branch too.
        self.site.run(&format!("branch merge {name} --dry-run"));
        let has_succeeded = self.stamp(name) != before;
        assert!(may_succeed || !has_succeeded, "{command}");
        *self.seen.entry("killed").or_default() += 1;
        has_succeeded
    }

    fn merge(&mut self, at: usize) {
        let branch = self.branches[at].clone();
        let name = NAMES[at];
        let conflicts = branch.conflicts(&self.trunk.state);
        if self.attempt(name, &format!("branch merge {name}"), conflicts.is_empty()) {
            self.trunk.state = branch.applied_to(&self.trunk.state, &conflicts);
            self.trunk.messages += branch.messages;
            *self.seen.entry("merged").or_default() += 1;
        } else if conflicts.iter().any(|key| key.starts_with("table")) {
            self.site.ok(&format!("branch drop {name}"));
        } else {
            return;
        }
        self.site.ok(&format!("branch create {name}"));
        self.branches[at] = Branch::of(&self.trunk.state);
    }

    fn rebase(&mut self, at: usize) {
        let branch = self.branches[at].clone();
        let trunk = self.trunk.state.clone();
        let conflicts = branch.conflicts(&trunk);
        let (flag, lost) = match (self.random)(2) {
            0 => ("--take-branch", BTreeSet::new()),
            _ => ("--take-trunk", conflicts.clone()),
        };
        let may_succeed = conflicts.iter().all(|key| !key.starts_with("table"));
        if self.attempt(
            NAMES[at],
            &format!("branch rebase {} {flag} all", NAMES[at]),
            may_succeed,
        ) {
            self.branches[at].state = branch.applied_to(&trunk, &lost);
            self.branches[at].base = trunk;
            let outcome = if conflicts.is_empty() {
                "rebased"
            } else {
                "resolved"
            };
            *self.seen.entry(outcome).or_default() += 1;
        }
    }

    fn compare(&self, tables: &str) {
        let state = format!("{ROWS_AND_FILES} UNION ALL {tables}");
        let flags = ["", "--branch x", "--branch y"];
        for (flag, side) in flags
            .iter()
            .zip([&self.trunk].into_iter().chain(&self.branches))
        {
            let entry = |row: &serde_json::Value| {
                let [key, value] = ["key", "value"].map(|field| row[field].as_str().unwrap());
                (key.to_owned(), value.parse().unwrap())
            };
            assert_eq!(
                State::from_iter(self.sql(flag, &state).iter().map(entry)),
                side.state,
                "{flag}"
            );
        }
        let sent = self.sql("", "SELECT count(*) FROM mq.messages");
        assert_eq!(sent[0]["count"], self.trunk.messages);
    }
}

fn run(partitions: u16, seed: u64, rounds: u64) {
    let site = Site::up(&format!("--nodes 3 --replicas 3 --partitions {partitions}"));
    site.ok("sql -c 'CREATE TABLE r (id int PRIMARY KEY, v int); CREATE SCHEMA made'");
    for command in [
        "queue create q",
        "fs mkdir /d",
        "branch create x",
        "branch create y",
    ] {
        site.ok(command);
    }
    let mut model = Model {
        site,
        random: Box::new(generator(seed)),
        trunk: Branch::default(),
        branches: Default::default(),
        seen: BTreeMap::new(),
    };
    for round in 0..rounds {
        (0..6).for_each(|step| model.write(6 * round + step));
        let at = (model.random)(2) as usize;
        if (model.random)(2) == 0 {
            model.rebase(at);
        }
        if (model.random)(3) > 0 {
            model.merge(at);
        }
        model.compare(TABLES);
    }
    model.compare(STANDARD_TABLES);
    for outcome in ["merged", "resolved", "killed"] {
        assert!(model.seen.contains_key(outcome), "{:?}", model.seen);
    }
    model.site.ok("fs check");
    model.site.ok("cluster check");
}

#[test]
fn merges_and_rebases_follow_the_model() {
    // This seed soon has both kinds of kill in a merge and in a rebase, and conflicts of each kind.
    run(2, 17_854, 10);
}

#[test]
#[ignore = "make test-long"]
fn long_merges_and_rebases_follow_the_model() {
    run(4, 1, 25);
    (2..=4).for_each(|seed| run(4, seed, 120));
}
