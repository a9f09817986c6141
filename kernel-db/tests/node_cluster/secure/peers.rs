//! Mutual TLS between nodes, and the rotation of certificates.

use std::sync::Arc;

use kernel_db::node::NodeConfig;
use kernel_db::node::admin::Administration;
use kernel_db::wire::peer::{Answer, FrameReader, answer, frame, from_failure};
use pg_wire::Socket;
use pg_wire::tls::{TlsStream, node_name};
use testkit::tls::{Authority, Credential, install, write_private};
use testkit::wait_until;
use tokio::net::TcpStream;

use super::{Secure, refusal};
use crate::cluster::{eventually, query};

const SETUP: &str = "CREATE TABLE t (k int PRIMARY KEY, v text); CREATE USER ann PASSWORD 'first'";

/// Why node 1 refuses a peer with this certificate.
async fn peer_refusal(secure: &Secure, own: Option<&Credential>) -> String {
    let tcp = TcpStream::connect(secure.cluster.nodes[0].peer).await;
    let config = Arc::new(secure.authority.client(own));
    let stream = TlsStream::connect(config, node_name(), tcp.unwrap()).await;
    let mut frames = FrameReader::new(Socket::Tls(stream.unwrap()));
    let first = frames.next().await.unwrap();
    let Some(frame::Body::Answer(Answer {
        body: Some(answer::Body::Failure(failure)),
        ..
    })) = first
    else {
        panic!("{first:?}");
    };
    assert!(frames.next().await.unwrap().is_none());
    from_failure(failure).message().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_peer_port_serves_only_nodes() {
    let (secure, _admin) = Secure::start(1, SETUP).await;
    let (authority, foreign) = (&secure.authority, Authority::generate());
    for (own, cause) in [
        (None, "is missing"),
        (
            Some(authority.user("dbos")),
            "belongs to a user, not to a node",
        ),
        (
            Some(authority.user("node.dbos.invalid")),
            "belongs to a user, not to a node",
        ),
        (Some(authority.expired("node")), "has expired"),
        (Some(foreign.node()), "is not signed by a trusted authority"),
    ] {
        let wanted = format!("the caller's certificate {cause}");
        assert_eq!(peer_refusal(&secure, own.as_ref()).await, wanted);
    }
    let config = NodeConfig::load(&secure.cluster.configs().path(1)).unwrap();
    let ask = async |tls_dir| {
        let config = &NodeConfig {
            tls_dir,
            ..config.clone()
        };
        let (node, address) = (1, secure.cluster.nodes[0].peer);
        Administration {
            config,
            node,
            address,
        }
        .progress()
        .await
    };
    assert_eq!(ask(secure.tls_dir(1)).await.unwrap().nodes, [1]);
    let plain = ask("".into()).await.unwrap_err();
    assert_eq!(plain.message(), "the node requires TLS on its peer port");
    install(&secure.tls_dir(9), &foreign.pem(), &foreign.node());
    assert_eq!(
        ask(secure.tls_dir(9)).await.unwrap_err().message(),
        "the other node's certificate is not signed by a trusted authority"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn three_nodes_replicate_while_their_authority_is_replaced() {
    let (mut secure, admin) = Secure::start(3, SETUP).await;
    for node in 1..=3 {
        query(&admin, &format!("ALTER ROLE ann PASSWORD 'at {node}'")).await;
        let more = format!("user=ann password='at {node}'");
        secure.login(node, &more, None).await.unwrap();
        let insert = format!(
            "INSERT INTO t SELECT {node} * 10 + g, repeat('x', 200000) FROM generate_series(1, 4) g"
        );
        query(&secure.admin(node).await, &insert).await;
    }

    write_private(&secure.tls_dir(1).join("node.pem"), "half a file");
    let count = |secure: &Secure, text: &str| secure.cluster.logs().matches(text).count();
    wait_until("the warning", || {
        count(&secure, "keeping the old certificates") == 1
    });
    let old_user = secure.authority.user("dbos");
    secure.login(1, "user=dbos", Some(&old_user)).await.unwrap();

    secure.authority = Authority::generate();
    for node in 1..=3 {
        let authority = &secure.authority;
        install(&secure.tls_dir(node), &authority.pem(), &authority.node());
    }
    wait_until("the reloads", || {
        count(&secure, "loaded new certificates") == 3
    });
    let login = secure.login(1, "user=dbos", Some(&old_user)).await;
    assert!(refusal(login).ends_with("is not signed by a trusted authority"));

    // A restarted node connects to the others, and they to it, with the new certificates.
    assert_eq!(secure.cluster.stop(3), Some(0));
    secure.cluster.spawn(3);
    let third = secure.admin(3).await;
    eventually(&third, "SELECT sum(length(v)) FROM t", |sum| {
        sum == "2400000"
    })
    .await;
    assert_eq!(secure.cluster.stop(2), Some(0));
    let insert = "INSERT INTO t VALUES (1), (2), (3), (4) ON CONFLICT DO NOTHING";
    eventually(&admin, insert, |_| true).await;
    assert_eq!(query(&third, "SELECT count(*) FROM t").await, "16");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn without_a_majority_only_the_superusers_certificate_logs_in() {
    let mut secure = Secure::prepare(3);
    secure.cluster.configs().set(1, "leader_wait_ms = 100");
    secure.cluster.spawn(1);
    assert_eq!(query(&secure.admin(1).await, "SELECT user").await, "dbos");
    let ann = secure.authority.user("ann");
    for (more, own) in [("user=dbos password=x", None), ("user=ann", Some(&ann))] {
        let login = secure.login(1, more, own).await;
        assert_eq!(refusal(login), "57P03 logins cannot be checked now");
    }
}
