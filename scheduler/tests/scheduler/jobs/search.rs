//! The search of jobs' output.

use serde_json::json;

use super::{Pool, on_both_engines};

/// The chunks of jobs 1 to 9, which alternate between stdout and stderr.
const OUTPUT: [&str; 9] = [
    r"'Disk full\012'",
    r"'.disk FULL\012other\012disk full again\012'",
    r"'ok\012', '..disk full\012'",
    r"'\377\000.disk full\012'",
    r"'ok\012dis', 'noise\012', 'k f', '', 'ull'",
    r"'disk ', 'full\012'",
    r"'disk\012', '', ' full\012'",
    r"repeat('ok\012', 9000)::bytea, 'late disk full\012'",
    r"repeat('x', 5000)::bytea || 'disk full' || repeat('y', 5000)::bytea",
];

#[tokio::test]
async fn a_text_is_found_at_any_offset_and_across_chunks() {
    on_both_engines(async |client| {
        let pool = Pool::new(&client, 1).await;
        for chunks in OUTPUT {
            let job = pool.submit(json!({})).await;
            let streams = "'{stdout,stderr,stdout,stderr,stdout}'";
            let arguments =
                format!("{job}, $1, 0, 1, 0, {streams}, ARRAY[{chunks}]::bytea[], 99999");
            pool.run(&format!("SELECT sched.append_output({arguments})"))
                .await;
        }
        for (arguments, jobs) in [
            ("'dIsk full', 99", json!([9, 8, 5, 4, 3, 2, 1])),
            ("'k f', 2, 8", json!([5, 4])),
            ("'377', 99", json!([])),
        ] {
            let sql = format!("SELECT job_id AS v FROM sched.search_jobs($1, {arguments})");
            assert_eq!(pool.values(&sql).await, jobs, "{arguments}");
        }
        let cut = format!("{}disk full{}", "x".repeat(250), "y".repeat(741));
        for (job, lines) in [
            (2, json!([".disk FULL", "disk full again"])),
            (5, json!(["disk full"])),
            (9, json!([cut])),
        ] {
            let search = format!("sched.search_output({job}, $1, 'disk full', 9)");
            let sql = format!("SELECT encode(line, 'escape') AS v FROM {search}");
            assert_eq!(pool.values(&sql).await, lines);
        }
        let indexed =
            "SELECT job_id AS v FROM sched.output_size WHERE pool = $1 AND is_indexed ORDER BY 1";
        assert_eq!(pool.values(indexed).await, json!([1, 2, 3, 4]));
        let refusal = pool
            .refusal("SELECT * FROM sched.search_jobs($1, '', 1)")
            .await;
        assert!(refusal.contains("1 to 500 bytes"), "{refusal}");
    })
    .await;
}
