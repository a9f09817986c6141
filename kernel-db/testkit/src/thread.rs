//! A node on a thread of the test's own process.

use std::fmt::Display;
use std::path::Path;
use std::thread::JoinHandle;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio_postgres::Client;

use crate::{Configs, sql};

/// Resolves when the node must stop.
pub type Stop = BoxFuture<'static, ()>;

/// A cluster of one node. Dropping it stops the node, and fails the test if the node failed.
pub struct NodeThread {
    configs: Configs,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl NodeThread {
    /// Calls `run` on a new thread with the configuration file of node 1. `run` is usually
    /// `|path, stop| kernel_db::node::run(NodeConfig::load(path)?, stop)`.
    pub fn start<E: Display>(
        configs: Configs,
        run: impl FnOnce(&Path, Stop) -> Result<(), E> + Send + 'static,
    ) -> Self {
        let path = configs.path(1);
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            if let Err(error) = run(&path, stopped.map(drop).boxed()) {
                panic!("{error}");
            }
        });
        Self {
            configs,
            running: Some((stop, thread)),
        }
    }

    /// Waits until every partition has a leader.
    pub async fn ready(&self) {
        if let Err(last) = sql::leaders_elected(&self.connect().await, true).await {
            panic!("{last}");
        }
    }

    /// The port for SQL clients.
    pub fn port(&self) -> u16 {
        self.configs.sql(1).port()
    }

    /// Connects as soon as the node accepts clients.
    pub async fn connect(&self) -> Client {
        self.connect_with("").await
    }

    /// As [`Self::connect`], with startup options such as `-c name=value`.
    pub async fn connect_with(&self, options: &str) -> Client {
        let port = self.port();
        let url = format!("host=127.0.0.1 port={port} user=dbos dbname=dbos options='{options}'");
        sql::connect(&url).await
    }
}

impl Drop for NodeThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let clean = thread.join().is_ok();
            assert!(clean || std::thread::panicking(), "the node panicked");
        }
    }
}
