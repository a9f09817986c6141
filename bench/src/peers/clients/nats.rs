//! NATS subjects as mailboxes: at most once, nothing is kept, nothing is durable.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use anyhow::Context;
use async_nats::{Client, Subscriber};
use bytes::Bytes;
use futures::StreamExt;

use crate::messages::{Office, Post};
use crate::peers::{Server, command, free_addresses, program, server_folder, version_of};

/// A private server.
#[derive(Debug)]
pub(crate) struct Nats {
    pub server: Server,
    pub url: String,
    pub version: String,
}

impl Nats {
    pub fn start() -> anyhow::Result<Self> {
        Self::start_with(None)
    }

    /// With JetStream on files. It syncs each write if `syncs`, and otherwise every two minutes.
    pub fn jetstream(syncs: bool) -> anyhow::Result<Self> {
        let started = Self::start_with(Some(if syncs { "sync_interval: always" } else { "" }));
        started.context("starting JetStream, which syncs each write from nats-server 2.10 on")
    }

    fn start_with(jetstream: Option<&str>) -> anyhow::Result<Self> {
        let binary = program("nats-server")?;
        let address = free_addresses(1)[0];
        let folder = server_folder("nats")?;
        let mut start = command(&binary);
        start.args(["-a", "127.0.0.1", "-p"]);
        start.arg(address.port().to_string());
        if let Some(settings) = jetstream {
            let (config, store) = (folder.path().join("nats.conf"), folder.path());
            std::fs::write(
                &config,
                format!("jetstream {{\nstore_dir: {store:?}\n{settings}\n}}\n"),
            )?;
            start.arg("--config").arg(config);
        }
        let mut server = Server::start("nats-server", start, folder)?;
        server.wait_for(address)?;
        Ok(Self {
            server,
            url: format!("nats://{address}"),
            version: version_of(&binary, "--version"),
        })
    }
}

pub(crate) struct NatsOffice {
    url: String,
}

impl NatsOffice {
    pub fn new(nats: &Nats) -> Self {
        Self {
            url: nats.url.clone(),
        }
    }
}

impl Office for NatsOffice {
    async fn connect(
        &self,
        mailboxes: &[i64],
        size: usize,
        _shared: bool,
    ) -> anyhow::Result<Rc<dyn Post>> {
        Ok(Rc::new(
            NatsPost::connect(&self.url, mailboxes, size).await?,
        ))
    }
}

struct NatsPost {
    client: Client,
    subscribers: RefCell<HashMap<i64, Rc<tokio::sync::Mutex<Subscriber>>>>,
    message: Bytes,
}

impl NatsPost {
    /// Listens on `mailboxes` from now on.
    async fn connect(url: &str, mailboxes: &[i64], size: usize) -> anyhow::Result<Self> {
        let client = async_nats::connect(url).await?;
        let mut subscribers = HashMap::new();
        for mailbox in mailboxes {
            let subscriber = client.subscribe(mailbox.to_string()).await?;
            subscribers.insert(*mailbox, Rc::new(tokio::sync::Mutex::new(subscriber)));
        }
        // A flush ends at the socket. Only an echo shows that the server has the subscriptions.
        let inbox = client.new_inbox();
        let mut echo = client.subscribe(inbox.clone()).await?;
        client.publish(inbox, Bytes::new()).await?;
        echo.next().await.context("the subscription ended")?;
        Ok(Self {
            client,
            subscribers: RefCell::new(subscribers),
            message: vec![7; size].into(),
        })
    }
}

#[async_trait::async_trait(?Send)]
impl Post for NatsPost {
    async fn send(&self, _from: i64, to: i64, count: usize) -> anyhow::Result<()> {
        for _ in 0..count {
            let message = self.message.clone();
            self.client.publish(to.to_string(), message).await?;
        }
        Ok(())
    }

    async fn receive(&self, mailbox: i64) -> anyhow::Result<usize> {
        let subscriber = self.subscribers.borrow().get(&mailbox).cloned();
        let subscriber = subscriber.context("nobody listens on this mailbox")?;
        let mut subscriber = subscriber.lock().await;
        subscriber.next().await.context("the subscription ended")?;
        Ok(1)
    }
}
