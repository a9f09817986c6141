//! `dbos snapshot`, and the commands that take a snapshot's name.

use crate::site::Site;

#[test]
fn a_name_works_wherever_a_time_does() {
    let site = Site::new("--nodes 1 --partitions 2");
    site.run("fs install");
    let content: Vec<u8> = (0..3_000_000_u32).map(|n| (n % 251) as u8).collect();
    std::fs::write(site.path("large"), &content).unwrap();
    site.run("fs put large /large");
    site.sql("default", "CREATE TABLE t AS SELECT 7 AS v");
    let stamp = site.json("snapshot create nightly --expires 7d")["stamp"].clone();
    site.run("fs rm /large");
    site.sql("default", "DROP TABLE t");

    let listed = site.json("snapshot list");
    assert_eq!(
        (&listed["name"], &listed["stamp"]),
        (&"nightly".into(), &stamp)
    );
    assert!(site.run("snapshot list").contains("nightly"));
    site.run("fs restore /large --to nightly");
    site.run("fs get /large copy");
    assert!(std::fs::read(site.path("copy")).unwrap() == content);
    site.run("cluster rollback --to nightly --table t --yes");
    assert_eq!(site.value("default", "SELECT v FROM t"), 7);

    site.refused("snapshot create nightly", 1, "already exists");
    site.refused("snapshot create yesterday", 2, "is a time");
    site.run("snapshot rm nightly");
    site.refused("snapshot rm nightly", 1, "does not exist");
    site.refused("fs restore /large --to nightly", 1, "name of a snapshot");
    site.refused(
        "cluster rollback --to nightly --yes",
        1,
        "name of a snapshot",
    );

    assert!(site.json("snapshot schedule")["schedule"].is_null());
    site.run("snapshot schedule --every 1h --keep 3");
    assert_eq!(site.json("snapshot schedule")["schedule"]["every_s"], 3600);
    site.refused("snapshot schedule --every 1h --keep 0", 1, "from 1 to 255");
    assert!(site.json("snapshot schedule --off")["schedule"].is_null());
}

#[test]
fn every_node_knows_a_snapshot_by_its_stamp_and_a_restore_releases_its_hold() {
    let site = Site::new("--nodes 3 --partitions 2");
    site.run("fs install");
    std::fs::write(site.path("large"), vec![7; 5 << 20]).unwrap();
    site.run("fs put large /large");
    site.run("fs mkdir /empty");
    site.run("snapshot create before");
    // One more than the holds of a cluster.
    for _ in 0..65 {
        site.run("fs restore /empty --to before");
    }
    site.run("cluster rollback --to before --yes");

    site.run("snapshot create small");
    site.run("cluster repartition 4");
    site.run("fs rm /large");
    site.run("fs restore /large --to small");
    site.run("fs get /large copy");
    assert!(std::fs::read(site.path("copy")).unwrap() == vec![7; 5 << 20]);
}
