//! Several clusters and their backups in one directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use testkit::{Ended, Home};

/// A home whose commands run in its directory, so that backups have short relative paths.
pub struct Site(pub Home);

impl Site {
    pub fn new(shape: &str) -> Self {
        let site = Self(Home::new());
        site.run(&format!("cluster up {shape}"));
        site
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The arguments in `line` contain no spaces.
    pub fn command(&self, line: &str) -> Command {
        let mut command = self.0.command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(self.0.path());
        command
    }

    pub fn output(&self, line: &str) -> Ended {
        let output = self.command(line).output().unwrap();
        Ended {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        let ended = self.output(line);
        assert_eq!(ended.code, Some(0), "{line}: {ended:?}");
        ended.stdout
    }

    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{line} --json"))).unwrap()
    }

    #[track_caller]
    pub fn refused(&self, line: &str, code: i32, cause: &str) {
        let ended = self.output(line);
        assert_eq!(ended.code, Some(code), "{line}: {ended:?}");
        assert!(ended.stderr.contains(cause), "{line}: {ended:?}");
    }

    /// The rows of the statements, as lines of JSON.
    #[track_caller]
    pub fn sql(&self, cluster: &str, sql: &str) -> String {
        self.0
            .dbos(&["sql", "--name", cluster, "--json", "-c", sql])
    }

    /// The only value of a query.
    #[track_caller]
    pub fn value(&self, cluster: &str, sql: &str) -> Value {
        let row: Value = serde_json::from_str(&self.sql(cluster, sql)).unwrap();
        row.as_object().unwrap().values().next().unwrap().clone()
    }

    #[track_caller]
    pub fn sql_fails(&self, cluster: &str, sql: &str, cause: &str) {
        let ended = self.0.output(&["sql", "--name", cluster, "-c", sql]);
        assert_ne!(ended.code, Some(0), "{sql}: {ended:?}");
        assert!(ended.stderr.contains(cause), "{sql}: {ended:?}");
    }

    /// Changes the file of a node of the cluster `default`, which applies them at its next start.
    pub fn configure(&self, node: u16, settings: &[(&str, toml::Value)]) {
        let file = self.path(&format!("dbos/default/node-{node}/config.toml"));
        let mut config: toml::Table = fs::read_to_string(&file).unwrap().parse().unwrap();
        for (name, value) in settings {
            config.insert((*name).to_owned(), value.clone());
        }
        fs::write(file, config.to_string()).unwrap();
    }

    pub fn url(&self, cluster: &str, node: u16, user: &str, database: &str) -> String {
        let file = self.path(&format!("dbos/{cluster}/node-{node}/config.toml"));
        let config: toml::Table = fs::read_to_string(file).unwrap().parse().unwrap();
        let sql = config["nodes"][usize::from(node) - 1]["sql"]
            .as_str()
            .unwrap();
        format!("postgres://{user}@{sql}/{database}")
    }
}

/// All files and directories below `directory`.
pub fn tree(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(tree(&path));
        }
        found.push(path);
    }
    found
}
