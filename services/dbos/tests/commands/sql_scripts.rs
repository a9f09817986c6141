//! `dbos sql` with scripts and in the shell: failing lines, transactions, encodings and `\d`.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;
use testkit::LocalCluster;

#[derive(Debug)]
struct Ended {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Ended {
    #[track_caller]
    fn expect(&self, code: i32, in_stderr: &[&str]) -> &Self {
        assert_eq!(self.code, code, "{self:#?}");
        for text in in_stderr {
            assert!(self.stderr.contains(text), "no {text:?} in {self:#?}");
        }
        self
    }
}

fn feed(command: &mut Command, input: &[u8]) -> Ended {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    let output = child.wait_with_output().unwrap();
    Ended {
        code: output.status.code().unwrap(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// A server with a table `t`.
struct Database {
    url: String,
    folder: tempfile::TempDir,
}

impl Database {
    fn new(url: String) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let database = Self { url, folder };
        let table =
            "CREATE TABLE t (id int4 PRIMARY KEY, note text DEFAULT 'none', CHECK (id > 0))";
        database.run(&["-c", table], "").expect(0, &[]);
        database
    }

    fn run(&self, args: &[&str], input: impl AsRef<[u8]>) -> Ended {
        let mut command = Command::new(env!("CARGO_BIN_EXE_dbos"));
        command.args(["sql", "--target", &self.url]).args(args);
        feed(command.current_dir(&self.folder), input.as_ref())
    }

    /// Runs a script from the file `s.sql`.
    fn file(&self, flags: &[&str], script: impl AsRef<[u8]>) -> Ended {
        std::fs::write(self.folder.path().join("s.sql"), script).unwrap();
        self.run(&[&["-f", "s.sql"], flags].concat(), "")
    }

    /// Returns the ids in `t` and deletes them.
    fn take_ids(&self) -> Vec<i64> {
        let ended = self.run(&["--json", "-c", "DELETE FROM t RETURNING id"], "");
        let id = |line| serde_json::from_str::<Value>(line).unwrap()["id"].as_i64();
        let mut ids: Vec<_> = ended.expect(0, &[]).stdout.lines().filter_map(id).collect();
        ids.sort();
        ids
    }
}

const NOTHING: [i64; 0] = [];
const NO_EFFECT: &str = "rolled back: no statement took effect";

fn check_all(database: &Database) {
    an_error_names_its_line_and_rolls_the_script_back(database);
    an_error_tells_which_transactions_are_kept(database);
    a_transaction_left_open_is_an_error(database);
    common_encodings_and_line_ends_are_read(database);
    json_keeps_columns_that_share_a_name(database);
    backslash_commands_describe_the_schema(database);
    the_shell_runs_statements_and_backslash_commands(database);
    schema_changes_are_rolled_back_with_the_script(database);
    csv_keeps_nulls_and_text(database);
    watch_repeats_and_timing_measures(database);
    backslash_commands_list_each_kind_of_object(database);
}

#[test]
fn scripts_run_on_a_cluster() {
    let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap();
    let database = Database::new(cluster.url(1));
    check_all(&database);
    cluster
        .dbos(&["sql", "-c", r#"CREATE DATABASE "a b""#])
        .unwrap();
    let current = [
        "sql",
        "-d",
        "a b",
        "--csv",
        "-c",
        "SELECT current_database() AS d",
    ];
    assert_eq!(cluster.dbos(&current).unwrap().trim(), "d\na b");
}

#[test]
fn scripts_run_on_postgresql() {
    let server = testkit::postgres(&[]);
    let database = Database::new(server.url());
    check_all(&database);
}

fn an_error_names_its_line_and_rolls_the_script_back(database: &Database) {
    let start = "-- é;\nINSERT INTO t VALUES (1, 'ü;\n'), (2, ''), (3, '');\n\n";
    for (failing, line, cause) in [
        ("INSERT INTO t\nVALUES (2)", 5, "23505"),
        ("UPDATE t SET id = 1 / (id - id)", 5, "22012"),
        ("SELECT id,\n  nonsense FROM t", 6, "42703"),
        ("SELECT 1\nFROM t WHERE id = = 2", 6, "42601"),
        ("SELECT 1\nFROM t WHERE", 6, "42601"),
        ("SELEC 1", 5, "42601"),
        ("SELECT\n'open", 6, "42601"),
        ("SET nonsense = 1", 5, "42704"),
        (r"\d nowhere", 5, "42P01"),
    ] {
        let script = format!("{start}{failing};\nINSERT INTO t VALUES (4);\n");
        let (place, pointer) = (format!("dbos: s.sql:{line}: "), format!("\nline {line}: "));
        let expected = [cause, &pointer, NO_EFFECT];
        database
            .file(&[], &script)
            .expect(1, &expected)
            .expect(1, &[&place]);
        database.run(&[], &script).expect(1, &expected);
        database.run(&["-c", &script], "").expect(1, &expected);
        assert_eq!(database.take_ids(), NOTHING, "{failing}");
    }
    for (failing, cause) in [
        (
            r"\copy t FROM x",
            r"s.sql:5: unknown backslash command \copy",
        ),
        ("SELECT 1 \\dt", "s.sql:5: a backslash command cannot be"),
        ("/* open", "s.sql:5: unterminated /* comment"),
    ] {
        let ended = database.file(&["--autocommit"], format!("{start}{failing}\n;"));
        assert_eq!(ended.expect(1, &[cause]).stdout, "");
    }
    database
        .run(&["-f", "none.sql"], "")
        .expect(4, &["none.sql"]);
    database
        .run(&["-f", "-"], "\nSELEC")
        .expect(1, &["<stdin>:2: "]);
}

fn an_error_tells_which_transactions_are_kept(database: &Database) {
    let script = "BEGIN;\nINSERT INTO t VALUES (1);\nCOMMIT;\n\
                  INSERT INTO t VALUES (2);\nINSERT INTO t VALUES (1);\nINSERT INTO t VALUES (3);";
    let ended = database.file(&[], script);
    ended.expect(1, &["s.sql:5: ", "statement 4 (line 4) and all later"]);
    assert_eq!(database.take_ids(), [1]);
    let ended = database.file(&["--autocommit"], script);
    ended.expect(1, &["s.sql:5: ", "statement 5 (line 5) and all later"]);
    assert_eq!(database.take_ids(), [1, 2]);
    let script = "INSERT INTO t VALUES (1);\nBEGIN;\nINSERT INTO t VALUES (2);\nSELECT nonsense;";
    let ended = database.file(&["--autocommit", "--json"], script);
    ended.expect(1, &["s.sql:4: ", "42703", "statement 2 (line 2) and"]);
    assert_eq!(database.take_ids(), [1]);
}

fn schema_changes_are_rolled_back_with_the_script(database: &Database) {
    let start = "INSERT INTO t VALUES (1), (2);\nCREATE TABLE a (k int4 PRIMARY KEY);\n";
    for failing in [
        "CREATE TABLE t (k int4)",
        "INSERT INTO t VALUES (3), (1)",
        "SET nonsense = 1",
        "CREATE UNIQUE INDEX n ON t (note)",
    ] {
        let ended = database.file(&[], format!("{start}{failing};"));
        ended.expect(1, &["s.sql:3: ", NO_EFFECT]);
        assert_eq!(database.take_ids(), NOTHING, "{failing}");
        database.run(&["-c", "TABLE a"], "").expect(1, &["42P01"]);
    }
}

fn csv_keeps_nulls_and_text(database: &Database) {
    let sql = r#"SELECT NULL AS "a,b", '' AS e, 'x"y' AS q, E'1\n2' AS l, -1.5 AS n, '=1+1' AS f"#;
    let line = "\"a,b\",e,q,l,n,f\n,\"\",\"x\"\"y\",\"1\n2\",-1.5,";
    let ended = database.run(&["--csv", "-c", sql], "");
    assert_eq!(ended.expect(0, &[]).stdout, format!("{line}'=1+1\n"));
    let ended = database.run(&["--csv", "--exact", "-c", sql], "");
    assert_eq!(ended.expect(0, &[]).stdout, format!("{line}=1+1\n"));
}

fn watch_repeats_and_timing_measures(database: &Database) {
    let next = "INSERT INTO t SELECT coalesce(max(id), 0) + 1 FROM t";
    let ended = database.file(
        &["--csv"],
        format!("\\timing\n{next} \\watch 0.01 count=3\n"),
    );
    assert_eq!(ended.expect(0, &[]).stderr.matches("Time: ").count(), 3);
    assert_eq!(database.take_ids(), [1, 2, 3]);
    for (script, cause) in [
        ("\\watch", "needs a statement"),
        ("SELECT 1 \\watch -1", "invalid argument"),
        ("SELECT 1 \\watch\nSELECT 2", "must be the last"),
        ("COPY t FROM STDIN", "does not run COPY"),
    ] {
        assert_eq!(database.file(&[], script).expect(1, &[cause]).stdout, "");
    }
}

fn backslash_commands_list_each_kind_of_object(database: &Database) {
    let script = "CREATE SCHEMA app; CREATE TYPE app.mood AS ENUM ('sad', 'ok');
                  CREATE TABLE app.p (k int4 PRIMARY KEY); CREATE TABLE app.c (k int4 REFERENCES app.p);
                  CREATE VIEW app.v AS SELECT k FROM app.p; COMMENT ON TABLE app.p IS 'parents';
                  COMMENT ON COLUMN app.p.k IS 'the key'; COMMENT ON SCHEMA app IS 'ours';
                  CREATE FUNCTION app.f() RETURNS int4 LANGUAGE sql AS 'SELECT 1';
                  COMMENT ON FUNCTION app.f IS 'one';";
    database.file(&[], script).expect(0, &[]);
    for (command, expected) in [
        (r"\dn", "\napp,"),
        (r"\dv app.*", "\napp,v,view,"),
        (r"\di app.*", "\napp,p_pkey,index,"),
        (r"\dt+ app.p", ",parents\n"),
        (r"\d+ app.p", "Description\nparents\n"),
        (r"\d+ app.p", ",the key\n"),
        (r"\df+ app.*", ",one\n"),
        (r"\dn+ app", ",ours\n"),
        (r"\dT app.*", "\napp,mood,\"sad, ok\"\n"),
        (
            r"\d app.p",
            "\napp.c,c_k_fkey,FOREIGN KEY (k) REFERENCES app.p(k)\n",
        ),
        (r"\d app.v", "FROM app.p"),
        (r"\l", "Name,Owner\n"),
    ] {
        let ended = database.run(&["--csv", "-c", command], "");
        assert!(
            ended.expect(0, &[]).stdout.contains(expected),
            "{command}: {ended:#?}"
        );
    }
    let names = include_str!("../../../cli/shell/src/sql/catalog/names.sql");
    let ended = database.run(&["--csv", "-c", names], "");
    for name in ["\napp.v\n", "\nnote\n", "\ntwice\n", "\nt\n"] {
        assert!(ended.expect(0, &[]).stdout.contains(name), "{ended:#?}");
    }
}

fn a_transaction_left_open_is_an_error(database: &Database) {
    let script = "\nBEGIN;\nINSERT INTO t VALUES (9);\n";
    let message = "the transaction that starts on line 2 was rolled back";
    database.run(&[], script).expect(1, &[message]);
    database.run(&["-c", script], "").expect(1, &[message]);
    database.file(&[], script).expect(1, &[message]);
    database
        .file(&["--autocommit"], script)
        .expect(1, &[message]);
    assert_eq!(database.take_ids(), NOTHING);
    let ended = database.file(&[], format!("{script}COMMIT;"));
    assert_eq!(ended.expect(0, &[]).stderr, "");
    assert_eq!(database.take_ids(), [9]);
}

fn common_encodings_and_line_ends_are_read(database: &Database) {
    let script = "-- note\nDO $$ BEGIN -- note\nPERFORM 1; END $$;\nSELECT -- note;\n'é\r' AS a;\n";
    let marked = format!("\u{feff}{script}");
    let scripts: [Vec<u8>; 6] = [
        script.into(),
        marked.clone().into(),
        script.replace('\n', "\r\n").into(),
        script.replace('\n', "\r").into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    let row = "{\"a\":\"é\\r\"}\n";
    for script in scripts {
        assert_eq!(
            database.file(&["--json"], &script).expect(0, &[]).stdout,
            row
        );
        assert_eq!(
            database.run(&["--json"], &script).expect(0, &[]).stdout,
            row
        );
    }
    for script in [script, &marked] {
        assert_eq!(database.run(&["--json", "-c", script], "").stdout, row);
    }
    let latin1 = b"INSERT INTO t VALUES (1);\nSELECT 'caf\xe9';";
    database
        .run(&[], latin1)
        .expect(1, &["0xE9", "line 2: SELECT 'caf", "iconv"]);
    database
        .file(&[], "SELECT 1;\r\rSELECT 1 / 0;\r")
        .expect(1, &["s.sql:3: "]);
    assert_eq!(database.take_ids(), NOTHING);
}

fn json_keeps_columns_that_share_a_name(database: &Database) {
    let ended = database.run(&["--json", "-c", "SELECT 1 AS a, 2 AS a"], "");
    assert_eq!(ended.expect(0, &["a_1, a"]).stdout, "{\"a\":2,\"a_1\":1}\n");
}

fn backslash_commands_describe_the_schema(database: &Database) {
    let script = "CREATE SEQUENCE s;\nCREATE TABLE \"It's\" (k int4 PRIMARY KEY);\n\
                  CREATE FUNCTION twice(n int4) RETURNS int4 LANGUAGE sql AS 'SELECT 2 * n';";
    database.file(&[], script).expect(0, &[]);
    let column = |command: &str, key: &str| -> Vec<String> {
        let ended = database.run(&["--json", "-c", command], "");
        let rows = ended.expect(0, &[]).stdout.lines();
        let rows = rows.map(|line| serde_json::from_str::<Value>(line).unwrap());
        rows.filter_map(|row| Some(row[key].as_str()?.to_owned()))
            .collect()
    };
    assert_eq!(column(r"\d", "Name"), ["It's", "s", "t"]);
    assert_eq!(column(r"\dt", "Name"), ["It's", "t"]);
    assert_eq!(column(r"\dt public.T*", "Name"), ["t"]);
    assert_eq!(column(r"\df", "Argument data types"), ["n integer"]);
    assert_eq!(column(r"\df other*", "Name"), [""; 0]);
    assert_eq!(column(r"\d t;", "Type"), ["integer", "text"]);
    assert_eq!(column(r"\d t", "Index"), ["t_pkey"]);
    assert_eq!(column(r"\d t", "Check"), ["t_id_check"]);
    assert_eq!(column("\\d \"It's\"", "Column"), ["k"]);
    let script =
        "INSERT INTO t VALUES (1), (2);\n\\?\n\\d t\n\\dt\n\\df\n\\q\nINSERT INTO t VALUES (3);";
    for flags in [&[][..], &["--autocommit"]] {
        let ended = database.file(flags, script);
        let places = [
            "ok, 2 rows",
            "list functions",
            "Columns of t",
            "t_pkey",
            "twice",
        ]
        .map(|text| ended.expect(0, &[]).stdout.find(text).expect(text));
        assert!(places.is_sorted(), "{ended:#?}");
        assert_eq!(database.take_ids(), [1, 2]);
    }
}

fn the_shell_runs_statements_and_backslash_commands(database: &Database) {
    let input = "\\d t\n\\?\n\\x\nINSERT INTO t\nVALUES (1);\n\
                 BEGIN;\nINSERT INTO t VALUES (2);\nSELECT 1 / 0;\nCOMMIT;\nDELETE FROM t\n\\q\n";
    // `script` provides the terminal, and merges standard error into standard output.
    let mut shell = Command::new("script");
    shell.args(["-qec", r#""$DBOS" sql --target "$URL""#, "/dev/null"]);
    shell
        .env("DBOS", env!("CARGO_BIN_EXE_dbos"))
        .env("URL", &database.url);
    let ended = feed(
        shell.env("TERM", "dumb").env("SHELL", "/bin/sh"),
        input.as_bytes(),
    );
    for text in [
        "t_pkey",
        "list functions",
        r"unknown backslash command \x",
        "division by zero",
        "the transaction was rolled back, because",
    ] {
        assert!(
            ended.expect(0, &[]).stdout.contains(text),
            "no {text:?} in {ended:#?}"
        );
    }
    assert_eq!(database.take_ids(), [1]);
}
