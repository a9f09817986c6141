//! The counts of a queue, and its first messages, cost the same with any backlog.

use super::*;

const COUNTS: &str = "SELECT (depth, ready, leased, delayed, blocked, redeliveries) FROM mq.queues";
const STATES: &str = "
    SELECT (count(*), count(*) FILTER (WHERE state = 'ready'), count(*) FILTER (WHERE state = 'leased'),
            count(*) FILTER (WHERE state = 'delayed'), count(*) FILTER (WHERE state = 'blocked'),
            sum(greatest(deliveries - 1, 0)))
    FROM (SELECT state, deliveries FROM mq.messages
          UNION ALL SELECT state, deliveries FROM mq.packed_messages) m";

#[tokio::test]
async fn the_counts_agree_with_the_states_of_the_messages() {
    on_each_engine(async |broker| {
        let settings = QueueSettings {
            lease: Some(Duration::from_secs(900)),
            ..QueueSettings::default()
        };
        let queue = create(broker, "q", settings).await;
        for (change, expected) in [
            ("mq.send_batch('q', '{a,b,c,d,e}')", "(5,5,0,0,0,0)"),
            ("mq.receive('q', 2)", "(5,3,2,0,0,0)"),
            ("mq.receive('q')", "(5,2,3,0,0,0)"),
            (
                "mq.receive('q', 2) m, mq.reject(m.receipt, NULL, 0)",
                "(5,2,3,0,0,0)",
            ),
            (
                "mq.receive('q', 2) m, mq.reject(m.receipt, NULL, 0)",
                "(5,2,3,0,0,2)",
            ),
            (
                "mq.receive('q') m, mq.reject(m.receipt, NULL, 900)",
                "(5,1,3,1,0,3)",
            ),
            ("mq.send_batch('q', '{a,b,c}', NULL, 'k')", "(8,2,3,1,2,3)"),
            (
                "mq.send_batch('q', '{a,b}', NULL, NULL, NULL, 900)",
                "(10,2,3,3,2,3)",
            ),
            ("mq.set_packed('q')", "(10,2,3,3,2,3)"),
            (
                "mq.send_batch('q', '{a,b}', NULL, NULL, NULL, 900)",
                "(12,2,3,5,2,3)",
            ),
            ("mq.send_batch('q', '{a,b,c,d}')", "(16,6,3,5,2,3)"),
            ("mq.receive('q', 4)", "(16,2,7,5,2,4)"),
        ] {
            let change = format!("SELECT count(*) FROM {change}");
            broker.client().script(&change).await.unwrap();
            assert_eq!(sql(broker, STATES).await, expected, "{change}");
            assert_eq!(sql(broker, COUNTS).await, expected, "{change}");
        }
        // Two messages expire, one of them behind its key, and no sweep removes them.
        let brief = "SELECT mq.send('q', 'a', NULL, key, NULL, NULL, 0.001), pg_sleep(0.002)
                     FROM unnest(ARRAY['k', NULL]) key";
        broker.client().script(brief).await.unwrap();
        assert_eq!(sql(broker, COUNTS).await, "(18,2,7,5,2,4)");
        let payloads = [&b"x"[..]; 1000];
        queue.send(&payloads, &keyed("many")).await.unwrap();
        assert_eq!(sql(broker, COUNTS).await, "(1018,3,7,5,1001,4)");
        let oldest = "SELECT oldest_at = (SELECT min(sent_at) FROM mq.messages) FROM mq.shards";
        assert_eq!(sql(broker, oldest).await, "true");
    })
    .await;
}

#[tokio::test]
async fn a_longer_backlog_adds_no_step_to_the_counts_or_to_a_peek() {
    const QUERIES: [&str; 2] = [
        "SELECT * FROM mq.queues WHERE queue = 'q'",
        "SELECT id, state, payload FROM mq.messages WHERE home = 'q' AND shard = 'q' AND id > 0
         ORDER BY id LIMIT 16",
    ];
    let engine = testkit::Engine::kernel().unwrap();
    let broker = Broker::new(engine.client().await.unwrap());
    ipc::install(broker.client()).await.unwrap();
    let client = engine.connect().await.unwrap();
    let queue = create(&broker, "q", QueueSettings::default()).await;
    let mut steps = Vec::new();
    for is_packed in [false, false, true] {
        broker.set_packed("q", is_packed).await.unwrap();
        let batch = [&b"x"[..]; 1000];
        queue.send(&batch, &SendOptions::default()).await.unwrap();
        let singles = "SELECT mq.send('q', 'x') FROM generate_series(1, 100)";
        client.batch_execute(singles).await.unwrap();
        for query in QUERIES {
            let explain = format!("EXPLAIN ANALYZE {query}");
            let lines = client.query(&explain, &[]).await.unwrap();
            let mut lines = lines.iter().map(|line| line.get::<_, &str>(0));
            let count = lines.find_map(|line| line.strip_prefix("Steps: "));
            steps.push(count.unwrap().parse::<u32>().unwrap());
        }
    }
    assert_eq!(steps[..2], steps[2..4]);
    assert!(steps.iter().all(|count| *count < 100), "{steps:?}");
}
