use dbos_client::{Client, Target};

use super::{Files, SELECT, add};

fn by<'a>(url: &'a str, args: &[&'a str]) -> Vec<&'a str> {
    [args, &["--target", url]].concat()
}

#[test]
fn a_description_belongs_to_its_owner_and_grants_nothing() {
    let files = Files::start();
    let (cluster, home) = (&files.0, &files.0.home);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::connect(&Target::parse(&cluster.url).unwrap()).await;
        dbfs::install_access(&client.unwrap()).await.unwrap();
    });
    cluster.kernel("ALTER TABLE localized_file SET (dbos.provenance = 'reads')");
    cluster.kernel("CREATE USER ann; CREATE USER bob");
    let [ann, bob] = &["ann@", "bob@"].map(|user| cluster.url.replace("dbos@", user));
    files.put_with("/t.csv", "word\nsesame\n", &["--target", ann]);
    files.assert_refused(&by(ann, &add("/t.csv", "")), &["not installed"]);
    cluster.history(&["table", "add", "first", "/t.csv", "--user", "ann"]);
    cluster.history(&by(ann, &add("/t.csv", "")));
    assert!(cluster.history(&by(ann, &SELECT)).contains("sesame"));

    assert_eq!(cluster.history(&by(bob, &["table", "list", "--json"])), "");
    files.assert_refused(&by(bob, &SELECT), &["42P01"]);
    let add_own = by(bob, &["table", "add", "own", "/t.csv", "--user", "ann"]);
    files.assert_refused(&add_own, &["you may not read it"]);

    home.dbos(&by(ann, &["fs", "share", "bob"]));
    files.assert_refused(
        &by(bob, &["table", "remove", "t"]),
        &["must be owner", "42501"],
    );
    files.assert_refused(&by(bob, &add("/t.csv", "--user ann")), &["must be owner"]);
    let change = "UPDATE history.file_table SET path = '/other'; DELETE FROM history.file_table";
    home.dbos(&by(bob, &["sql", "-c", change]));
    assert!(cluster.history(&by(bob, &SELECT)).contains("sesame"));
    let reads = "SELECT count(*) > 0 AS seen FROM dbos.provenance_events \
                 WHERE user_name = 'bob' AND kind = 'read' AND table_name = 'public.localized_file'";
    testkit::wait_until("the read is recorded", || {
        cluster.kernel(reads).lines().last() == Some("t")
    });

    cluster.history(&add_own);
    let give = "UPDATE history.file_table SET owner = 'ann', owner_oid = 'ann'::regrole::oid";
    assert!(
        home.output(&by(bob, &["sql", "-c", give]))
            .stderr
            .contains("row-level security")
    );
    home.dbos(&by(ann, &["fs", "unshare", "bob"]));
    files.assert_refused(
        &by(bob, &["sql", "-c", "SELECT * FROM files.own"]),
        &["you may not read it"],
    );
    cluster.history(&by(bob, &["table", "remove", "own"]));
}
