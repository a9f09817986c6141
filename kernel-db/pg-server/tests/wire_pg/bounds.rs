//! Bad input and bounds: a clear error, and the server lives on.

use std::io::{Read, Write};

use kernel_base::unsent::Unsent;
use kernel_pg_server::{Budget, Limits};
use proptest::prelude::*;

use crate::backend::{Server, until};
use crate::raw::{Client, kinds, sqlstate, startup};

#[test]
fn one_connection_too_many_is_told_so() {
    let server = Server::with(Limits {
        connections: 2,
        ..Limits::default()
    });
    let first = Client::connect(server.port);
    let mut second = Client::connect(server.port);
    let mut third = Client::open(server.port);
    third
        .socket
        .write_all(&startup(3 << 16, &[("user", "u")]))
        .unwrap();
    let replies = third.until_closed();
    assert_eq!(
        (kinds(&replies).as_str(), sqlstate(&replies).as_str()),
        ("E", "53300")
    );
    assert_eq!(kinds(&second.query("put 1").ask()), "CZ");
    drop(first);
    server.handle.until("one left", |log| log.connected == 1);
    assert_eq!(
        kinds(&Client::connect(server.port).query("put 1").ask()),
        "CZ"
    );
}

#[test]
fn a_message_too_long_names_the_bound() {
    let server = Server::with(Limits {
        message_bytes: 1_000,
        ..Limits::default()
    });
    let mut client = Client::connect(server.port);
    client.run("put 1").sync().query(&"x".repeat(1_001)).send();
    let replies = client.replies(6);
    assert_eq!(kinds(&replies), "12CZEZ");
    assert_eq!(replies[4].field('C').as_deref(), Some("54000"));
    assert!(replies[4].field('M').unwrap().contains("1000 bytes"));

    // The client can send all of a parameter that exceeds the sockets' buffers.
    let parameter = vec![b'x'; 32 << 20];
    client
        .parse("", "put 1")
        .bind("", "", (0, 0), &[Some(&parameter)]);
    let replies = client.execute("", 0).sync().ask();
    assert_eq!(
        (kinds(&replies), sqlstate(&replies)),
        ("1EZ".into(), "54000".into())
    );
    assert_eq!(kinds(&client.query("put 1").ask()), "CZ");

    client.socket.write_all(b"Q\x7f\xff\xff\xff").unwrap();
    assert_eq!(sqlstate(&client.until_closed()), "54000");
}

const LARGE: usize = 1 << 20;

/// A `put` with a comment that makes its message `LARGE` bytes long.
fn large_query(client: &mut Client) -> &mut Client {
    let comment = "x".repeat(LARGE - "put 1 -- ".len() - 6);
    client.query(&format!("put 1 -- {comment}"))
}

#[test]
fn requests_of_all_connections_have_one_budget() {
    let requests = Budget::new(4 * LARGE);
    let server = Server::with(Limits {
        requests: requests.clone(),
        ..Limits::default()
    });
    let half = |_| {
        let mut client = Client::connect(server.port);
        large_query(&mut client);
        let rest = client.out.split_off(LARGE / 2);
        client.send();
        client.out = rest;
        client
    };
    let mut halves: Vec<Client> = (0..4).map(half).collect();
    until("all are received", || requests.used() == 4 * LARGE);

    let mut other = Client::connect(server.port);
    let refused = large_query(&mut other).ask();
    assert_eq!(
        (kinds(&refused).as_str(), sqlstate(&refused).as_str()),
        ("EZ", "53200")
    );
    // What is small passes, before and behind what is refused; the rest of a refused transaction is skipped.
    let long = "x".repeat(LARGE);
    let replies = other
        .run("put 1")
        .sync()
        .run(&long)
        .sync()
        .run("put 2")
        .sync()
        .ask();
    assert_eq!(kinds(&replies), "12CZ");
    let refused = other.until_ready();
    assert_eq!(
        (kinds(&refused).as_str(), sqlstate(&refused).as_str()),
        ("EZ", "53200")
    );
    assert_eq!(kinds(&other.until_ready()), "12CZ");
    assert_eq!(server.handle.log().submitted, ["put 1", "put 2"]);
    assert_eq!(requests.used(), 4 * LARGE, "nothing is kept of the others");

    // Who hangs up makes room, and who is answered.
    drop(halves.pop());
    until("one is gone", || requests.used() == 3 * LARGE);
    assert_eq!(kinds(&large_query(&mut other).ask()), "CZ");
    for half in &mut halves {
        assert_eq!(kinds(&half.ask()), "CZ");
    }
    assert_eq!(requests.used(), 0);
}

#[test]
fn a_connection_waits_for_its_own_answers_before_it_is_refused() {
    let requests = Budget::new(LARGE);
    let server = Server::with(Limits {
        requests: requests.clone(),
        ..Limits::default()
    });
    server.handle.log().gate = Some(0);
    let mut client = Client::connect(server.port);
    for _ in 0..3 {
        large_query(&mut client);
    }
    let mut socket = client.socket.try_clone().unwrap();
    let out = std::mem::take(&mut client.out);
    let sender = std::thread::spawn(move || socket.write_all(&out).unwrap());
    server
        .handle
        .until("one runs", |log| log.submitted.len() == 1);
    assert_eq!(requests.used(), LARGE);
    server.handle.log().gate = None;
    for _ in 0..3 {
        assert_eq!(kinds(&client.until_ready()), "CZ");
    }
    sender.join().unwrap();
}

#[test]
fn portals_and_the_rest_of_their_results_have_a_budget() {
    let kept = Budget::new(200 << 10);
    let server = Server::with(Limits {
        kept: kept.clone(),
        ..Limits::default()
    });
    let mut client = Client::connect(server.port);
    client.parse("s", "rows 4000").sync().ask();
    let statement = kept.used();
    let first = |client: &mut Client, portal: &str| {
        client
            .bind(portal, "s", (0, 0), &[])
            .execute(portal, 1)
            .sync()
            .ask()
    };
    client.query("BEGIN").ask();
    assert_eq!(kinds(&first(&mut client, "a")), "2DsZ");
    assert!(kept.used() > 100 << 10, "{}", kept.used());
    let refused = first(&mut client, "b");
    assert_eq!(
        (kinds(&refused).as_str(), sqlstate(&refused).as_str()),
        ("2EZ", "53200")
    );
    client.query("ROLLBACK").ask();
    assert_eq!(kept.used(), statement);

    // What was fetched is not kept, and what is closed takes nothing.
    client.query("BEGIN").ask();
    first(&mut client, "a");
    let rest = client.execute("a", 0).sync().ask();
    assert_eq!(rest.len(), 3_999 + 2);
    assert_eq!(kinds(&first(&mut client, "b")), "2DsZ");
    client
        .message('C', b"Pa\0")
        .message('C', b"Pb\0")
        .sync()
        .ask();
    assert_eq!(kept.used(), statement + (2 << 10), "the block's own");

    // Shown before the end of an implicit transaction, too.
    client.query("COMMIT").ask();
    client.bind("a", "s", (0, 0), &[]).execute("a", 1);
    client.bind("b", "s", (0, 0), &[]).execute("b", 1);
    let refused = client.flush().sync().ask();
    assert_eq!(sqlstate(&refused), "53200", "{}", kinds(&refused));
    assert_eq!(kept.used(), statement);
}

#[test]
fn results_that_wait_for_the_end_of_a_message_have_a_budget() {
    let unsent = Unsent::new(LARGE);
    let server = Server::with(Limits {
        unsent: unsent.clone(),
        ..Limits::default()
    });
    let mut client = Client::connect(server.port);
    client.query("BEGIN").ask();
    client.parse("s", "rows 4000");
    for _ in 0..50 {
        client.bind("", "s", (0, 0), &[]).execute("", 0);
    }
    let replies = client.sync().ask();
    assert_eq!(sqlstate(&replies), "53200");
    let shown = kinds(&replies).matches('C').count();
    assert!((1..50).contains(&shown), "{shown}");
    until("all is written", || unsent.used() == 0);
    client.query("ROLLBACK").ask();
    assert_eq!(client.query("rows 4000").ask().len(), 4_000 + 3);
}

#[test]
fn what_explicit_transactions_must_remember_has_a_budget() {
    let kept = Budget::new(200 << 10);
    let server = Server::with(Limits {
        kept: kept.clone(),
        ..Limits::default()
    });
    let [mut first, mut second] = [(); 2].map(|()| Client::connect(server.port));
    first.query("BEGIN").ask();
    second.query("BEGIN").ask();
    for _ in 0..100 {
        assert_eq!(kinds(&first.query("put 1").ask()), "CZ");
        assert_eq!(kinds(&second.query("put 1").ask()), "CZ");
    }
    assert_eq!(kept.used(), 200 << 10);
    assert_eq!(sqlstate(&first.query("put 1").ask()), "53200");
    first.query("ROLLBACK").ask();
    assert_eq!(kinds(&second.query("put 1").ask()), "CZ");
    second.query("COMMIT").ask();
    assert_eq!(kept.used(), 0);
}

#[test]
fn too_many_statements_in_one_transaction_name_the_bound() {
    let server = Server::start();
    let mut client = Client::connect(server.port);
    client.parse("s", "put 1");
    for _ in 0..10_001 {
        client.bind("", "s", (0, 0), &[]).execute("", 0);
    }
    let replies = client.sync().ask();
    assert_eq!(sqlstate(&replies), "54000");
    assert!(server.handle.log().submitted.is_empty());
    assert_eq!(kinds(&client.query("put 1").ask()), "CZ");
}

#[test]
fn broken_messages_end_the_connection_after_earlier_replies() {
    let server = Server::start();
    for (kind, body) in [
        ('?', &b""[..]),
        ('P', b"no end"),
        ('E', b"\0\0"),
        ('B', b"\0\0\0\x09"),
        ('S', b"x"),
    ] {
        let mut client = Client::connect(server.port);
        client.run("put 1").sync().message(kind, body).send();
        let replies = client.until_closed();
        assert_eq!(kinds(&replies), "12CZE", "{kind}");
        let error = &replies[4];
        assert_eq!(
            (error.field('C').as_deref(), error.field('S').as_deref()),
            (Some("08P01"), Some("FATAL"))
        );
    }
    let mut client = Client::connect(server.port);
    assert_eq!(sqlstate(&client.message('F', b"").ask()), "0A000");
    assert_eq!(
        sqlstate(&client.message('Q', b"put '\xff'\0").ask()),
        "22021"
    );
    assert_eq!(
        kinds(&client.message('d', b"copy data").query("put 1").ask()),
        "CZ"
    );
}

#[test]
fn bad_startups_are_refused() {
    let server = Server::start();
    let short = [0, 0, 0, 4, 0, 0, 0, 0].to_vec();
    let huge = [0x7f, 0, 0, 0, 0, 3, 0, 0].to_vec();
    for (packet, state) in [
        (startup(2 << 16, &[]), "0A000"),
        (startup(3 << 16, &[]), "28000"),
        (
            startup(3 << 16, &[("user", "u"), ("nonsense", "1")]),
            "42704",
        ),
        (short, "08P01"),
        (huge, "08P01"),
    ] {
        let mut client = Client::open(server.port);
        client.socket.write_all(&packet).unwrap();
        assert_eq!(sqlstate(&client.until_closed()), state);
    }
}

#[test]
fn a_client_that_never_starts_is_closed() {
    let server = Server::with(Limits {
        startup: std::time::Duration::from_millis(50),
        ..Limits::default()
    });
    let mut client = Client::open(server.port);
    client.socket.write_all(&[0, 0]).unwrap();
    assert!(client.reply().is_none());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, failure_persistence: None, ..ProptestConfig::default() })]

    /// Thirty-two connections a case, each sent something else that is no protocol.
    #[test]
    fn random_bytes_never_stop_the_server(seeds in proptest::collection::vec(
        (any::<bool>(), proptest::collection::vec(any::<u8>(), 0..300)), 32)
    ) {
        let server = Server::start();
        for (started, bytes) in &seeds {
            let mut client = if *started { Client::connect(server.port) } else { Client::open(server.port) };
            // The server may close before everything is written.
            let _ = client.socket.write_all(bytes);
            let _ = client.socket.shutdown(std::net::Shutdown::Write);
            let _ = client.socket.read_to_end(&mut Vec::new());
        }
        prop_assert_eq!(kinds(&Client::connect(server.port).query("put 1").ask()), "CZ");
    }

    /// Well-formed messages in any order: every Sync and Query is answered by one ReadyForQuery.
    #[test]
    fn any_order_of_messages_is_answered(choice in proptest::collection::vec(0u8..12, 1..60)) {
        let server = Server::start();
        let mut client = Client::connect(server.port);
        let mut skipping_may_hide = 0;
        for n in &choice {
            match n {
                0 => client.parse("s", "rows 3"),
                1 => client.parse("", "put 1"),
                2 => client.bind("", "", (0, 0), &[]),
                3 => client.bind("p", "s", (1, 1), &[]),
                4 => client.execute("", 0),
                5 => client.execute("p", 1),
                6 => client.describe('P', "p"),
                7 => client.describe('S', "s"),
                8 => client.message('C', b"Ps\0"),
                9 => client.flush(),
                10 => { skipping_may_hide += 1; client.query("put 1; rows 1") }
                _ => client.sync(),
            };
        }
        let syncs = choice.iter().filter(|n| **n == 11).count();
        client.sync().message('X', b"").send();
        let replies = client.until_closed();
        let ready = kinds(&replies).matches('Z').count();
        prop_assert!((syncs + 1..=syncs + 1 + skipping_may_hide).contains(&ready));
        prop_assert_eq!(replies.last().map(|r| r.kind), Some('Z'));
    }
}
