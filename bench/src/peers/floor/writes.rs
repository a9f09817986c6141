//! Writes of random blocks. As in the paper's calls, a request has one buffer and the places of its
//! blocks. The requests in flight share a few connections, as those to a node do.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Context, ensure};
use futures::future::try_join;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;

use super::{Floor, Reader, STORE, append_frame, connect, read_frame};
use crate::files::{Layout, Shape, place};
use crate::run::{Prepared, expect_equal, operation};

impl Floor {
    pub async fn writes(
        &self,
        shape: Shape,
        layout: Layout,
        connections: u32,
    ) -> anyhow::Result<Prepared> {
        ensure!(
            matches!(shape, Shape::Write | Shape::Write1x20 | Shape::Write20x1),
            "the bare server only takes writes of random blocks"
        );
        let mut pipelines = Vec::new();
        let mut drivers = JoinSet::new();
        for mailbox in 0..connections {
            let (reader, writer) = connect(self.address, mailbox.into()).await?;
            let pipeline = Rc::new(Pipeline::default());
            drivers.spawn_local(Rc::clone(&pipeline).drive(reader, writer));
            pipelines.push(pipeline);
        }
        let write = operation(async move |n| {
            let pipeline = &pipelines[n as usize % pipelines.len()];
            pipeline.call(&request(shape, &layout, n)).await
        });
        let logged = Arc::clone(&self.logged_writes);
        let before = logged.load(Ordering::SeqCst);
        Ok(Prepared::new(write, move |acknowledged| async move {
            drop(drivers);
            let added = logged.load(Ordering::SeqCst) - before;
            expect_equal("writes in the log", added.try_into()?, acknowledged)
        }))
    }
}

/// The buffer, the user, and the file and the number of each block.
fn request(shape: Shape, layout: &Layout, n: u64) -> Vec<u8> {
    let mut body = vec![n as u8; layout.block];
    body.extend_from_slice(&(n % layout.users).to_be_bytes());
    for (file, block) in place(shape, layout) {
        body.extend_from_slice(&file.to_be_bytes());
        body.extend_from_slice(&block.to_be_bytes());
    }
    body
}

/// A connection whose replies come in the order of its requests.
#[derive(Default)]
struct Pipeline {
    unsent: RefCell<Vec<u8>>,
    has_unsent: Notify,
    waiting: RefCell<VecDeque<oneshot::Sender<()>>>,
    /// Why the connection has ended.
    failure: RefCell<Option<String>>,
}

impl Pipeline {
    async fn call(&self, body: &[u8]) -> anyhow::Result<()> {
        if let Some(failure) = &*self.failure.borrow() {
            anyhow::bail!("the connection has ended: {failure}");
        }
        let (reply, replied) = oneshot::channel();
        append_frame(&mut self.unsent.borrow_mut(), STORE, body);
        self.waiting.borrow_mut().push_back(reply);
        self.has_unsent.notify_one();
        replied.await.context("the connection has ended")
    }

    async fn drive(self: Rc<Self>, reader: Reader, writer: OwnedWriteHalf) {
        if let Err(error) = try_join(self.send(writer), self.receive(reader)).await {
            self.failure.replace(Some(error.to_string()));
            self.waiting.borrow_mut().clear();
        }
    }

    async fn send(&self, mut writer: OwnedWriteHalf) -> io::Result<()> {
        loop {
            self.has_unsent.notified().await;
            let frames = self.unsent.take();
            writer.write_all(&frames).await?;
        }
    }

    async fn receive(&self, mut reader: Reader) -> io::Result<()> {
        loop {
            read_frame(&mut reader, &mut Vec::new()).await?;
            if let Some(reply) = self.waiting.borrow_mut().pop_front() {
                // The run may have ended meanwhile.
                let _ = reply.send(());
            }
        }
    }
}
