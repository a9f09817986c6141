//! `dbos history table`, and queries over files.

mod access;
mod csv;
mod directories;
mod jsonl;
mod parquet;

use crate::fixture::Fixture;

/// A cluster with a file system. Its methods work on the table `files.t`.
struct Files(Fixture);

impl Files {
    fn start() -> Self {
        let fixture = Fixture::start();
        fixture.home.dbos(&["fs", "install"]);
        Self(fixture)
    }

    fn put(&self, path: &str, content: impl AsRef<[u8]>) {
        self.put_with(path, content, &[]);
    }

    fn put_with(&self, path: &str, content: impl AsRef<[u8]>, flags: &[&str]) {
        let local = self.0.home.path().join("upload");
        std::fs::write(&local, content).unwrap();
        self.0.home.dbos(
            &[
                &["fs", "put", "--force", local.to_str().unwrap(), path],
                flags,
            ]
            .concat(),
        );
    }

    /// Adds the table, and returns its columns as in CREATE TABLE.
    #[track_caller]
    fn add(&self, path: &str, options: &str) -> String {
        let table: serde_json::Value =
            serde_json::from_str(&self.0.history(&add(path, options))).unwrap();
        let columns = table["columns"].as_array().unwrap().iter();
        let columns = columns.map(|column| {
            ["name", "type"]
                .map(|key| column[key].as_str().unwrap())
                .join(" ")
        });
        columns.collect::<Vec<_>>().join(", ")
    }

    /// The lines of a query's result as CSV, without the header.
    #[track_caller]
    fn select(&self, sql: &str) -> Vec<String> {
        let text = self.0.history(&["sql", "--csv", "--exact", "-c", sql]);
        text.lines().skip(1).map(str::to_owned).collect()
    }

    #[track_caller]
    fn rows(&self) -> Vec<String> {
        self.select("SELECT * FROM files.t ORDER BY 1")
    }

    #[track_caller]
    fn assert_refused(&self, args: &[&str], parts: &[&str]) {
        let error = self.0.refused(args);
        assert!(
            parts.iter().all(|part| error.contains(part)),
            "expected {parts:?} in: {error}"
        );
    }
}

const SELECT: [&str; 3] = ["sql", "-c", "SELECT * FROM files.t"];

fn add<'a>(path: &'a str, options: &'a str) -> Vec<&'a str> {
    let fixed = ["table", "add", "t", path, "--replace", "--json"];
    fixed
        .into_iter()
        .chain(options.split_whitespace())
        .collect()
}
