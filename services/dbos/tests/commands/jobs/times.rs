//! All commands read the same spellings of times and durations.

use std::fs;

use testkit::Home;

use super::Site;

#[test]
fn commands_share_their_times_and_guess_no_zone() {
    let site = Site { home: Home::new() };
    fs::create_dir(site.path("")).unwrap();
    site.ok("up --nodes 1 --partitions 2 --no-dashboard");
    site.assert_fails("task wait 99 --timeout 00:00:01", 4, "99");
    site.ok("replay calls --from '1h30m ago'");

    for command in [
        "run --at",
        "job submit --at",
        "job update 1 --at",
        "topic replay g --from-time",
        "provenance undo --user dbos --yes --since",
        "provenance undo --user dbos --yes --since 1h --until",
        "provenance who /f --since",
        "replay calls --from",
        "replay calls --to",
        "fs restore /f --to",
        "fs mount . --as-of",
        "cluster rollback --yes --to",
        "backup restore store --to",
    ] {
        let told = site.sh(&format!(
            "TZ=JST-9 dbos {command} '2020-01-31 14:00' 2>&1 || echo code $?"
        ));
        let spellings = "2020-01-31T14:00:00+09:00 for local time, or 2020-01-31T14:00:00Z for UTC";
        assert!(told.contains(spellings), "{command}: {told}");
        assert!(told.contains("code 2"), "{command}: {told}");
    }
    for (zone, stored) in [
        ("Asia/Tokyo", r#""time_zone":"Asia/Tokyo""#),
        (
            ":/usr/share/zoneinfo/Asia/Tokyo",
            r#""time_zone":"Asia/Tokyo""#,
        ),
        ("UTC0", r#""time_zone":"UTC""#),
        ("JST-9", "pass --time-zone"),
    ] {
        let add = format!("TZ={zone} dbos cron add night @yearly --json -- true");
        let told = site.sh(&format!("{add} && dbos cron rm night || true"));
        assert!(told.contains(stored), "{zone}: {told}");
    }

    let undo = "TZ=JST-9 dbos provenance undo --user dbos --dry-run --since '2020-01-31 14:00+09'";
    let told = site.sh(&format!("{undo} || true"));
    assert!(
        told.contains("from 2020-01-31T14:00:00.000000+09:00 until now"),
        "{told}"
    );

    site.sh("echo old > f; dbos fs put f /f; date -u '+%F %T.%6N' > then; echo new > f; dbos fs put --force f /f");
    let then = site.read("then").trim().to_owned();
    let told = site.sh(&format!("TZ=UTC dbos fs restore /f --yes --to '{then}'"));
    assert!(
        told.contains(&format!("{}Z", then.replace(' ', "T"))),
        "{told}"
    );
    assert_eq!(site.sh("dbos fs cat /f"), "old\n");
    site.assert_fails("fs restore /f --yes --to 1ms", 0, "restoring the state of");
    let told = site.sh("TZ=JST-9 dbos cluster rollback --to 1ms --yes");
    assert!(told.contains("+09:00)"), "{told}");
}
