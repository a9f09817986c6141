//! A typed specification reaches the scheduler's tables.

use std::time::Duration;

use scheduler::jobs::spec::{GraphTask, JobSpec};
use serde_json::json;

use super::{Pool, on_both_engines};

#[tokio::test]
async fn a_typed_specification_is_submitted() {
    on_both_engines(async |client| {
        let pool = Pool::new(&client, 1).await;
        let mut array = JobSpec::new(["echo", "hi"]);
        array.array = Some("1-5:2%2".parse().unwrap());
        array.task.time_limit = Some(Duration::from_millis(1500));
        let first = array.submit(&pool.0).await.unwrap();

        let task = |name: &str, after: &[&str]| GraphTask {
            name: name.into(),
            after: after.iter().map(ToString::to_string).collect(),
            task: JobSpec::new(["true"]).task,
            ..GraphTask::default()
        };
        let mut graph = JobSpec {
            after: vec![first],
            tasks: vec![task("a", &[]), task("b", &["a"])],
            ..JobSpec::default()
        };
        graph.task.cpus = Some(3);
        graph.submit(&pool.0).await.unwrap();

        let jobs = "SELECT jsonb_build_array(tasks, throttle) AS v FROM sched.job \
                    WHERE pool = $1 ORDER BY job_id";
        assert_eq!(pool.values(jobs).await, json!([[3, 2], [2, null]]));
        let steps = "SELECT jsonb_build_array(name, cpus, time_limit_s) AS v FROM sched.step \
                     WHERE pool = $1 ORDER BY job_id, step";
        let expected = json!([[null, 1, 1.5], ["a", 3, null], ["b", 3, null]]);
        assert_eq!(pool.values(steps).await, expected);

        let empty = JobSpec::default().submit(&pool.0).await.unwrap_err();
        assert_eq!(empty.code, 2, "{empty}");
    })
    .await;
}
