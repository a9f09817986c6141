//! Both layouts of the mailboxes give the results of a table with one row per message.

use std::collections::BTreeMap;
use std::time::Duration;

use dbos_client::{Client, first_field};
use ipc::{Layout, Message, Messages};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use testkit::engines;

const NOW: Duration = Duration::ZERO;
const ALL: &str = "SELECT string_agg(message_id || '=' || convert_from(data, 'UTF8'), ' ' \
                   ORDER BY message_id) FROM message WHERE receiver_id = 1";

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
        let client = messages.client();
        let limit = [0, 1, 2, 3, 7, 40][random.random_range(0..6)];
        let first = self.rows.keys().next().copied().unwrap_or(self.last_id);
        let id = (first + random.random_range(0..9)).min(self.last_id);
        let row = format!("receiver_id = 1 AND message_id = {id}");
        match random.random_range(0..10) {
            0..=3 => {
                let ids =
                    self.last_id + 1..=self.last_id + [1, 1, 2, 12][random.random_range(0..4)];
                let texts: Vec<String> = ids.clone().map(|id| format!("m{id}")).collect();
                let batch: Vec<&[u8]> = texts.iter().map(String::as_bytes).collect();
                let sent = messages.send_batch(1, 2, &batch).await.unwrap();
                assert!(sent.iter().copied().eq(ids.clone()));
                self.last_id = *ids.end();
                self.rows.extend(ids.zip(texts));
            }
            4 | 5 => {
                let received = pairs(messages.receive(1, limit, NOW).await.unwrap());
                assert_eq!(received, self.oldest(limit));
                self.rows
                    .retain(|id, _| received.iter().all(|m| m.0 != *id));
            }
            6 => {
                self.rows.retain(|own, _| *own > id);
                let received = messages.receive_ack(1, id, limit, NOW).await.unwrap();
                assert_eq!(pairs(received), self.oldest(limit));
            }
            7 => {
                let sql = format!("DELETE FROM message WHERE {row} RETURNING message_id");
                let deleted = client.call(1_i64, &sql, &[]).await.unwrap();
                assert_eq!(deleted.len(), self.rows.remove(&id).iter().len());
            }
            8 => {
                let sql = format!("UPDATE message SET data = 'changed' WHERE {row}");
                client.script(&sql).await.unwrap();
                self.rows
                    .entry(id)
                    .and_modify(|data| *data = "changed".into());
            }
            _ => {
                let columns = "receiver_id, message_id, sender_id, data";
                let sql = format!("INSERT INTO message ({columns}) VALUES (1, {id}, 3, 'own')");
                let error = client.script(&sql).await.err();
                let expected = self.rows.contains_key(&id).then_some("23505");
                assert_eq!(error.as_ref().and_then(|e| e.sqlstate()), expected);
                self.rows.entry(id).or_insert("own".into());
            }
        }
    }
}

#[tokio::test]
async fn a_mailbox_follows_the_model_through_changes_of_its_layout() {
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::install(&client).await.unwrap();
        assert_eq!(Layout::of(&client).await.unwrap(), Layout::Batches);
        let messages = Messages::new(client.clone());
        let (mut model, mut random) = (Model::default(), StdRng::seed_from_u64(1));
        for (layout, steps) in [
            (Layout::Batches, 150),
            (Layout::Rows, 40),
            (Layout::Batches, 60),
        ] {
            layout.set(&client).await.unwrap();
            assert!(!ipc::migrate_layout(&client).await.unwrap());
            assert_eq!(Layout::of(&client).await.unwrap(), layout);
            for _ in 0..steps {
                model.step(&messages, &mut random).await;
                let rows = model.rows.iter().map(|(id, data)| format!("{id}={data}"));
                assert_eq!(
                    value(&client, ALL).await,
                    rows.collect::<Vec<_>>().join(" ")
                );
                assert_eq!(messages.unread(1).await.unwrap(), model.rows.len() as i64);
            }
        }
    }
}

#[tokio::test]
async fn a_batch_is_one_row_unless_it_is_large() {
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::install(&client).await.unwrap();
        let messages = Messages::new(client.clone());
        let rows = "SELECT count(*) FROM message_batch";
        messages.send_batch(1, 2, &[&b"x"[..]; 100]).await.unwrap();
        assert_eq!(value(&client, rows).await, "1");
        // The rest is split once, for all further receives with this limit.
        assert_eq!(messages.receive(1, 10, NOW).await.unwrap().len(), 10);
        assert_eq!(value(&client, rows).await, "9");
        assert_eq!(messages.receive(1, 100, NOW).await.unwrap().len(), 90);
        // Together they exceed the kernel's limit for a row.
        let large = vec![7; 500_000];
        messages.send_batch(1, 2, &[&large[..]; 18]).await.unwrap();
        assert_eq!(value(&client, rows).await, "9");
        for bad in ["'{a,NULL,b}'", "'[0:1]={a,b}'", "NULL"] {
            let refused = client
                .script(&format!("SELECT msg_send_batch(3, 2, {bad})"))
                .await;
            assert_eq!(refused.unwrap_err().sqlstate(), Some("23502"), "{bad}");
        }
    }
}

#[tokio::test]
async fn the_table_stays_if_an_object_of_a_user_refers_to_it() {
    let audit = "CREATE TABLE audit (id int8 PRIMARY KEY);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
            'BEGIN INSERT INTO audit VALUES (NEW.message_id); RETURN NULL; END';
        CREATE TRIGGER note AFTER INSERT ON message FOR EACH ROW EXECUTE FUNCTION note()";
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::SERVICE.migrate(&client).await.unwrap();
        client.script(audit).await.unwrap();
        ipc::install(&client).await.unwrap();
        let messages = Messages::new(client.clone());
        messages.send_batch(1, 2, &[b"a", b"b"]).await.unwrap();
        assert_eq!(value(&client, "SELECT count(*) FROM audit").await, "2");
        client
            .script("DROP TRIGGER note ON message; CREATE ROLE reader")
            .await
            .unwrap();
        for (create, drop) in [
            (
                "CREATE VIEW own AS SELECT data FROM message",
                "DROP VIEW own",
            ),
            (
                "GRANT SELECT ON message TO reader",
                "REVOKE SELECT ON message FROM reader",
            ),
            (
                "CREATE POLICY own ON message USING (true)",
                "DROP POLICY own ON message",
            ),
            (
                "CREATE INDEX own ON message (receiver_id, sender_id)",
                "DROP INDEX own",
            ),
            (
                "CREATE TABLE message_batch (id int4 PRIMARY KEY)",
                "DROP TABLE message_batch",
            ),
        ] {
            client.script(create).await.unwrap();
            let refused = Layout::Batches.set(&client).await.unwrap_err();
            assert_eq!(refused.sqlstate(), Some("2BP01"), "{create}");
            client.script(drop).await.unwrap();
        }
        // The choice stays, until the user changes it.
        assert!(!ipc::migrate_layout(&client).await.unwrap());
        Layout::Batches.set(&client).await.unwrap();
        assert_eq!(value(&client, ALL).await, "1=a 2=b");
    }
}

#[tokio::test]
async fn an_installation_restores_a_dropped_view_and_replaced_procedures() {
    for engine in engines() {
        let client = engine.as_ref().unwrap().client().await.unwrap();
        ipc::install(&client).await.unwrap();
        let messages = Messages::new(client.clone());
        messages.send_batch(1, 2, &[b"a", b"b"]).await.unwrap();
        client.script("DROP VIEW message").await.unwrap();
        ipc::install(&client).await.unwrap();
        // The procedures of the other layout work through the view.
        ipc::SERVICE.install(&client).await.unwrap();
        messages.send_batch(1, 2, &[b"c", b"d"]).await.unwrap();
        assert!(ipc::migrate_layout(&client).await.unwrap());
        messages.send_batch(1, 2, &[b"e", b"f"]).await.unwrap();
        assert_eq!(value(&client, ALL).await, "1=a 2=b 3=c 4=d 5=e 6=f");
        assert_eq!(
            value(&client, "SELECT count(*) FROM message_batch").await,
            "4"
        );
    }
}
