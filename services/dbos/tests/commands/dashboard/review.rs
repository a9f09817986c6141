//! The review of a branch: its buttons act only on what the page has shown.

use serde_json::{Value, json};
use testkit::Home;

use super::http::Response;
use super::{Dashboard, up};

struct Review {
    home: Home,
    dashboard: Dashboard,
}

impl Review {
    /// The branch `b` of two tables and the file `/menu`.
    fn new() -> Self {
        let home = Home::new();
        let dashboard = up(&home, "1");
        let review = Self { home, dashboard };
        review.sql(
            &[],
            "CREATE TABLE price (id int PRIMARY KEY, cents int, unit text, notes text); \
             INSERT INTO price VALUES (1, 10, 'kg', repeat('n', 3000)); \
             CREATE TABLE stock (id int PRIMARY KEY); INSERT INTO stock VALUES (1)",
        );
        review.put(&[], "soup\nfish\ncake\n");
        review.home.dbos(&["branch", "create", "b"]);
        review
    }

    fn sql(&self, side: &[&str], sql: &str) -> String {
        self.home
            .dbos(&[&["sql", "--csv", "-c", sql], side].concat())
    }

    fn put(&self, side: &[&str], text: &str) {
        let local = self.home.path().join("local");
        std::fs::write(&local, text).unwrap();
        let put = ["fs", "put", "--force", local.to_str().unwrap(), "/menu"];
        self.home.dbos(&[&put, side].concat());
    }

    fn panel(&self, name: &str, params: Value) -> Vec<Value> {
        let name = format!("branches/{name}");
        self.dashboard.panel(&name, json!({"params": params}))
    }

    /// What a page that is loaded now sends with each button.
    fn look(&self) -> Value {
        let version = &self.panel("version", json!(["b"]))[0]["version"];
        let conflicts = &self.panel("conflict_count", json!(["b"]))[0]["digest"];
        json!({"action": "branch", "branch": "b", "version": version, "conflicts": conflicts,
            "combine": false, "take_branch": [], "take_trunk": []})
    }

    fn press(&self, seen: &Value, change: Value) -> Response {
        let mut action = seen.as_object().unwrap().clone();
        action.extend(change.as_object().unwrap().clone());
        self.dashboard.post("actions", action.into())
    }
}

const BRANCH: &[&str] = &["--branch", "b"];

#[test]
fn a_change_that_the_page_has_not_shown_is_neither_merged_nor_dropped() {
    let review = Review::new();
    review.sql(BRANCH, "UPDATE price SET cents = 12");
    let seen = review.look();
    let table = review.panel("tables", json!(["b", "0"]))[0]["table_oid"].to_string();
    let rows = review.panel("rows", json!(["b", table, "0"]));
    let columns: Value = rows[0]["columns"].as_str().unwrap().parse().unwrap();
    let cents =
        json!({"name": "cents", "is_changed": true, "texts": [["10", false], ["12", false]]});
    assert_eq!(columns[0], cents);
    assert_eq!(columns[2]["is_changed"], false);
    assert_eq!(columns[2]["texts"][0][1], true);

    review.sql(BRANCH, "DELETE FROM stock");
    for change in ["merge", "drop", "revert", "rebase"] {
        let refused = review.press(&seen, json!({"change": change, "part": "price"}));
        refused.fails(409, "has changed");
    }
    let revert = json!({"change": "revert", "part": "public.stock"});
    review.press(&review.look(), revert).ok();
    review
        .press(&review.look(), json!({"change": "merge"}))
        .ok();
    let merged = review.sql(&[], "SELECT cents, stock.id FROM price, stock");
    assert_eq!(merged, "cents,id\n12,1\n");

    review.home.dbos(&["branch", "create", "b"]);
    review.press(&review.look(), json!({"change": "drop"})).ok();
    assert_eq!(review.home.dbos(&["branch", "list", "--json"]), "");
}

#[test]
fn conflicts_are_shown_and_resolved() {
    let review = Review::new();
    review.sql(BRANCH, "UPDATE price SET cents = 12");
    review.put(BRANCH, "salad\nfish\ncake\n");
    review.sql(&[], "UPDATE price SET cents = 11");
    review.put(&[], "soup\nfish\nfruit\n");
    let seen = review.look();
    let refused = review.press(&seen, json!({"change": "merge"}));
    refused.fails(422, "/menu of dbos: the trunk has changed it");

    let file = &review.panel("conflicts", json!(["b", "0", "menu"]))[0];
    let attributes: Value = file["columns"].as_str().unwrap().parse().unwrap();
    let sizes = json!([["15", false], ["16", false], ["16", false]]);
    assert_eq!(attributes[0]["texts"], sizes);
    let mut lines = review.panel("file_sides", json!(["b", "dbos", "/menu"]));
    assert_eq!(lines.len(), 9);
    lines.retain(|line| line["is_changed"] == true);
    let marked = Value::from_iter(lines.iter().map(|line| json!([line["side"], line["line"]])));
    let expected = json!([
        ["base", "soup"],
        ["base", "cake"],
        ["branch", "salad"],
        ["trunk", "fruit"]
    ]);
    assert_eq!(marked, expected);

    let combine = json!({"change": "rebase", "combine": true});
    review.press(&seen, combine).fails(422, "public.price");
    let resolve = json!({"change": "rebase", "combine": true, "take_branch": ["public.price"]});
    review.sql(&[], "UPDATE price SET cents = 9");
    review
        .press(&seen, resolve.clone())
        .fails(409, "trunk's side");
    review.press(&review.look(), resolve).ok();
    review
        .press(&review.look(), json!({"change": "merge"}))
        .ok();
    assert_eq!(review.sql(&[], "SELECT cents FROM price"), "cents\n12\n");
    assert_eq!(
        review.home.dbos(&["fs", "cat", "/menu"]),
        "salad\nfish\nfruit\n"
    );
}

#[test]
fn each_contested_row_has_a_conflict_and_a_definition_has_no_side() {
    let review = Review::new();
    review.sql(&[], "CREATE DATABASE other");
    let databases = [["--database", "dbos"], ["--database", "other"]];
    for database in &databases {
        let tables = "CREATE TABLE keyed (k int PRIMARY KEY, v int); INSERT INTO keyed VALUES (1, 0); \
                      CREATE TABLE bare (v int); INSERT INTO bare VALUES (0), (0)";
        review.sql(database, tables);
    }
    review.press(&review.look(), json!({"change": "drop"})).ok();
    review.home.dbos(&["branch", "create", "b"]);
    for database in &databases {
        let update = |v| format!("UPDATE keyed SET v = {v}; UPDATE bare SET v = {v}");
        review.sql(&[database, BRANCH].concat(), &update(1));
        review.sql(database, &update(2));
    }
    let count = || review.panel("conflict_count", json!(["b"])).remove(0);
    assert_eq!(count()["conflicts"], 6);
    assert_eq!(count()["has_sides"], true);

    review.sql(
        BRANCH,
        "UPDATE price SET cents = 1; ALTER TABLE stock ADD n int; UPDATE stock SET n = 1",
    );
    review.sql(&[], "ALTER TABLE stock ADD n text");
    assert_eq!(count()["has_sides"], false);
    let mut tables = review.panel("tables", json!(["b", "0"]));
    tables.retain(|table| table["is_revertible"] == true);
    assert_eq!(tables.len(), 1, "{tables:?}");
    assert_eq!(tables[0]["table_name"], "public.price");
}
