//! Exchanges of the extended protocol whose responses must equal PostgreSQL's.

use kernel_db::node::Durability;
use testkit::raw::{Client, Reply};

use crate::cluster::Cluster;

const FAILS: &str = "INSERT INTO t VALUES (1)";
const NUMBERS: &str = "SELECT generate_series(1, 6)";

type Exchange = fn(&mut Client) -> &mut Client;

fn call<'a>(client: &'a mut Client, name: &str) -> &'a mut Client {
    client.bind("", name, (0, 0), &[]).execute("", 0).sync()
}

/// Each is sent in one piece, so its later messages arrive before the earlier ones have run.
const EXCHANGES: [Exchange; 9] = [
    // Parse and Close after an error are skipped.
    |c| {
        c.run(FAILS).parse("a", "SELECT 1").sync();
        call(c.parse("a", "SELECT 2"), "a")
    },
    |c| call(c.run(FAILS).message('C', b"Sa\0").sync(), "a"),
    |c| {
        call(
            c.run(FAILS)
                .run("DEALLOCATE a")
                .run("PREPARE b AS SELECT 3")
                .sync(),
            "a",
        )
    },
    |c| call(c.run(FAILS).parse("", "SELECT 4").sync(), ""),
    |c| {
        call(c, "b").run(FAILS).parse("", "SELECT 5").sync();
        call(c.run("SELECT * FROM t").parse("", "SELECT 6").sync(), "")
    },
    // Execute reads from a cursor.
    |c| {
        c.query(&format!("BEGIN; DECLARE d CURSOR FOR {NUMBERS}"));
        c.describe('P', "d")
            .execute("d", 2)
            .sync()
            .query("FETCH 2 d");
        c.execute("d", 2).execute("d", 2).sync();
        c.bind("d", "a", (0, 0), &[]).sync().query("ROLLBACK")
    },
    // FETCH, MOVE and CLOSE take a portal.
    |c| {
        c.query("BEGIN").parse("n", NUMBERS);
        c.bind("p", "n", (0, 1), &[])
            .bind("q", "n", (0, 0), &[])
            .bind("r", "n", (0, 0), &[]);
        c.execute("p", 1).run("FETCH 2 p").execute("p", 1).sync();
        c.query("FETCH ABSOLUTE 6 p; MOVE 4 q; FETCH ALL q; CLOSE r");
        c.execute("r", 0).sync().query("ROLLBACK")
    },
    |c| {
        c.bind("p", "n", (0, 0), &[])
            .run("FETCH 1 p")
            .sync()
            .query("FETCH 1 p")
    },
    // An error before them leaves a held cursor as it is.
    |c| {
        c.query(&format!("DECLARE h CURSOR WITH HOLD FOR {NUMBERS}"));
        c.run(FAILS)
            .run("FETCH 1 h")
            .sync()
            .run(FAILS)
            .execute("h", 1)
            .sync();
        c.run(FAILS).message('C', b"Ph\0").sync().query("FETCH 1 h")
    },
];

/// The responses up to the row of a final query, without the texts that may differ.
fn transcript(client: &mut Client, exchange: Exchange) -> Vec<String> {
    exchange(client).query("SELECT 'end'").send();
    let mut lines = Vec::new();
    loop {
        let reply: Reply = client.reply().unwrap();
        lines.push(match reply.kind {
            'D' if reply.body.ends_with(b"end") => break,
            'E' => reply.field('C').unwrap(),
            'D' | 'C' | 'Z' => format!("{} {:?}", reply.kind, reply.text()),
            kind => kind.to_string(),
        });
    }
    client.until_ready();
    lines
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pipelines_portals_and_cursors_respond_as_postgresql_does() {
    let cluster = Cluster::steady(1, 1, 1, Durability::Memory);
    let postgres = testkit::postgres(&[]);
    cluster.ready(&cluster.connect(1).await).await;
    let servers = [
        (cluster.address(1).port(), "dbos"),
        (postgres.port(), "postgres"),
    ];
    let [mut node, mut oracle] = servers.map(|(port, user)| {
        let mut client = Client::connect_with(port, &[("user", user)]);
        client
            .socket
            .set_read_timeout(Some(testkit::PATIENCE))
            .unwrap();
        client.query("CREATE TABLE t (k int PRIMARY KEY)").ask();
        client.query(FAILS).ask();
        client
    });
    for (n, exchange) in EXCHANGES.into_iter().enumerate() {
        let expected = transcript(&mut oracle, exchange);
        assert_eq!(transcript(&mut node, exchange), expected, "exchange {n}");
    }
}
