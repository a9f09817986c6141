//! A batch is scheduled as one range, which makes no transaction wait.

use testkit::sql::{connect, query};

use super::*;

/// The messages with rows, those with entries in the index, and the ranges.
const STORED: &str =
    "SELECT (count(*), count(*) FILTER (WHERE due_at IS DISTINCT FROM range_due_at),
                              (SELECT count(*) FROM mq.message_range)) FROM mq.message";

#[tokio::test]
async fn a_batch_has_one_range_and_a_packed_one_has_no_other_row() {
    on_each_engine(async |broker| {
        let (payloads, options) = ([&b"x"[..]; 100], SendOptions::default());
        let queue = create(broker, "q", QueueSettings::default()).await;
        for (is_packed, rows) in [(false, 100), (true, 0)] {
            broker.set_packed("q", is_packed).await.unwrap();
            queue.send(&payloads, &options).await.unwrap();
            assert_eq!(sql(broker, STORED).await, format!("({rows},0,1)"));
            let received = queue.receive(100, NOW, None).await.unwrap();
            assert_eq!(sql(broker, STORED).await, format!("({rows},0,1)"));
            ack(&queue, &received).await;
            assert_eq!(sql(broker, STORED).await, "(0,0,0)");
        }
        broker
            .subscribe("s", "t", ipc::mq::Start::New, None)
            .await
            .unwrap();
        broker.publish("t", &payloads, &options).await.unwrap();
        let subscription = broker.open("sub:s").await.unwrap();
        let received = subscription.receive(100, NOW, None).await.unwrap();
        assert_eq!(sql(broker, STORED).await, "(100,0,1)");
        ack(&subscription, &received).await;
        assert_eq!(sql(broker, STORED).await, "(0,0,0)");
    })
    .await;
}

#[tokio::test]
async fn an_open_transaction_holds_only_its_own_messages_of_a_batch() {
    for engine in engines() {
        let engine = engine.unwrap();
        let broker = Broker::new(engine.client().await.unwrap());
        ipc::install(broker.client()).await.unwrap();
        let queue = create(&broker, "q", QueueSettings::default()).await;
        let open = connect(&engine.target.to_string()).await;
        let begin = "BEGIN ISOLATION LEVEL READ COMMITTED";
        send(&queue, "1 2 3 4 5 6").await;
        query(
            &open,
            &format!("{begin}; SELECT id FROM mq.receive('q', 2)"),
        )
        .await;
        assert_eq!(take(&queue, 3).await, "3 4 5");
        query(&open, "ROLLBACK").await;
        let received = queue.receive(9, NOW, None).await.unwrap();
        assert_eq!(texts(&received), "1 2 6");

        // An open acknowledgement does not hold up the lease of the next message.
        query(
            &open,
            &format!("{begin}; SELECT mq.ack('{}')", received[0].receipt),
        )
        .await;
        queue.release(&received[1].receipt).await.unwrap();
        query(&open, "COMMIT").await;
        ack(&queue, &received[2..]).await;
        assert_eq!(take(&queue, 9).await, "2");

        // Neither transaction sees that the range is empty, so the next receive deletes it.
        send(&queue, "7 8").await;
        query(&open, &format!("{begin}; SELECT id FROM mq.receive('q')")).await;
        assert_eq!(take(&queue, 1).await, "8");
        query(&open, "COMMIT").await;
        let due = "SELECT count(*) FROM mq.message_range WHERE due_at <= now()";
        assert_eq!(sql(&broker, due).await, "1");
        assert_eq!(take(&queue, 1).await, "");
        assert_eq!(sql(&broker, due).await, "0");
    }
}

#[tokio::test]
async fn a_migration_that_runs_again_keeps_messages_receipts_and_grants() {
    on_each_engine(async |broker| {
        let queue = create(broker, "q", QueueSettings::default()).await;
        send(&queue, "1 2 3 4").await;
        let received = queue.receive(2, NOW, None).await.unwrap();
        let change = r#"CREATE ROLE "A b"; GRANT UPDATE ON mq.message TO "A b"; DROP TABLE mq.message_range CASCADE"#;
        broker.client().script(change).await.unwrap();
        ipc::install(broker.client()).await.unwrap();
        ack(&queue, &received).await;
        assert_eq!(take(&queue, 9).await, "3 4");
        let may = "SELECT has_table_privilege('A b', 'mq.message_range', 'INSERT')";
        assert_eq!(sql(broker, may).await, "true");
    })
    .await;
}
