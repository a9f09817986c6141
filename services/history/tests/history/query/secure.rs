//! The port in front of a cluster with logins.

use std::path::PathBuf;

use testkit::Home;
use testkit::sql::{connect, eventually, query, state, try_connect};

use super::{SERVE, Server};
use crate::fixture::Fixture;

const ANN: &str = "ann:p%26w%2C%40";

pub fn cluster_file(home: &Home, path: &str) -> PathBuf {
    home.path().join("dbos/default").join(path)
}

/// A secure cluster with the users of `users.sql`.
pub fn secure(nodes: u16) -> Fixture {
    let home = Home::new();
    let count = nodes.to_string();
    home.dbos(&[
        "cluster",
        "up",
        "--secure",
        "--nodes",
        &count,
        "--partitions",
        "1",
    ]);
    let [roots, admin] = ["tls/ca.crt", "tls/admin.pem"].map(|path| cluster_file(&home, path));
    let (roots, admin) = (roots.display(), admin.display());
    let tls = format!("sslmode=verify-full&sslrootcert={roots}&sslcert={admin}");
    let url = |n| format!("postgres://dbos@127.0.0.1:{}/dbos?{tls}", home.port() + n);
    let url = (0..nodes).map(url).collect::<Vec<_>>().join(",");
    let fixture = Fixture { home, url };
    fixture.kernel(include_str!("users.sql"));
    fixture
}

#[tokio::test]
async fn a_client_has_its_own_rights_and_never_those_of_the_service() {
    let fixture = secure(1);
    let admin = cluster_file(&fixture.home, "tls/admin.pem")
        .display()
        .to_string();
    let credentials = [("PGSSLCERT", admin.as_str()), ("PGPASSWORD", "p&w,@")];
    let server = Server::start(fixture.command(&SERVE).envs(credentials));

    for login in ["dbos", "ann"] {
        assert!(try_connect(&server.url(login)).await.is_err(), "{login}");
    }
    let with_parameter = dbos_client::url_encode(format!("x&sslcert={admin}"));
    for login in [
        "dbos:",
        "ann:",
        "ann:wrong",
        &format!("dbos:{with_parameter}"),
    ] {
        let refused = try_connect(&server.url(login)).await.unwrap_err();
        assert_eq!(refused.code().unwrap().code(), "28P01", "{login}");
    }

    let ann = connect(&server.url(ANN)).await;
    assert_eq!(
        query(&ann, "SELECT string_agg(owner, ',') FROM note").await,
        "ann"
    );
    assert_eq!(
        state(&ann, "SELECT count(*) FROM secret, shared").await,
        "42501"
    );
    assert_eq!(state(&ann, "SET ROLE dbos").await, "0A000");
    let tables = ann.query("SHOW TABLES", &[]).await.unwrap();
    let lists = |name| tables.iter().any(|row| row.get::<_, &str>(1) == name);
    assert!(lists("note") && !lists("secret"));

    // Both events are in one partition, so the earlier one is archived too.
    let events = "SELECT coalesce(string_agg(table_name, ','), '') FROM history.events";
    let visible = eventually(&ann, events, |names| names.contains("public.shared")).await;
    assert_eq!(visible, "public.shared");
    fixture.kernel("REVOKE SELECT ON shared FROM ann");
    assert_eq!(query(&ann, events).await, "");
}
