//! All commands read the same spellings of times and durations.

use std::fs;

use testkit::Home;

use super::Site;

#[test]
fn commands_share_their_times_and_name_their_zone() {
    let site = Site { home: Home::new() };
    fs::create_dir(site.path("")).unwrap();
    for (command, zone) in [
        ("run", "local"),
        ("provenance undo", "local"),
        ("topic replay", "local"),
        ("provenance who", "UTC"),
        ("fs restore", "UTC"),
        ("fs mount", "UTC"),
        ("cluster rollback", "UTC"),
        ("replay calls", "UTC"),
    ] {
        assert!(
            site.ok(&format!("{command} --help")).contains(zone),
            "{command}"
        );
    }
    site.ok("up --nodes 1 --partitions 2 --no-dashboard");
    site.assert_fails("task wait 99 --timeout 00:00:01", 4, "99");
    site.ok("replay calls --from '1h30m ago'");

    let undo = "TZ=JST-9 dbos provenance undo --user dbos --dry-run --since '2020-01-31 14:00'";
    let told = site.sh(&format!("{undo} || true"));
    assert!(
        told.contains("from 2020-01-31T14:00:00.000000+09:00 until now"),
        "{told}"
    );

    site.sh("echo old > f; dbos fs put f /f; date -u '+%F %T.%6N' > then; echo new > f; dbos fs put --force f /f");
    let then = site.read("then").trim().to_owned();
    let told = site.sh(&format!("TZ=UTC dbos fs restore /f --to '{then}'"));
    assert!(
        told.contains(&format!("{}Z", then.replace(' ', "T"))),
        "{told}"
    );
    assert_eq!(site.sh("dbos fs cat /f"), "old\n");
    site.assert_fails("fs restore /f --to 1ms", 0, "restoring the state of");
    let told = site.sh("TZ=JST-9 dbos cluster rollback --to 1ms --yes");
    assert!(told.contains("+09:00)"), "{told}");
}
