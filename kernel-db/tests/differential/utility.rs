//! COPY, cursors and PREPARE exchange the same messages with a client as on PostgreSQL.

use testkit::raw::{Client, Reply};
use testkit::{Configs, LocalPostgres, NodeProcesses, Program};

pub struct Servers {
    /// The node's client, and then PostgreSQL's.
    pub clients: [Client; 2],
    processes: (NodeProcesses, LocalPostgres),
}

impl Servers {
    pub fn start() -> Self {
        let configs = Configs::new(1, 2, 1).with("durability = 'memory'");
        let mut node = NodeProcesses::new(configs, Program::Test("server::node_process"));
        node.spawn(1);
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async { node.ready(&node.connect(1).await).await });
        let postgres = testkit::postgres(&[("timezone", "UTC")]);
        let clients = [
            Client::connect_with(node.configs().sql(1).port(), &[("user", "dbos")]),
            Client::connect_with(postgres.port(), &[("user", "postgres")]),
        ];
        Self {
            clients,
            processes: (node, postgres),
        }
    }

    /// Replaces both connections by ones to another database.
    pub fn reconnect(&mut self, database: &str) {
        let (node, postgres) = &self.processes;
        let logins = [
            (node.configs().sql(1).port(), "dbos"),
            (postgres.port(), "postgres"),
        ];
        self.clients = logins.map(|(port, user)| {
            Client::connect_with(port, &[("user", user), ("database", database)])
        });
    }

    /// Sends the same messages to both servers, and returns the replies, which must agree.
    #[track_caller]
    fn same(&mut self, what: &str, send: impl Fn(&mut Client) -> &mut Client) -> Vec<String> {
        let [kernel, postgres] = self.clients.each_mut().map(|client| {
            let replies = send(client).ask();
            // PostgreSQL reports a changed setting later, just before ReadyForQuery.
            let replies = replies.iter().filter(|reply| reply.kind != 'S');
            replies.map(describe).collect::<Vec<_>>()
        });
        assert_eq!(kernel, postgres, "{what}");
        kernel
    }

    /// Runs each line as a simple query.
    #[track_caller]
    fn queries(&mut self, lines: &str) {
        for sql in lines.lines().map(str::trim) {
            self.same(sql, |client| client.query(sql));
        }
    }

    /// As `queries`, but ignores row descriptions, and when a changed setting is reported.
    #[track_caller]
    pub fn results(&mut self, lines: &str) {
        for sql in lines.lines().map(str::trim) {
            let [kernel, postgres] = self.clients.each_mut().map(|client| {
                let replies = client.query(sql).ask();
                let compared = replies.iter().filter(|r| !matches!(r.kind, 'S' | 'T'));
                compared.map(describe).collect::<Vec<_>>()
            });
            assert_eq!(kernel, postgres, "{sql}");
        }
    }

    /// Runs COPY FROM, with the data in small messages.
    #[track_caller]
    fn load(&mut self, sql: &str, data: impl AsRef<[u8]>) -> Vec<String> {
        let data = data.as_ref();
        self.same(sql, |client| {
            client.query(sql);
            for piece in data.chunks(7 + data.len() / 20) {
                client.message('d', piece);
            }
            client.message('c', b"")
        })
    }
}

/// A reply without what may differ: table ids, the wording of errors, and quoted data.
fn describe(reply: &Reply) -> String {
    let shown = match reply.kind {
        'E' | 'N' => {
            let context = reply.field('W').unwrap_or_default();
            let line = context.split([':', ',']).nth(1).unwrap_or_default();
            reply.field('C').unwrap() + line
        }
        'T' => format!("{} columns", reply.body[1]),
        _ => reply.body.escape_ascii().to_string(),
    };
    format!("{} {shown}", reply.kind)
}

#[test]
fn copy_is_one_statement_for_triggers() {
    let mut both = Servers::start();
    both.results(
        "CREATE TABLE c (k int PRIMARY KEY); CREATE TABLE seen (what text, count int8)
         CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen SELECT TG_NAME, count(*) FROM c; RETURN NEW; END $$
         CREATE TRIGGER a BEFORE INSERT ON c EXECUTE FUNCTION see()
         CREATE TRIGGER b AFTER INSERT ON c FOR EACH ROW EXECUTE FUNCTION see()
         CREATE TRIGGER c AFTER INSERT ON c EXECUTE FUNCTION see()",
    );
    both.load("COPY c FROM STDIN", b"1\n2\n3\n");
    both.load("COPY c FROM STDIN", b"");
    both.results(
        "CREATE DOMAIN code AS uuid NOT NULL; CREATE TABLE d (k code PRIMARY KEY, n int NOT NULL)
         CREATE TRIGGER d AFTER INSERT ON d EXECUTE FUNCTION see()",
    );
    both.load("COPY d FROM STDIN", b"");
    both.results("SELECT * FROM seen ORDER BY 1, 2");
}

#[test]
fn copy_needs_the_privileges_on_its_columns() {
    let mut both = Servers::start();
    both.results(
        "CREATE TABLE c (k int PRIMARY KEY, v varchar(3), s text, g int GENERATED ALWAYS AS (k + 1) STORED)
         CREATE ROLE ann; CREATE ROLE bob; GRANT INSERT (k, v), SELECT (k) ON c TO ann; GRANT INSERT ON c TO bob
         SET ROLE ann",
    );
    both.load("COPY c (k, v) FROM STDIN", b"1\ta\n2\tb\n");
    both.load("COPY c (k, v) FROM STDIN", b"3\tlong\n");
    both.results(
        "COPY c (k, s) FROM STDIN
         COPY c FROM STDIN
         COPY c (v) TO STDOUT
         COPY c TO STDOUT
         COPY (SELECT k FROM c ORDER BY k) TO STDOUT
         DELETE FROM c
         SET ROLE bob",
    );
    both.load("COPY c FROM STDIN", b"4\td\tx\n");
    both.results(
        "RESET ROLE; DELETE FROM c WHERE k < 3; TABLE c
         SET ROLE ann
         COPY c (k) TO STDOUT",
    );
}

#[test]
fn copy_loads_a_view_through_its_trigger() {
    let mut both = Servers::start();
    both.results(
        "CREATE TABLE c (k int PRIMARY KEY, n int); CREATE VIEW v AS SELECT DISTINCT k, -n AS m FROM c
         CREATE FUNCTION put() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF NEW.k = 2 THEN RETURN NULL; END IF; INSERT INTO c VALUES (NEW.k, -NEW.m); RETURN NEW; END $$
         CREATE TRIGGER a INSTEAD OF INSERT ON v FOR EACH ROW EXECUTE FUNCTION put()",
    );
    let replies = both.load("COPY v FROM STDIN", b"1\t5\n2\t6\n3\t7\n");
    assert!(replies.contains(&r"C COPY 3\x00".into()), "{replies:?}");
    both.results("SELECT * FROM c ORDER BY k");
}

#[test]
fn a_statement_with_a_shared_plan_keeps_its_errors_and_follows_the_schema() {
    let mut both = Servers::start();
    both.results("CREATE TABLE t (k int PRIMARY KEY, v int, s int2)");
    for k in 0..4 {
        both.results(&format!(
            "INSERT INTO t VALUES ({k}, '0{k}', -{k})
             BEGIN; UPDATE t SET s = s + -{k} WHERE k = {k} RETURNING *; COMMIT
             UPDATE t SET s = {k} WHERE k = 9
             SELECT k FROM t WHERE v = '0{k}'"
        ));
    }
    both.results(
        "UPDATE t SET s = 99999 WHERE k = 9
         SELECT k FROM t WHERE v = 'x'",
    );
    let replies = both.same("an unnamed statement", |client| {
        let sql = "SELECT k FROM t WHERE v = '02'";
        client.run(sql).describe('S', "").sync()
    });
    assert!(
        replies.iter().any(|reply| reply.starts_with('D')),
        "{replies:?}"
    );
    // As text, '02' no longer equals 2.
    both.same("a change of the column's type", |client| {
        client.parse("alter", "ALTER TABLE t ALTER v TYPE text");
        client.bind("", "alter", (0, 0), &[]).execute("", 0).sync()
    });
    let [kernel, _] = &mut both.clients;
    let replies = kernel.bind("", "", (0, 0), &[]).execute("", 0).sync().ask();
    assert_eq!(testkit::raw::kinds(&replies), "2CZ");
}

#[test]
fn copy_loads_and_dumps_each_format() {
    let mut both = Servers::start();
    both.queries("CREATE TABLE t (k int4 PRIMARY KEY, a text, b bytea, d text DEFAULT 'd')");
    let text = "1\ta\\tb\\\\\t\\\\x00ff\t\\N\n2\t\\101\\x42\\q\t\\N\t\n\\.\n";
    assert!(
        both.load("COPY t FROM STDIN", text)
            .contains(&r"C COPY 2\x00".into())
    );
    let csv = "k,a\r\n3,\"x\r\ny\"\r\n4,\"\"\r\n5,\r\n6,a\"b,\"\"c\"\r\n";
    both.load("COPY t (k, a) FROM STDIN (FORMAT csv, HEADER match)", csv);
    let old = "copy public.t (a, k) from stdin with delimiter as '|' null as E'\\x01'";
    both.load(old, "\x01|7\nseven|8");
    both.load(
        "COPY t (k, a, d) FROM STDIN CSV FORCE NOT NULL a FORCE NULL d",
        "9,,\"\"\n",
    );
    let binary =
        b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\x02ab\0\x02\0\0\0\x04\0\0\0\x0a\xff\xff\xff\xff\xff\xff";
    both.load("COPY t (k, a) FROM STDIN (FORMAT binary)", binary);
    let options =
        "|(FORMAT csv, HEADER)|BINARY|CSV QUOTE '''' ESCAPE '\\' FORCE QUOTE *|(HEADER on)";
    for options in options.split('|') {
        both.queries(&format!(
            "COPY (SELECT * FROM t ORDER BY k) TO STDOUT {options}"
        ));
    }
    both.queries(
        "COPY (DELETE FROM t WHERE k > 1 RETURNING 1) TO STDOUT; COPY t (a, k) TO STDOUT; SELECT 1
         COPY (SELECT 1 WHERE false) TO STDOUT BINARY
         COPY (DELETE FROM t) TO STDOUT
         COPY (SELECT 1) FROM STDIN
         COPY nowhere FROM STDIN
         COPY t (k, k) FROM STDIN
         COPY t (nothing) FROM STDIN
         COPY t FROM STDIN (FORMAT xml)
         COPY t FROM STDIN (nonsense)
         COPY t FROM STDIN (QUOTE 'x')
         COPY t FROM STDIN (DELIMITER 'ab')
         COPY t FROM STDIN (DELIMITER 'a')
         COPY t FROM STDIN (FORMAT binary, NULL 'x')
         COPY t FROM STDIN (FORMAT csv, FORMAT csv)
         COPY t (k) TO STDOUT (FORMAT csv, FORCE_QUOTE (a))
         BEGIN READ ONLY; COPY t FROM STDIN
         ROLLBACK",
    );
}

#[test]
fn copy_takes_every_type_and_skips_generated_columns() {
    let mut both = Servers::start();
    both.queries(
        "CREATE TYPE mood AS ENUM ('sad', 'ok')
         CREATE TABLE t (id int4 GENERATED ALWAYS AS IDENTITY PRIMARY KEY, twice int4 GENERATED ALWAYS AS (id * 2) STORED, m mood, ms mood[], n numeric(5, 2), j jsonb, at timestamptz, d date, c char(3), up int4 REFERENCES t)
         SET TIME ZONE 'Europe/Berlin'; COPY t (twice) FROM STDIN
         COPY t (twice) TO STDOUT",
    );
    let row = r#"7,ok,"{sad,ok}",1.005,"{""b"": 1, ""a"": [2]}",2026-07-01 12:00,2026-02-28,x,7"#;
    both.load("SET TIME ZONE 'Europe/Berlin'; COPY t FROM STDIN CSV", row);
    both.queries("COPY t TO STDOUT; SELECT twice, m > 'sad', ms[2] > 'sad' FROM t");
    both.load("COPY t (id, m) FROM STDIN CSV", "8,ok\n9,angry\n");
    // Each row refers to one that arrives much later.
    let rows: String = (10..2000).map(|id| format!("{id},1999\n")).collect();
    both.load("COPY t (id, up) FROM STDIN CSV", rows);
    both.load("COPY t (id, up) FROM STDIN CSV", "1,2\n");
    both.queries("SELECT count(*) FROM t");
}

#[test]
fn a_failed_copy_names_its_line_and_loads_nothing() {
    let mut both = Servers::start();
    both.queries("CREATE TABLE t (k int4 PRIMARY KEY, a varchar(3) NOT NULL CHECK (a <> 'bad'))");
    let good = |keys: std::ops::Range<i32>| keys.map(|k| format!("{k},ok\n")).collect::<String>();
    for (bad, sqlstate) in [
        ("x,ok", "22P02"),
        ("7,ok", "23505"),
        ("0,", "23502"),
        ("0,bad", "23514"),
        ("0,long", "22001"),
        ("0", "22P04"),
        ("0,ok,more", "22P04"),
    ] {
        let data = format!("{}{bad}\n{}", good(1..1500), good(1500..1600));
        let replies = both.load("COPY t FROM STDIN CSV", data);
        assert_eq!(replies[1], format!("E {sqlstate} line 1500"));
    }
    both.same("CopyFail", |client| {
        client
            .query("COPY t FROM STDIN CSV")
            .message('d', b"1,ok\n");
        client.message('f', b"enough\0")
    });
    both.load(
        "INSERT INTO t VALUES (0, ''); COPY t FROM STDIN CSV; SELECT 1 / 0",
        good(1..3),
    );
    both.queries("SELECT count(*) FROM t");
    both.load(
        "BEGIN; COPY t FROM STDIN CSV; SELECT count(*) FROM t",
        good(1..2501),
    );
    both.queries("ROLLBACK; SELECT count(*) FROM t");
    for data in ["1,ok\n", "x,ok\n"] {
        both.same("the extended protocol", |client| {
            client.run("COPY t FROM STDIN CSV").sync();
            client
                .message('d', data.as_bytes())
                .message('c', b"")
                .sync()
        });
        both.same("COPY TO", |client| client.run("COPY t TO STDOUT").sync());
    }
    for (bad, column) in [("x,ok", "k"), ("2,", "a"), ("2,long", "a")] {
        let client = both.clients[0].query("COPY t FROM STDIN CSV");
        let replies = client.message('d', bad.as_bytes()).message('c', b"").ask();
        let context = replies[1].field('W').unwrap();
        assert!(
            context.starts_with(&format!("COPY t, line 1, column {column}")),
            "{context}"
        );
    }
}

#[test]
fn cursors_scroll_and_end_with_their_transaction() {
    let mut both = Servers::start();
    both.queries(
        "DECLARE c CURSOR FOR SELECT 1
         BEGIN; DECLARE c SCROLL CURSOR FOR SELECT generate_series(1, 5) AS n
         FETCH 0 c; FETCH c; FETCH 2 FROM c; FETCH 0 c; MOVE 0 c; FETCH PRIOR IN c; FETCH ALL c
         FETCH NEXT c; FETCH BACKWARD 2 c; FETCH -1 c; FETCH BACKWARD ALL c; FETCH LAST c
         FETCH ABSOLUTE -2 c; FETCH RELATIVE -2 c; MOVE FORWARD 9 c; MOVE ABSOLUTE 0 c; FETCH FIRST c
         FETCH ABSOLUTE 9 c; FETCH RELATIVE 0 c; FETCH ABSOLUTE -9 c; MOVE ALL c
         SAVEPOINT s; DECLARE c CURSOR FOR SELECT 1
         ROLLBACK TO s; DECLARE \"D\" BINARY NO SCROLL CURSOR FOR VALUES (1), (2); FETCH \"D\"
         FETCH PRIOR \"D\"
         ROLLBACK TO s; FETCH \"D\"
         ROLLBACK TO s; FETCH FIRST c; DECLARE h CURSOR WITH HOLD FOR VALUES (1), (2), (3); COMMIT
         FETCH c
         FETCH h
         BEGIN; DECLARE g CURSOR WITH HOLD FOR SELECT 1; FETCH h; ROLLBACK
         FETCH g
         FETCH h; CLOSE h
         CLOSE h
         DECLARE h CURSOR WITH HOLD FOR SELECT 1
         FETCH h; CLOSE ALL; FETCH h
         BEGIN; DECLARE x CURSOR FOR DELETE FROM t
         BEGIN",
    );
    both.same("a cursor with a parameter", |client| {
        client.parse("", "DECLARE p CURSOR FOR SELECT $1::int4 + 1");
        client.bind("", "", (0, 0), &[Some(b"41")]).execute("", 0);
        client.describe('P', "p").run("FETCH ALL p").sync()
    });
}

#[test]
fn cursors_and_portals_compute_only_the_rows_that_are_fetched() {
    let mut both = Servers::start();
    both.results(
        "CREATE TABLE job (id int PRIMARY KEY); INSERT INTO job SELECT generate_series(1, 20)
         CREATE TABLE sent (id int)
         CREATE FUNCTION send(i int) RETURNS int LANGUAGE sql AS 'INSERT INTO sent VALUES (i) RETURNING i'
         CREATE FUNCTION jobs() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM job'
         BEGIN; DECLARE c CURSOR FOR SELECT send(id) FROM job ORDER BY id; SELECT count(*) FROM sent
         FETCH 2 c; MOVE 3 c; SELECT count(*) FROM sent
         SAVEPOINT s; FETCH c; ROLLBACK TO s; FETCH c; SELECT count(*) FROM sent
         DELETE FROM job WHERE id > 18; FETCH ALL c; FETCH c; SELECT count(*) FROM sent; ROLLBACK
         BEGIN; DECLARE c CURSOR FOR SELECT jobs(), (SELECT count(*) FROM job)
         INSERT INTO job VALUES (21); FETCH c; ROLLBACK
         BEGIN; DECLARE c CURSOR FOR SELECT id FROM job ORDER BY id FOR UPDATE; FETCH c
         DELETE FROM job WHERE id = 2; SAVEPOINT s; DELETE FROM job WHERE id = 3; ROLLBACK TO s
         FETCH 2 c; CLOSE c; DECLARE c CURSOR FOR SELECT 6 / (4 - id) FROM job ORDER BY id FOR SHARE
         FETCH 2 c
         FETCH c
         ROLLBACK",
    );
    // A partition's leader reads these rows ahead, and must notice the change of a later one.
    both.results(
        "CREATE TABLE item (q int, id int, PRIMARY KEY (q, id)); INSERT INTO item SELECT 1, generate_series(1, 40)
         CREATE FUNCTION drain(k int, gone int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE n int; total int := 0; BEGIN FOR n IN SELECT id FROM item WHERE q = k ORDER BY id LIMIT 15 FOR UPDATE LOOP total := total + n; DELETE FROM item WHERE q = k AND id IN (n, gone); END LOOP; RETURN total; END $$
         SELECT drain(1, 40)
         SELECT drain(1, 28)",
    );
    let query = "SELECT send(id) FROM job ORDER BY id";
    let count = "SELECT count(*) FROM sent";
    both.same("a row limit in an implicit transaction", |client| {
        client.parse("", query).bind("", "", (0, 0), &[]);
        client.execute("", 1).execute("", 2).sync()
    });
    both.results(count);
    both.results("BEGIN");
    both.same("a portal in parts", |client| {
        client.parse("", query).bind("p", "", (0, 0), &[]);
        client.bind("q", "", (0, 0), &[]).execute("q", 4);
        client.execute("p", 3).run(count).execute("p", 17);
        client.execute("p", 1).execute("p", 0);
        client.run("FETCH 2 q").run(count).sync()
    });
}

#[test]
fn prepared_statements_take_arguments_as_assignments() {
    let mut both = Servers::start();
    both.queries(
        "CREATE TABLE t (k int4 PRIMARY KEY, a text)
         PREPARE put (int4) AS INSERT INTO t VALUES ($1, $2) RETURNING *
         EXECUTE put (1, 'a,)'); EXECUTE put ('2', NULL); EXECUTE put (1 + 1.6, upper('c') || 1)
         EXECUTE put (4, 4); EXECUTE put (1, 'again')
         PREPARE Everything AS SELECT * FROM t ORDER BY k; EXECUTE everything
         BEGIN; EXECUTE put (-5, (ARRAY['x', 'y'])[2]); EXECUTE everything; ROLLBACK
         EXECUTE put (true, '')
         EXECUTE put ('x', '')
         EXECUTE put (1)
         EXECUTE nothing
         PREPARE put AS SELECT 1
         PREPARE q AS SELECT nothing
         PREPARE q AS CREATE TABLE u ()
         PREPARE q (double precision, varchar(3)) AS SELECT $1, $2; EXECUTE q (1, 'long')
         DEALLOCATE put; EXECUTE put (6, '')
         VACUUM ANALYZE t
         VACUUM (ANALYZE, VERBOSE false) t (k), t
         ANALYZE t; ANALYZE nowhere
         VACUUM t; SELECT 1",
    );
    both.same("a statement of PREPARE in Bind", |client| {
        client
            .bind("", "everything", (0, 0), &[])
            .execute("", 0)
            .sync()
    });
}

#[test]
fn a_declared_parameter_does_not_escape_its_domain() {
    let mut both = Servers::start();
    both.queries(
        "CREATE DOMAIN plain AS int4; CREATE DOMAIN recent AS int4 CHECK (VALUE > 1900)
         CREATE DOMAIN known AS int4 NOT NULL; CREATE TYPE \"it's\" AS ENUM ('a')
         PREPARE p (plain, \"it's\", unknown) AS SELECT $1 + 1, $2::text, $3 + 1; EXECUTE p (1, 'a', 2)
         BEGIN; CREATE TYPE new AS (a int4); PREPARE q (new) AS SELECT ($1).a; EXECUTE q ('(3)'); COMMIT
         PREPARE r (nothing) AS SELECT 1",
    );
    for domain in ["recent", "recent[]", "known"] {
        let sql = format!("PREPARE r ({domain}) AS SELECT $1");
        let replies = both.clients[0].query(&sql).ask();
        assert_eq!(describe(&replies[0]), "E 0A000", "{domain}");
    }
}

#[test]
fn bit_strings_addresses_and_citext_have_postgresqls_binary_format() {
    Servers::start().results(
"CREATE EXTENSION citext
         BEGIN; DECLARE c BINARY CURSOR FOR SELECT B'100000011', ''::varbit, '1.2.3.4/8'::inet, '{1::/16}'::cidr[], 'Ab'::citext; FETCH c");
}
