use super::{Files, SELECT, add};

#[test]
fn a_table_follows_the_files_of_its_directory() {
    let files = Files::start();
    assert_eq!(files.0.history(&["table", "list", "--json"]), "");
    for directory in ["/it's %/2024", "/it's %/_temporary", "/it's %-old"] {
        files.0.home.dbos(&["fs", "mkdir", "-p", directory]);
    }
    files.assert_refused(&add("/none", ""), &["/none does not exist", "58P01"]);
    files.assert_refused(&add("/it's %", ""), &["no files", "--no-infer"]);
    files.add(
        "/it's %/",
        "--format csv --no-infer --column id:bigint --column s:text",
    );
    assert!(files.rows().is_empty());

    files.put("/it's %/a.csv", "id,s\n1,a\n");
    files.put("/it's %/2024/b.CSV", "S;more;ID\nb;x;2\n");
    for ignored in [
        "/it's %/.c.csv",
        "/it's %/_temporary/c.csv",
        "/it's %-old/c.csv",
    ] {
        files.put(ignored, "id,s\n3,c\n");
    }
    assert_eq!(files.rows(), ["1,a", "2,b"]);
    files.0.kernel(
        "CREATE TABLE live (id int PRIMARY KEY, v text); INSERT INTO live VALUES (2, 'two')",
    );
    assert_eq!(
        files.select("SELECT s, v FROM files.t JOIN live USING (id)"),
        ["b,two"]
    );

    files.put("/it's %/README", "Sales\n");
    files.assert_refused(&SELECT, &["/README: line 1", "no column \"id\""]);
    files.assert_refused(&add("/it's %", ""), &["/README", "--suffix"]);
    files.add("/", "--suffix .csv --fill-missing");
    assert_eq!(
        files.select("SELECT id, more FROM files.t ORDER BY id"),
        ["1,", "2,x", "3,"]
    );

    let shown = files.0.history(&["table", "show", "files.T"]);
    assert!(
        shown.contains("suffix: \".csv\"") && shown.contains("bigint"),
        "{shown}"
    );
    files.assert_refused(
        &["table", "add", "t", "/it's %/a.csv"],
        &["already exists", "--replace"],
    );
    files
        .0
        .kernel("UPDATE history.file_table SET description = '{}'");
    files.assert_refused(&SELECT, &["the description of files.t is not valid"]);
    files.0.history(&["table", "rm", "t"]);
    files.assert_refused(&SELECT, &["42P01"]);
    assert_eq!(
        files.0.home.dbos(&["fs", "cat", "/it's %/a.csv"]),
        "id,s\n1,a\n"
    );
}
