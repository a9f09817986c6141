//! The mailboxes of the server, each on its own connection.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

use anyhow::{Context, ensure};
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::Mutex;

use super::{Floor, Reader, append_frame, connect, read_frame};
use crate::messages::{Office, Post};

impl Floor {
    pub fn office(&self) -> RelayOffice {
        RelayOffice(self.address)
    }
}

pub(crate) struct RelayOffice(SocketAddr);

impl Office for RelayOffice {
    async fn connect(
        &self,
        mailboxes: &[i64],
        size: usize,
        _shared: bool,
    ) -> anyhow::Result<Rc<dyn Post>> {
        let mut connections = BTreeMap::new();
        for &mailbox in mailboxes {
            let (reader, writer) = connect(self.0, mailbox).await?;
            let connection = Connection {
                reader: Mutex::new(reader),
                writer: Mutex::new(writer),
            };
            connections.insert(mailbox, connection);
        }
        Ok(Rc::new(RelayPost {
            connections,
            message: vec![7; size],
        }))
    }
}

struct Connection {
    reader: Mutex<Reader>,
    writer: Mutex<OwnedWriteHalf>,
}

struct RelayPost {
    connections: BTreeMap<i64, Connection>,
    message: Vec<u8>,
}

impl RelayPost {
    fn connection(&self, mailbox: i64) -> anyhow::Result<&Connection> {
        let connection = self.connections.get(&mailbox);
        connection.context("this mailbox has no connection")
    }
}

#[async_trait::async_trait(?Send)]
impl Post for RelayPost {
    async fn send(&self, from: i64, to: i64, count: usize) -> anyhow::Result<()> {
        self.send_all(from, &[to], count).await
    }

    async fn send_all(&self, from: i64, to: &[i64], count: usize) -> anyhow::Result<()> {
        let mut frames = Vec::new();
        for &receiver in to {
            for _ in 0..count {
                append_frame(&mut frames, receiver, &self.message);
            }
        }
        let mut writer = self.connection(from)?.writer.lock().await;
        Ok(writer.write_all(&frames).await?)
    }

    async fn receive(&self, mailbox: i64) -> anyhow::Result<usize> {
        let mut reader = self.connection(mailbox)?.reader.lock().await;
        let mut body = Vec::new();
        read_frame(&mut reader, &mut body).await?;
        ensure!(body == self.message, "the relay has changed a message");
        Ok(1)
    }
}
