//! The index of least-loaded placement, and the migration that introduces it.

use dbos_client::{Client, Service, first_field};
use scheduler::{Policy, Scheduler};
use testkit::engines;

const RELEASED_POLICY: &str = include_str!("least_loaded_ee1f47e2.sql");
const OWN_POLICY: &str = "CREATE OR REPLACE FUNCTION sched_least_loaded(in_key int4, \
    in_task_id int8) RETURNS int4 LANGUAGE sql AS 'SELECT 77'";
const WORKERS: &str = "INSERT INTO worker (p_key, worker_id, capacity, slots) \
    VALUES (1, 70, 2, 2), (1, 9, 2, 2), (1, 5, 1, 1)";

/// The schema before the index, with `policy` as `sched_least_loaded`.
async fn install_earlier(client: &Client, policy: &str) {
    // The comments name later columns.
    let mut procedures = scheduler::SERVICE.procedures.to_vec();
    procedures.retain(|(file, _)| !file.ends_with("comments.sql"));
    let earlier = Service {
        migrations: &scheduler::SERVICE.migrations[..5],
        procedures: procedures.leak(),
        ..scheduler::SERVICE
    };
    earlier.migrate(client).await.unwrap();
    client.script(policy).await.unwrap();
    client.script(WORKERS).await.unwrap();
}

async fn text(client: &Client, sql: &str) -> String {
    first_field(&client.read_all(sql, &[]).await.unwrap()).unwrap()
}

#[tokio::test]
async fn the_migration_indexes_all_workers_and_renews_the_released_policy() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        install_earlier(&client, RELEASED_POLICY).await;
        scheduler::install_missing(&client).await.unwrap();

        let index = "SELECT indexdef FROM pg_indexes WHERE indexname = 'worker_by_capacity'";
        let index = text(&client, index).await;
        assert!(
            index.ends_with("(p_key, capacity DESC, worker_id)"),
            "{index}"
        );
        let body = "SELECT prosrc FROM pg_proc WHERE proname = 'sched_least_loaded'";
        let body = text(&client, body).await;
        assert!(body.contains("capacity DESC, worker_id"), "{body}");

        let scheduler = Scheduler::new(client);
        let mut chosen = Vec::new();
        for task in 0..6 {
            let worker = scheduler.schedule(Policy::LeastLoaded, 1, task).await;
            chosen.push(worker.unwrap());
        }
        let expected = [Some(9), Some(70), Some(5), Some(9), Some(70), None];
        assert_eq!(chosen, expected, "{}", engine.name);
    }
}

#[tokio::test]
async fn the_migration_keeps_a_policy_that_the_user_has_replaced() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        install_earlier(&client, OWN_POLICY).await;
        scheduler::install_missing(&client).await.unwrap();
        let scheduler = Scheduler::new(client);
        let worker = scheduler.schedule(Policy::LeastLoaded, 1, 0).await;
        assert_eq!(worker.unwrap(), Some(77), "{}", engine.name);
    }
}
