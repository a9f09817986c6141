//! Workers take rows of a queue over all partitions, SKIP LOCKED, and mark them: nobody takes what another has taken.

use testkit::NodeThread;
use tokio_postgres::Client;

use crate::systems;

const TASKS: i32 = 240;
const WORKERS: usize = 6;

const SETUP: &str = "
CREATE TABLE queue (id int PRIMARY KEY, state text);
CREATE FUNCTION take() RETURNS int LANGUAGE plpgsql AS $$
DECLARE task int;
BEGIN
  SELECT id INTO task FROM queue WHERE state = 'waiting' LIMIT 1 FOR UPDATE SKIP LOCKED;
  IF FOUND THEN
    UPDATE queue SET state = 'running' WHERE id = task;
  END IF;
  RETURN task;
END $$;
";

/// The same through a loop, whose first batch holds rows that other workers change.
const TAKE_IN_A_LOOP: &str = "
CREATE OR REPLACE FUNCTION take() RETURNS int LANGUAGE plpgsql AS $$
DECLARE task int;
BEGIN
  FOR task IN SELECT id FROM queue WHERE state = 'waiting' FOR UPDATE SKIP LOCKED LOOP
    EXIT;
  END LOOP;
  UPDATE queue SET state = 'running' WHERE id = task;
  RETURN task;
END $$;
";

/// Takes tasks until there are none.
async fn worker(client: Client) -> Vec<i32> {
    let mut taken = Vec::new();
    loop {
        let row = client.query_one("SELECT take()", &[]).await.unwrap();
        match row.get(0) {
            Some(task) => taken.push(task),
            None => break,
        }
    }
    taken
}

/// All tasks are waiting; then each is taken once.
async fn take_all(node: &NodeThread, client: &Client) {
    let fill = format!(
        "DELETE FROM queue; INSERT INTO queue SELECT g, 'waiting' FROM generate_series(1, {TASKS}) g"
    );
    client.batch_execute(&fill).await.unwrap();
    let workers = (0..WORKERS).map(|_| async { worker(node.connect().await).await });
    let taken = futures::future::join_all(workers).await;
    let mut all = taken.concat();
    // Somebody may have seen nothing because all that was left was locked.
    all.extend(worker(node.connect().await).await);
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter(1..=TASKS));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_of_a_queue_is_taken_once() {
    let node = systems::node().await;
    let client = node.connect().await;
    client.batch_execute(SETUP).await.unwrap();
    take_all(&node, &client).await;
    let index = "CREATE INDEX ON queue (state)";
    client.batch_execute(index).await.unwrap();
    take_all(&node, &client).await;
    client.batch_execute(TAKE_IN_A_LOOP).await.unwrap();
    take_all(&node, &client).await;
}
