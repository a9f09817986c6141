//! `--zone` of `up`, `cluster add`, `init` and `join`.

use testkit::{Home, wait_until};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn until_zones(home: &Home, expected: &str) {
    let sql = "SELECT string_agg(node_id || '=' || coalesce(zone, '?'), ' ' ORDER BY node_id) FROM dbos.zones";
    wait_until(expected, || {
        home.output(&["sql", "-c", sql]).stdout.contains(expected)
    });
}

#[test]
fn nodes_take_their_zones_at_creation_when_added_and_between_starts() {
    let home = Home::new();
    home.dbos(&words("cluster up --partitions 1 --zone a,b"));
    home.dbos(&words("cluster add --zone c"));
    until_zones(&home, "1=a 2=b 3=a 4=c");
    let change = words("cluster up --zone a,b,,d");
    assert!(
        home.output(&change)
            .stderr
            .contains("is running with other settings")
    );
    home.dbos(&["down"]);
    home.dbos(&change);
    until_zones(&home, "1=a 2=b 3=? 4=d");
}

#[test]
fn machines_name_their_zones() {
    let (first, second) = (Home::new(), Home::new());
    let [one, two] = [&first, &second].map(|home| format!("127.0.0.1:{}", home.port()));
    let invitation = first.dbos(&words(&format!(
        "cluster init --listen {one} --partitions 1 --zone east"
    )));
    let token = invitation.lines().last().unwrap();
    second.dbos(&words(&format!(
        "cluster join {one} --listen {two} --zone west --token {token}"
    )));
    until_zones(&first, "1=east 2=west");
    assert_eq!(
        first.output(&words("cluster add --zone north")).code,
        Some(2)
    );
}

#[test]
fn bad_zones_are_refused_before_a_cluster_is_created() {
    let home = Home::new();
    for (zones, message) in [
        ("a b", "letters, digits"),
        ("a,b,c,d", "4 zones for 3 nodes"),
    ] {
        let ended = home.output(&["cluster", "up", "--zone", zones]);
        assert_eq!(ended.code, Some(2));
        assert!(ended.stderr.contains(message), "{}", ended.stderr);
        assert!(!home.path().join("dbos/default").exists());
    }
}
