//! A caller's purpose reaches the kernel and the archive.

use testkit::sql::{connect, query};

use super::{SERVE, Server};
use crate::fixture::Fixture;

const MAILS: &str = "SELECT count(mail) AS n FROM customer";

#[tokio::test]
async fn a_purpose_withholds_the_values_of_those_who_opted_out() {
    let fixture = Fixture::start();
    fixture.kernel(include_str!("customers.sql"));
    fixture.home.dbos(&["governance", "purpose", "ads"]);
    fixture.home.dbos(&["governance", "opt-out", "7", "ads"]);
    fixture.history(&["drain"]);
    let for_ads = |sql| fixture.history(&["sql", "--csv", "--purpose", "ads", "-c", sql]);
    assert_eq!(for_ads(MAILS), "n\n99\n");
    assert_eq!(
        for_ads("SELECT id FROM customer WHERE mail = '7@example.com'"),
        "id\n"
    );
    let events = "SELECT count(*) AS n, count(new_row) AS images FROM history.events";
    assert_eq!(for_ads(events), "n,images\n100,0\n");

    let server = Server::start(&mut fixture.command(&SERVE));
    let client = connect(&(server.url("dbos") + "?options=--dbos.purpose%3Dads")).await;
    assert_eq!(query(&client, MAILS).await, "99");
    for (change, expected) in [
        ("SET dbos.purpose = ''", "100"),
        ("RESET dbos.purpose", "99"),
        ("BEGIN; SET dbos.purpose = ''; ROLLBACK", "99"),
        ("BEGIN; SET dbos.purpose = ''; COMMIT; ROLLBACK", "100"),
    ] {
        client.batch_execute(change).await.unwrap();
        assert_eq!(query(&client, MAILS).await, expected);
    }
}
