//! Owners and sharing.

use dbos_client::{Client, Target};
use ipc::mq::{Broker, QueueSettings, Right};
use testkit::permissions::{self, url_as};
use testkit::{Engine, engines};

use super::{LONG, NOW, ack, create, send, state, take, texts};

#[tokio::test]
async fn each_role_may_do_what_the_permission_table_says() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        ipc::install(&client).await.unwrap();
        let earlier = "SELECT mq.create_queue('old'); SELECT mq.send('old', 'x')";
        client.script(earlier).await.unwrap();
        assert!(ipc::ACCESS.migrate(&client).await.unwrap());
        assert!(!ipc::ACCESS.migrate(&client).await.unwrap());
        // Installing the service again keeps the rules.
        ipc::install(&client).await.unwrap();
        permissions::check(&engine, include_str!("permissions.txt")).await;
    }
}

async fn broker_of(engine: &Engine, role: &str) -> Broker {
    let target = Target::parse(&url_as(&engine.target.to_string(), role)).unwrap();
    Broker::new(Client::connect(&target).await.unwrap())
}

#[tokio::test]
async fn a_role_waits_through_the_gates_and_is_refused_without_them() {
    for engine in engines() {
        let engine = engine.unwrap();
        let admin = engine.client().await.unwrap();
        ipc::install(&admin).await.unwrap();
        ipc::ACCESS.install(&admin).await.unwrap();
        admin
            .script("CREATE USER ann; CREATE USER bob")
            .await
            .unwrap();
        let (ann, bob) = (
            broker_of(&engine, "ann").await,
            broker_of(&engine, "bob").await,
        );
        for shards in [1, 3] {
            let settings = QueueSettings {
                shards: Some(shards),
                ..QueueSettings::default()
            };
            let name = format!("q{shards}");
            let own = create(&ann, &name, settings).await;
            ann.share_queue(&name, "bob", &[Right::Receive])
                .await
                .unwrap();
            let shared = bob.open(&name).await.unwrap();
            let (received, ()) = tokio::join!(shared.receive(1, LONG, None), send(&own, "a"));
            let received = received.unwrap();
            assert_eq!(texts(&received), "a");
            ack(&shared, &received).await;
        }

        let own = ann.open("q1").await.unwrap();
        send(&own, "b").await;
        ipc::SERVICE.install(&admin).await.unwrap();
        assert_eq!(state(own.receive(1, NOW, None).await), "42501");
        ipc::ACCESS.install(&admin).await.unwrap();
        assert_eq!(take(&own, 9).await, "b");
    }
}
