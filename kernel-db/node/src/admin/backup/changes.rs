//! The steps of a continuous backup, which read the nodes' [change buffers](kernel_host::disk::change_buffer).

use std::time::Duration;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, ready};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout, timeout_at};

use super::Backups;
use crate::admin::steps::invalid;
use crate::protocol::{Page, answer, call};
use kernel_api::records::changes::{Buffered, Buffers, ChangeRequest, Cut, Position, Subscription};
use kernel_base::error::Result;
use kernel_host::peers::OnLoss;
use kernel_host::tasks::join_all;
use kernel_replication::txn_manager::{Source, gone};
use kernel_sql::Value;
use kernel_sql::schema::{decode, encode};
use kernel_storage::StateStore;

/// A silent node or a large commit delays the draining of the buffers by this much at most.
const PATIENCE: Duration = Duration::from_millis(1500);

#[derive(Serialize, Deserialize)]
enum Request {
    Subscribe(Subscription),
    Read(ChangeRequest),
}

impl Backups {
    /// The row of `Step::Subscribe`.
    pub async fn subscribe(&self, json: &str) -> Result<Vec<Value>> {
        let request =
            Request::Subscribe(serde_json::from_str(json).map_err(|_| invalid("subscription"))?);
        let mut all: Vec<Buffered> = decode(&self.serve(&request)?.output)?;
        let others = self
            .cluster
            .peers
            .nodes()
            .into_iter()
            .map(|node| self.ask(node, &request));
        let responses = join_all(others).await;
        for page in responses.iter().flatten() {
            all.extend(decode::<Vec<Buffered>>(&page.output)?);
        }
        let is_complete = responses.iter().all(Result::is_ok);
        let catalog = self.schema.catalog();
        let tables = catalog.all_tables();
        let unstored = tables.filter(|table| table.transient && catalog.is_cluster_local(table));
        Ok(vec![as_json(&Buffers {
            all,
            is_complete,
            unstored: unstored.map(|table| table.id).collect(),
        })])
    }

    /// The row of `Step::Cut`.
    pub async fn cut(&self) -> Result<Vec<Value>> {
        let deadline = Instant::now() + PATIENCE;
        Ok(vec![
            match timeout_at(deadline, self.fresh_cut(deadline)).await {
                Ok(Ok(cut)) => as_json(&cut),
                _ => Value::Null,
            },
        ])
    }

    async fn fresh_cut(&self, deadline: Instant) -> Result<Cut> {
        let ts = self.snapshots.fresh_stamp(deadline).await?;
        // A repartitioning may have added partitions before the stamp.
        self.schema.refresh(deadline).await?;
        let groups: Vec<u32> = (0..=self.cluster.placement.partitions()).collect();
        let sources = self.snapshots.promised(&groups, ts, deadline).await?;
        let applied = |source| match source {
            Source::Node(far) => far.applied,
            Source::Here(state) => state.last_applied(),
        };
        Ok(Cut {
            stamp: ts.cast_signed(),
            indexes: sources.into_values().map(applied).collect(),
        })
    }

    /// The row of `Step::Changes`.
    pub async fn changes(&self, json: &str) -> Result<Vec<Value>> {
        let request: ChangeRequest = serde_json::from_str(json).map_err(|_| invalid("request"))?;
        let Ok(page) = self.ask(request.node, &Request::Read(request)).await else {
            return Ok(vec![Value::Null, Value::Null]);
        };
        let position = page
            .resume
            .map(|bytes| decode::<Position>(&bytes))
            .transpose()?;
        Ok(vec![
            Value::Bytea(page.output),
            position.as_ref().map_or(Value::Null, as_json),
        ])
    }

    async fn ask(&self, node: u64, request: &Request) -> Result<Page> {
        if node == self.cluster.config.node_id {
            return self.serve(request);
        }
        let body = call::Body::BackupChanges(encode(request)?);
        match timeout(PATIENCE, self.cluster.peers.call(node, body, OnLoss::Retry)).await {
            Ok(Ok(Ok(answer::Body::Page(page)))) => Ok(page),
            _ => Err(gone()),
        }
    }

    /// Serves the request of another node.
    pub fn serve_changes(&self, request: &[u8]) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let page = decode(request).and_then(|request| self.serve(&request));
        ready(page.map(answer::Body::Page)).boxed_local()
    }

    fn serve(&self, request: &Request) -> Result<Page> {
        let event_loop = &self.cluster.event_loop;
        let buffer = &event_loop.loops().node.changes;
        let mut page = Page::default();
        match request {
            Request::Subscribe(subscription) => {
                buffer.subscribe(subscription, std::time::Instant::now())?;
                for group in self.cluster.placement.groups() {
                    if let Some(store) = event_loop.store(group) {
                        buffer.include(group, &store.meta());
                    }
                }
                page.output = encode(&buffer.list(self.cluster.config.node_id))?;
            }
            Request::Read(request) => {
                let (changes, position) = buffer.read(request).ok_or_else(gone)?;
                (page.output, page.resume) = (changes, position.as_ref().map(encode).transpose()?);
            }
        }
        Ok(page)
    }
}

fn as_json(value: &impl Serialize) -> Value {
    Value::Text(serde_json::json!(value).to_string().into())
}
