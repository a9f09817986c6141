//! Cron lines, time zones, and that a due time fires once.

use futures::future::join_all;
use serde_json::json;

use super::{Pool, on_both_engines};

/// A line, a zone, and a time in UTC followed by the due times after it.
const CASES: [(&str, &str, &[&str]); 15] = [
    // The hour after midnight is repeated.
    (
        "*/30 * * * *",
        "America/Havana",
        &[
            "2024-11-03 03:30",
            "2024-11-03 04:00",
            "2024-11-03 04:30",
            "2024-11-03 05:00",
        ],
    ),
    // The clocks go from 02:00 to 02:30.
    (
        "15 * * * *",
        "Australia/Lord_Howe",
        &["2030-10-05 14:45", "2030-10-05 16:15"],
    ),
    (
        "*/20 9-10 * * mon-fri",
        "UTC",
        &["2030-01-04 10:30", "2030-01-04 10:40", "2030-01-07 09:00"],
    ),
    (
        "@monthly",
        "Asia/Kolkata",
        &["2030-01-15 00:00", "2030-01-31 18:30", "2030-02-28 18:30"],
    ),
    (
        "0 0 29 feb *",
        "UTC",
        &["2029-01-01 00:00", "2032-02-29 00:00"],
    ),
    // The day or the weekday may match.
    (
        "0 0 13 * 5",
        "UTC",
        &["2030-01-10 00:00", "2030-01-11 00:00", "2030-01-13 00:00"],
    ),
    (
        "0 0 * * 7",
        "UTC",
        &["2030-01-01 00:00", "2030-01-06 00:00"],
    ),
    // 02:30 is skipped in March and repeated in October. It fires once on both days.
    (
        "30 2 * * *",
        "Europe/Berlin",
        &["2030-03-30 02:00", "2030-03-31 01:30", "2030-04-01 00:30"],
    ),
    (
        "30 2 * * *",
        "Europe/Berlin",
        &["2030-10-26 02:00", "2030-10-27 01:30", "2030-10-28 01:30"],
    ),
    (
        "30 * * * *",
        "Europe/Berlin",
        &["2030-10-27 00:00", "2030-10-27 00:30", "2030-10-27 01:30"],
    ),
    // A * in the minute follows real time through the repeated hour, and past the skipped one.
    (
        "*/30 0-5 * * *",
        "Europe/Berlin",
        &[
            "2027-10-30 23:30",
            "2027-10-31 00:00",
            "2027-10-31 00:30",
            "2027-10-31 01:00",
        ],
    ),
    (
        "*/30 2 * * *",
        "Europe/Berlin",
        &["2027-03-27 01:30", "2027-03-29 00:00"],
    ),
    // The skipped 02:30 moves to 03:30, which is due too.
    (
        "30 2,3 * * *",
        "Europe/Berlin",
        &[
            "2027-03-28 00:00",
            "2027-03-28 01:30",
            "2027-03-28 01:30:01",
            "2027-03-29 00:30",
        ],
    ),
    (
        "0 0 ? January Sunday",
        "UTC",
        &["2030-01-01 00:00", "2030-01-06 00:00"],
    ),
    (
        "0 0 0 13 * ?",
        "UTC",
        &["2030-01-01 00:00", "2030-01-13 00:00"],
    ),
];

#[tokio::test]
async fn schedules_fire_once_at_their_times() {
    on_both_engines(async |client| {
        let pool = Pool::new(&client, 1).await;
        due_times_follow_the_zone(&pool).await;
        bad_schedules_are_refused(&pool).await;
        missed_times_fire_once_each(&pool).await;
    })
    .await;
}

async fn due_times_follow_the_zone(pool: &Pool) {
    let sql = "SELECT regexp_replace(to_char(sched.cron_next($1, $2, ($3 || '+00')::timestamptz) \
               AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS'), ':00$', '')";
    for (line, zone, times) in CASES {
        for pair in times.windows(2) {
            let rows = pool
                .0
                .client()
                .read_all(sql, &[&line, &zone, &pair[0]])
                .await;
            assert_eq!(
                rows.unwrap()[0].get::<_, &str>(0),
                pair[1],
                "{line} after {}",
                pair[0]
            );
        }
    }
}

fn add(line: &str, zone: &str) -> String {
    format!(r#"SELECT sched.add_schedule($1, 'c', '{line}', '{zone}', '{{"command": ["true"]}}')"#)
}

async fn bad_schedules_are_refused(pool: &Pool) {
    for (line, zone, expected) in [
        ("* * *", "UTC", "such as '30 2 * * *'"),
        ("60 * * * *", "UTC", "\"60\" is not a valid minute"),
        ("*/0 * * * *", "UTC", "an example"),
        ("0 0 * * funday", "UTC", "not a valid weekday"),
        ("0 0 31 2 *", "UTC", "not due in the next eight years"),
        ("@daily", "Mars/Olympus", "not recognized"),
        ("@daily", "UTC+2", "Europe/Berlin"),
        ("@daily", "CET", "Europe/Berlin"),
    ] {
        let refusal = pool.refusal(&add(line, zone)).await;
        assert!(
            refusal.starts_with("22023") && refusal.contains(expected),
            "{refusal}"
        );
    }
}

async fn missed_times_fire_once_each(pool: &Pool) {
    pool.run(&add("* * * * *", "UTC")).await;
    let outage = "UPDATE sched.cron SET next_at = next_at - interval '5 minutes' WHERE pool = $1";
    pool.run(outage).await;
    join_all((0..6).map(|_| pool.tick())).await;
    pool.run("SELECT sched.pause_schedule($1, 'c', true)").await;
    // A minute may have begun meanwhile, so the number of jobs is not fixed.
    let fired = "SELECT count(*) >= 5 AND count(*) = count(DISTINCT due_at) \
                 AND max(due_at) - min(due_at) = (count(*) - 1) * interval '1 minute' AS v \
                 FROM sched.job WHERE pool = $1 AND cron = 'c'";
    assert_eq!(pool.values(fired).await, json!([true]));
    let next = "SELECT next_at > now() - interval '1 second' AS v FROM sched.cron WHERE pool = $1";
    assert_eq!(pool.values(next).await, json!([null]));
    pool.run("SELECT sched.remove_schedule($1, 'c')").await;
    assert_eq!(pool.values(next).await, json!([]));
}
