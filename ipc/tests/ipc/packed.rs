//! Packed batches and plain rows in one mailbox give the results of one row per message.

use std::collections::BTreeMap;
use std::time::Duration;

use dbos_client::{Client, first_field};
use ipc::{Message, Messages};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use testkit::engines;

const NOW: Duration = Duration::ZERO;
const ALL: &str = "SELECT string_agg(message_id + n - 1 || '=' || convert_from(item, 'UTF8'), ' ' \
                   ORDER BY message_id, n) \
                   FROM message, unnest(array_prepend(data, more)) WITH ORDINALITY u (item, n) \
                   WHERE receiver_id = 1";

async fn value(client: &Client, query: &str) -> String {
    let sql = format!("SELECT coalesce(({query})::text, '')");
    first_field(&client.read_all(&sql, &[]).await.unwrap()).unwrap()
}

fn pairs(received: Vec<Message>) -> Vec<(i64, String)> {
    let pair = |m: Message| (m.message_id, String::from_utf8(m.data).unwrap());
    received.into_iter().map(pair).collect()
}

/// The messages of mailbox 1.
#[derive(Default)]
struct Model {
    last_id: i64,
    rows: BTreeMap<i64, String>,
}

impl Model {
    fn oldest(&self, limit: i32) -> Vec<(i64, String)> {
        let rows = self.rows.iter().take(limit as usize);
        rows.map(|(id, data)| (*id, data.clone())).collect()
    }

    async fn step(&mut self, messages: &Messages, random: &mut StdRng) {
        let limit = [0, 1, 2, 3, 7, 40][random.random_range(0..6)];
        let first = self.rows.keys().next().copied().unwrap_or(self.last_id);
        let id = (first + random.random_range(0..9)).min(self.last_id);
        match random.random_range(0..8) {
            0..=3 => {
                let ids =
                    self.last_id + 1..=self.last_id + [1, 1, 2, 12][random.random_range(0..4)];
                let texts: Vec<String> = ids.clone().map(|id| format!("m{id}")).collect();
                let batch: Vec<&[u8]> = texts.iter().map(String::as_bytes).collect();
                let sent = if random.random_ratio(2, 3) {
                    messages.send_packed(1, 2, &batch).await
                } else {
                    messages.send_batch(1, 2, &batch).await
                };
                assert!(sent.unwrap().into_iter().eq(ids.clone()));
                self.last_id = *ids.end();
                self.rows.extend(ids.zip(texts));
            }
            4 | 5 => {
                let received = pairs(messages.receive(1, limit, NOW).await.unwrap());
                assert_eq!(received, self.oldest(limit));
                self.rows
                    .retain(|id, _| received.iter().all(|m| m.0 != *id));
            }
            _ => {
                self.rows.retain(|own, _| *own > id);
                let received = messages.receive_ack(1, id, limit, NOW).await.unwrap();
                assert_eq!(pairs(received), self.oldest(limit));
            }
        }
    }
}

#[tokio::test]
async fn a_mailbox_with_packed_batches_follows_the_model() {
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::install(&client).await.unwrap();
        let messages = Messages::new(client.clone());
        let (mut model, mut random) = (Model::default(), StdRng::seed_from_u64(1));
        for _ in 0..250 {
            model.step(&messages, &mut random).await;
            let rows = model.rows.iter().map(|(id, data)| format!("{id}={data}"));
            let rows: Vec<String> = rows.collect();
            assert_eq!(value(&client, ALL).await, rows.join(" "));
            assert_eq!(messages.unread(1).await.unwrap(), rows.len() as i64);
        }
    }
}

#[tokio::test]
async fn a_packed_batch_is_one_row_unless_it_is_large() {
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::install(&client).await.unwrap();
        let messages = Messages::new(client.clone());
        let rows = "SELECT count(*) FROM message";
        messages.send_packed(1, 2, &[&b"x"[..]; 100]).await.unwrap();
        assert_eq!(value(&client, rows).await, "1");
        assert_eq!(messages.unread_by_receiver().await.unwrap(), [(1, 100)]);
        // The rest is split once, for all further receives with this limit.
        assert_eq!(messages.receive(1, 10, NOW).await.unwrap().len(), 10);
        assert_eq!(value(&client, rows).await, "9");
        let mut inbox = messages.inbox(1, 85);
        let received = inbox.receive(Duration::from_secs(30)).await.unwrap();
        assert!(received.iter().map(|m| m.message_id).eq(11..=100));
        assert_eq!(inbox.finish().await.unwrap(), []);
        // Together they exceed the kernel's limit for a row.
        let large = vec![7; 500_000];
        messages.send_packed(1, 2, &[&large[..]; 18]).await.unwrap();
        assert_eq!(value(&client, rows).await, "18");
        for bad in ["'{a,NULL,b}'", "'[0:1]={a,b}'", "NULL"] {
            let sql = format!("SELECT msg_send_packed(3, 2, {bad})");
            let refused = client.script(&sql).await.unwrap_err();
            assert_eq!(refused.sqlstate(), Some("23502"), "{bad}");
        }
        let limited =
            "INSERT INTO mailbox VALUES (4, 0, 3); SELECT msg_send_packed(4, 2, '{a,b,c}')";
        client.script(limited).await.unwrap();
        let full = messages.send(4, 2, b"d").await.unwrap_err();
        assert_eq!(full.sqlstate(), Some("53400"));
    }
}

#[tokio::test]
async fn a_receive_deletes_plain_rows_with_one_statement_and_passes_a_row_that_a_trigger_keeps() {
    let triggers = "CREATE TABLE deletes (id int4 PRIMARY KEY, n int4);
        INSERT INTO deletes VALUES (1, 0);
        CREATE FUNCTION count_delete() RETURNS trigger LANGUAGE plpgsql AS
            'BEGIN UPDATE deletes SET n = n + 1 WHERE id = 1; RETURN NULL; END';
        CREATE TRIGGER counts AFTER DELETE ON message EXECUTE FUNCTION count_delete();
        CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
        CREATE TRIGGER keeps BEFORE DELETE ON message FOR EACH ROW WHEN (OLD.sender_id = 9)
            EXECUTE FUNCTION keep()";
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::install(&client).await.unwrap();
        client.script(triggers).await.unwrap();
        let messages = Messages::new(client.clone());
        messages.send_batch(1, 2, &[&b"x"[..]; 30]).await.unwrap();
        assert_eq!(messages.receive(1, 100, NOW).await.unwrap().len(), 30);
        assert_eq!(value(&client, "SELECT n FROM deletes").await, "1");

        messages.send(1, 9, b"kept").await.unwrap();
        messages
            .send_packed(1, 9, &[b"kept", b"kept"])
            .await
            .unwrap();
        messages.send_packed(1, 2, &[b"a", b"b"]).await.unwrap();
        let left = messages.receive_ack(1, 34, 100, NOW).await.unwrap();
        assert!(left.iter().map(|m| m.message_id).eq([31, 32, 33, 35]));
        let all = "SELECT string_agg(message_id::text, ' ') FROM msg_take(1, NULL)";
        assert_eq!(value(&client, all).await, "35");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_receivers_get_each_packed_message_once() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        ipc::install(&client).await.unwrap();
        let messages = Messages::new(client);
        for _ in 0..50 {
            messages.send_packed(1, 2, &[&b"x"[..]; 7]).await.unwrap();
            messages.send(1, 2, b"y").await.unwrap();
        }
        let drain = async |limit| {
            let own = Messages::new(engine.client().await.unwrap());
            let mut ids = Vec::new();
            while own.unread(1).await.unwrap() > 0 {
                let received = own.receive(1, limit, NOW).await.unwrap();
                ids.extend(received.iter().map(|m| m.message_id));
            }
            ids
        };
        let mut ids = futures::future::join_all([1, 2, 3, 5].map(drain))
            .await
            .concat();
        ids.sort_unstable();
        assert_eq!(ids, Vec::from_iter(1..=400));
    }
}

#[tokio::test]
async fn a_batch_that_is_not_packed_has_a_row_for_each_message() {
    let audit = "CREATE TABLE audit (id int8 PRIMARY KEY);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
            'BEGIN INSERT INTO audit VALUES (NEW.message_id); RETURN NULL; END';
        CREATE TRIGGER note AFTER INSERT ON message FOR EACH ROW EXECUTE FUNCTION note()";
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::install(&client).await.unwrap();
        client.script(audit).await.unwrap();
        let messages = Messages::new(client.clone());
        messages.send_batch(1, 2, &[b"a", b"b"]).await.unwrap();
        assert_eq!(messages.receive(1, 1, NOW).await.unwrap().len(), 1);
        assert_eq!(value(&client, "SELECT count(*) FROM audit").await, "2");
        client.script("TRUNCATE message").await.unwrap();
        assert_eq!(messages.unread(1).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn waiting_messages_of_a_release_are_counted_after_its_migration() {
    let released =
        "INSERT INTO message (receiver_id, message_id, sender_id, data) VALUES (1, 1, 2, 'a')";
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        client.script(ipc::SERVICE.migrations[0].1).await.unwrap();
        client.script(released).await.unwrap();
        ipc::SERVICE.migrate(&client).await.unwrap();
        let unread = Messages::new(client).unread_by_receiver().await;
        assert_eq!(unread.unwrap(), [(1, 1)]);
    }
}
