//! The default alert `mass-delete` counts what a user would call deleted.

use crate::site::Site;

const COUNTED: &str = "SELECT coalesce(sum(amount), 0)::int8 FROM provenance.alert_count
    WHERE name = 'mass-delete'";

#[test]
fn renamed_and_replaced_files_do_not_count_and_dropped_tables_do() {
    let site = Site::new("--nodes 1 --partitions 2 --durability memory");
    site.run("install");
    site.run("provenance alert add mass-delete --window 1h");
    let counted = || {
        site.run("provenance alert run");
        site.value("default", COUNTED)
    };
    std::fs::create_dir_all(site.path("tree/inner")).unwrap();
    for name in ["a", "b", "inner/c"] {
        std::fs::write(site.path("tree").join(name), name).unwrap();
    }
    for line in [
        "fs put -r tree /t1",
        "fs mv /t1 /t2",
        "fs put --force tree/b /t2/a",
    ] {
        site.run(line);
        assert_eq!(counted(), 0, "{line}");
    }
    site.run("fs rm /t2/b");
    assert_eq!(counted(), 1);
    site.run("fs rm -r /t2");
    assert_eq!(counted(), 3);

    site.sql(
        "default",
        "CREATE TABLE plain (id int); CREATE SCHEMA shop;
         CREATE TABLE shop.sale (id int) WITH (dbos.provenance = 'writes')",
    );
    site.sql("default", "DROP TABLE plain; DROP SCHEMA shop CASCADE");
    testkit::wait_until("the dropped table to count", || counted() != 3);
    assert_eq!(counted(), 1_000_000_003);
    let fired = "SELECT fired FROM provenance.alert WHERE name = 'mass-delete'";
    assert_eq!(site.value("default", fired), 1);
}
