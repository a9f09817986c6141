//! Seeded calls on a queue give the results of a model that knows only single messages.

use std::collections::BTreeMap;

use ipc::mq::Rejection;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::*;

const DELIVERIES_MAX: i32 = 3;
const HOUR: Duration = Duration::from_secs(3600);

/// Times count the steps.
struct Held {
    key: Option<String>,
    sent_at: u32,
    /// `None` while it is leased.
    due_at: Option<u32>,
    deliveries: i32,
    receipt: Option<String>,
}

/// Shard 1 of a queue of three, so that its ids have gaps.
struct Model {
    queue: Queue,
    random: StdRng,
    now: u32,
    held: BTreeMap<i64, Held>,
    /// The ids and receipts of each receive, also the used ones.
    receives: Vec<Vec<(i64, String)>>,
    sent: i64,
    acked: i64,
    dead: i64,
    redelivered: i32,
}

impl Model {
    fn shard(&self) -> String {
        format!("{}/1", self.queue.name())
    }

    fn is_blocked(&self, id: i64) -> bool {
        let key = &self.held[&id].key;
        key.is_some()
            && self
                .held
                .range(..id)
                .any(|(_, earlier)| earlier.key == *key)
    }

    fn remove(&mut self, id: i64) {
        self.redelivered += (self.held.remove(&id).unwrap().deliveries - 1).max(0);
    }

    fn is_leased(&self, (id, receipt): &(i64, String)) -> bool {
        self.held
            .get(id)
            .is_some_and(|m| m.receipt.as_ref() == Some(receipt))
    }

    async fn send(&mut self) {
        let count = [1, 2, 5, 12][self.random.random_range(0..4)];
        // Both keys belong to shard 1.
        let key = ["d", "g"]
            .get(self.random.random_range(0..12))
            .map(|key| (*key).to_owned());
        let ids: Vec<i64> = (self.sent..self.sent + count).map(|n| n * 3 + 2).collect();
        let payloads: Vec<Vec<u8>> = ids.iter().map(|id| format!("{id:04}").into()).collect();
        let (shard, call) = (
            self.shard(),
            "SELECT id FROM mq.send_at($1, $2, '{}', $3, NULL, NULL, NULL)",
        );
        let rows = self
            .queue
            .broker()
            .client()
            .call(&*shard, call, &[&shard, &payloads, &key])
            .await;
        assert!(
            rows.unwrap()
                .iter()
                .map(|row| row.get::<_, i64>(0))
                .eq(ids.iter().copied())
        );
        self.sent += count;
        for id in ids {
            let (key, sent_at) = (key.clone(), self.now);
            let message = Held {
                key,
                sent_at,
                due_at: Some(sent_at),
                deliveries: 0,
                receipt: None,
            };
            self.held.insert(id, message);
        }
    }

    async fn receive(&mut self) {
        let limit = [1, 2, 4, 9, 30][self.random.random_range(0..5)];
        let expires = self.random.random_range(0..4) == 0;
        let due = self
            .held
            .iter()
            .filter_map(|(id, m)| Some((m.due_at?, *id)));
        let mut due: Vec<_> = due.filter(|(_, id)| !self.is_blocked(*id)).collect();
        due.sort_unstable();
        due.truncate(limit);
        let (shard, lease) = (self.shard(), if expires { "0.001" } else { "3600" });
        let call = format!("SELECT * FROM mq.receive_at($1, $1, {limit}, 0, {lease})");
        let rows = self
            .queue
            .broker()
            .client()
            .call(&*shard, &call, &[&shard])
            .await
            .unwrap();
        let got: Vec<(i64, String)> = rows.iter().map(|row| (row.get(0), row.get(1))).collect();
        assert!(
            got.iter().map(|m| m.0).eq(due.iter().map(|m| m.1)),
            "{got:?}, {due:?}"
        );
        for (row, (id, receipt)) in rows.iter().zip(&got) {
            let message = self.held.get_mut(id).unwrap();
            message.deliveries += 1;
            assert_eq!(row.get::<_, i32>("deliveries"), message.deliveries);
            assert_eq!(
                row.get::<_, &[u8]>("payload"),
                format!("{id:04}").as_bytes()
            );
            message.due_at = expires.then_some(self.now);
            message.receipt = (!expires).then(|| receipt.clone());
            if expires && message.deliveries == DELIVERIES_MAX {
                self.remove(*id);
                self.dead += 1;
            }
        }
        if expires {
            tokio::time::sleep(Duration::from_millis(3)).await;
            self.queue.sweep().await.unwrap();
        }
        self.receives.push(got);
    }

    /// The receipts of one of the last receives.
    fn recent(&mut self) -> Vec<(i64, String)> {
        let back = self.random.random_range(0..3);
        self.receives
            .iter()
            .nth_back(back)
            .cloned()
            .unwrap_or_default()
    }

    async fn ack(&mut self) {
        let mut chosen = self.recent();
        match self.random.random_range(0..7) {
            0 => chosen.shuffle(&mut self.random),
            1 => chosen.retain(|_| self.random.random_bool(0.6)),
            2 => chosen.truncate(chosen.len() / 2),
            3 => chosen.extend(self.recent()),
            _ => {}
        }
        let mut late = Vec::new();
        for one in &chosen {
            if self.is_leased(one) {
                self.remove(one.0);
                self.acked += 1;
            } else {
                late.push(one.1.clone());
            }
        }
        let receipts: Vec<&str> = chosen.iter().map(|one| &*one.1).collect();
        assert_eq!(self.queue.ack(&receipts).await.unwrap(), late);
    }

    async fn change_lease(&mut self) {
        let mut chosen = self.recent();
        chosen.shuffle(&mut self.random);
        let Some(one) = chosen.first() else { return };
        let action = self.random.random_range(0..3);
        let result = match action {
            0 => self.queue.extend(&one.1, HOUR).await,
            1 => self.queue.release(&one.1).await,
            _ => self
                .queue
                .reject(&one.1, Rejection::default())
                .await
                .map(drop),
        };
        if !self.is_leased(one) {
            assert_eq!(state(result), "MQ001");
            return;
        }
        result.unwrap();
        let message = self.held.get_mut(&one.0).unwrap();
        if action == 1 {
            (message.due_at, message.receipt) = (Some(message.sent_at), None);
            message.deliveries -= 1;
        } else if action == 2 && message.deliveries < DELIVERIES_MAX {
            (message.due_at, message.receipt) = (Some(self.now), None);
        } else if action == 2 {
            self.remove(one.0);
            self.dead += 1;
        }
    }

    async fn compare(&self) {
        let own = format!("home = '{0}' AND shard = '{0}'", self.shard());
        let state = |id: &i64| match self.held[id].due_at {
            _ if self.is_blocked(*id) => "blocked",
            Some(_) => "ready",
            None => "leased",
        };
        let rows = self
            .held
            .iter()
            .map(|(id, m)| format!("{id}:{}:{}", state(id), m.deliveries));
        let listed = format!(
            "SELECT coalesce(string_agg(concat_ws(':', id, state, deliveries), ' ' ORDER BY id), '')
             FROM (SELECT id, state, deliveries FROM mq.messages WHERE {own}
                   UNION ALL SELECT id, state, deliveries FROM mq.packed_messages WHERE {own}) m"
        );
        assert_eq!(
            sql(self.queue.broker(), &listed).await,
            rows.collect::<Vec<_>>().join(" ")
        );
        let count = |wanted| self.held.keys().filter(|id| state(id) == wanted).count();
        let repeats: i32 = self.held.values().map(|m| (m.deliveries - 1).max(0)).sum();
        let (depth, ready, leased) = (self.held.len(), count("ready"), count("leased"));
        let (sent, acked, dead, again) =
            (self.sent, self.acked, self.dead, self.redelivered + repeats);
        let counters = format!(
            "SELECT (depth, ready, leased, sent, acked, dead, redeliveries) FROM mq.shards WHERE {own}"
        );
        let expected = format!("({depth},{ready},{leased},{sent},{acked},{dead},{again})");
        assert_eq!(sql(self.queue.broker(), &counters).await, expected);
    }
}

async fn follow_the_model(broker: &Broker, name: &str, is_packed: bool, seed: u64) {
    let settings = QueueSettings {
        shards: Some(3),
        backoff: Some(NOW),
        max_deliveries: Some(DELIVERIES_MAX),
        ..QueueSettings::default()
    };
    let queue = create(broker, name, settings).await;
    broker.set_packed(name, is_packed).await.unwrap();
    let mut model = Model {
        queue,
        random: StdRng::seed_from_u64(seed),
        now: 0,
        held: BTreeMap::new(),
        receives: Vec::new(),
        sent: 0,
        acked: 0,
        dead: 0,
        redelivered: 0,
    };
    for now in 0..250 {
        model.now = now;
        match model.random.random_range(0..10) {
            0 | 1 => model.send().await,
            2..=4 => model.receive().await,
            5..=7 => model.ack().await,
            _ => model.change_lease().await,
        }
        model.compare().await;
    }
    assert!(model.acked > 50 && model.redelivered > 0);
    let purged = model.queue.purge(false, |_| ()).await.unwrap();
    assert_eq!(purged, model.held.len() as u64);
    model.queue.purge(true, |_| ()).await.unwrap();
    let left =
        "SELECT (sum(messages), sum(bytes), (SELECT count(*) FROM mq.message_range)) FROM mq.shard";
    assert_eq!(sql(broker, left).await, "(0,0,0)");
}

/// `SEED=N` runs other calls.
#[tokio::test]
async fn plain_and_packed_queues_follow_the_model() {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    on_each_engine(async |broker| {
        follow_the_model(broker, "plain", false, seed).await;
        follow_the_model(broker, "packed", true, seed + 1).await;
    })
    .await;
}
