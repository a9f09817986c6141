//! Implicit transactions with DDL or dynamic SQL. They run as an [`OpenTxn`], which is repeated
//! after a conflict.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::super::Gateway;
use super::super::backfill::IndexId;
use super::super::plans::CachedPlan;
use super::super::submit::Txn;
use super::body::defaults_to_read_committed;
use super::open::{OpenTxn, Request};
use super::session_locks::SessionCalls;
use crate::cluster::Leader;
use kernel_base::context::Context;
use kernel_base::error::{Class, Error, Result};
use kernel_base::fingerprint::Fingerprint;
use kernel_base::transaction::Transaction;
use kernel_pg_server::Outcome;
use kernel_replication::partition::encode_outcome_for;
use kernel_replication::txn::two_phase::Ended;
use kernel_replication::txn_manager::{Bounds, Isolation, Recorded, gone, may_pass};
use kernel_sql::Value;
use kernel_sql::catalog::IndexState;
use kernel_sql::exec;
use kernel_sql::prepare::Prepared;
use kernel_sql::schema::KeyIndexBuild;
use kernel_sql::transaction::Outcomes;

/// Longest pause before another attempt.
const PAUSE_US_MAX: u64 = 16_000;

struct Dynamic {
    statements: Vec<(Arc<CachedPlan>, Arc<[Value]>)>,
    /// For each statement. A later attempt does not take its session locks again.
    calls: Vec<Rc<RefCell<SessionCalls>>>,
    context: Option<Arc<Context>>,
    /// The session and the request id, and the partition that stores the response.
    request: Option<(u128, u64)>,
    home: u32,
    fingerprint: Option<Fingerprint>,
    may_repeat: bool,
    bounds: Bounds,
    /// As `Txn::harmless`.
    harmless: Rc<Cell<bool>>,
}

impl Dynamic {
    /// True if it was cancelled, or its time is up.
    fn is_over(&self) -> bool {
        self.bounds.cancel.load(Ordering::Relaxed) || Instant::now().into_std() >= self.bounds.end()
    }

    /// DDL reads under exclusive locks, and needs no more than READ COMMITTED.
    fn isolation(&self) -> Isolation {
        let is_ddl = self.statements.iter().all(|(plan, _)| plan.is_ddl());
        match is_ddl || defaults_to_read_committed(self.context.as_deref()) {
            true => Isolation::ReadCommitted,
            false => Isolation::Serializable,
        }
    }
}

impl Gateway {
    /// Runs in a task of its own, so that an index is finished even if its client is gone.
    pub(in crate::gateway) fn run_dynamic(
        &self,
        home: u32,
        txn: &Txn,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let params = txn.work.statements.iter().map(|(_, p)| p[..].into());
        let dynamic = Dynamic {
            statements: txn.plans.iter().cloned().zip(params).collect(),
            calls: txn.plans.iter().map(|_| Rc::default()).collect(),
            context: Some(txn.context()),
            request: txn.session,
            home,
            fingerprint: txn.session.and_then(|_| txn.work.fingerprint()),
            may_repeat: txn.may_repeat,
            bounds: txn.bounds(),
            harmless: Rc::clone(&txn.harmless),
        };
        let gateway = self.own();
        let task = tokio::task::spawn_local(async move { gateway.attempts(&dynamic).await });
        async move { task.await.unwrap_or_else(|_| Err(gone())) }.boxed_local()
    }

    /// Runs DDL of the node's own as a transaction. `prepared` must not depend on the catalogue.
    pub(in crate::gateway) fn run_internal(
        &self,
        prepared: Prepared,
        context: Option<Arc<Context>>,
        deadline: Instant,
    ) -> LocalBoxFuture<'static, Result<()>> {
        let dynamic = Dynamic {
            statements: vec![(Arc::new(CachedPlan::new("", &[], prepared)), [].into())],
            calls: vec![Rc::default()],
            context,
            request: None,
            home: self.cluster.any_group(None),
            fingerprint: None,
            may_repeat: false,
            bounds: Bounds {
                cancel: Arc::default(),
                overtime: Default::default(),
                deadline: deadline.into_std(),
                lock_wait: None,
                branch: None,
            },
            harmless: Rc::default(),
        };
        let gateway = self.own();
        async move { gateway.attempts(&dynamic).await.map(drop) }.boxed_local()
    }

    fn attempts<'a>(&'a self, dynamic: &'a Dynamic) -> LocalBoxFuture<'a, Result<Vec<Outcome>>> {
        Box::pin(async move {
            dynamic.harmless.set(true);
            if let Some(request) = dynamic.request.filter(|_| dynamic.may_repeat)
                && let Some(stored) = self
                    .txns
                    .stored_anywhere(request, dynamic.fingerprint, dynamic.bounds.end())
                    .await?
            {
                return self.repeated(&stored);
            }
            let build = if self.schema.of_branch.is_none() {
                KeyIndexBuild::Online
            } else {
                KeyIndexBuild::Locked
            };
            self.repeat_dynamic(dynamic, build).await
        })
    }

    fn repeat_dynamic<'a>(
        &'a self,
        dynamic: &'a Dynamic,
        build: KeyIndexBuild,
    ) -> LocalBoxFuture<'a, Result<Vec<Outcome>>> {
        Box::pin(async move {
            let mut pause_us = 500;
            loop {
                match self.attempt_dynamic(dynamic, build).await {
                    Err(error) if may_pass(&error) && !dynamic.is_over() => {}
                    result => return result,
                }
                tokio::time::sleep(Duration::from_micros(rand::random_range(0..pause_us))).await;
                pause_us = PAUSE_US_MAX.min(2 * pause_us);
            }
        })
    }

    async fn attempt_dynamic(
        &self,
        dynamic: &Dynamic,
        build: KeyIndexBuild,
    ) -> Result<Vec<Outcome>> {
        let mut open = self.open_txn(dynamic.context.clone(), dynamic.home);
        open.access.is_alone = dynamic.statements.len() == 1;
        open.access.key_index_build = build;
        open.access.may_await_move = self.schema.of_branch.is_none();
        let is_led_here = |group: &u32| matches!(self.cluster.leader_of(*group), Leader::Here);
        let led_here = self.placement.partition_groups().filter(is_led_here);
        open.access.led_here = led_here.map(|group| group - 1).collect();
        let done = match self.run_all(&mut open, dynamic).await {
            Ok(done) => done,
            Err(error) => {
                drop(open);
                return self.refuse_dynamic(dynamic, error).await;
            }
        };
        if let Some(source) = open.access.awaits_move {
            dynamic.harmless.set(false);
            self.commit_open(open, None, &dynamic.bounds).await?;
            Box::pin(self.await_table_move(source, &dynamic.bounds)).await?;
            dynamic.harmless.set(true);
            return self.repeat_dynamic(dynamic, build).await;
        }
        if let Some(index) = self.begun_key_index(&mut open) {
            self.commit_open(open, None, &dynamic.bounds).await?;
            return Box::pin(self.add_foreign_key(dynamic, index)).await;
        }
        let record = dynamic.request.map(|request| Recorded {
            request,
            home: dynamic.home,
            outcome: encode_outcome_for(&Ok(Outcomes::encode(&done)), dynamic.fingerprint)
                .unwrap_or_default(),
        });
        let indexes = match &done[..] {
            [one] if one.tag == "CREATE INDEX" && self.schema.of_branch.is_none() => {
                self.unfinished_indexes(&mut open)
            }
            _ => Vec::new(),
        };
        let mut done: Vec<Outcome> = done.into_iter().map(Outcome::from).collect();
        Outcome::hold(&mut done, &self.peers.unsent)?;
        if dynamic.bounds.cancel.load(Ordering::Relaxed) {
            // This task outlives its statement, whose client may have got 57014 already.
            return Err(Error::cancelled());
        }
        dynamic.harmless.set(false);
        let ended = self.commit_open(open, record, &dynamic.bounds).await;
        dynamic
            .harmless
            .set(matches!(&ended, Err(e) if e.class() != Class::Unknown));
        if let Ended::Repeated(stored) = ended? {
            return self.repeated(&stored);
        }
        for index in indexes {
            let built = Box::pin(self.build_index(index, &dynamic.bounds));
            built.await.map_err(not_built)?;
        }
        Ok(done)
    }

    /// The hidden index that an ADD FOREIGN KEY has added in place of its constraint.
    fn begun_key_index(&self, open: &mut OpenTxn) -> Option<IndexId> {
        open.state.schema.as_ref()?;
        let committed = self.schema.catalog();
        let catalog = open.catalog(&committed);
        open.looked_up.iter().find_map(|oid| {
            let table = catalog.table_by_oid(*oid)?;
            let first_new = committed.table_by_id(table.id)?.next_index_id;
            let index = table.key_indexes.last()?;
            (index.id >= first_new && index.state == IndexState::WriteOnly).then_some(IndexId {
                table: table.id,
                index: index.id,
            })
        })
    }

    /// Fills the hidden index, and runs the statement again.
    async fn add_foreign_key(&self, dynamic: &Dynamic, id: IndexId) -> Result<Vec<Outcome>> {
        let _claim = self.claim_index(id).await;
        let IndexId { table, index } = id;
        let added = match self.fill_index(id, &dynamic.bounds).await {
            Ok(()) => {
                let build = KeyIndexBuild::Filled { table, index };
                self.repeat_dynamic(dynamic, build).await
            }
            // Another schema change of the table has removed it.
            Err(error) if error.sqlstate() == sqlstate::UNDEFINED_OBJECT => {
                self.repeat_dynamic(dynamic, KeyIndexBuild::Locked).await
            }
            Err(error) => Err(error),
        };
        // If this fails, the system group's leader removes the index later.
        let _ = self.remove_unfinished(id).await;
        added
    }

    async fn run_all(
        &self,
        open: &mut OpenTxn,
        dynamic: &Dynamic,
    ) -> Result<Vec<exec::StatementResult>> {
        let mut done = Vec::with_capacity(dynamic.statements.len());
        for ((plan, params), calls) in dynamic.statements.iter().zip(&dynamic.calls) {
            open.env.random.seed = rand::random();
            let request = Request {
                encoded: None,
                stream: None,
                fetch: None,
                plan: Arc::clone(plan),
                params: Arc::clone(params),
                system: self.views.for_tables(&plan.system_tables).await,
                isolation: dynamic.isolation(),
                read_only: false,
                bounds: dynamic.bounds.clone(),
                calls: Rc::clone(calls),
            };
            let outcome = self.run_in(open, &request).await;
            done.push(outcome.map_err(|error| Outcomes::before(&done, error))?);
        }
        if open.state.deferred.has_checks() {
            let checked = Box::pin(self.check_deferred(open, &dynamic.bounds)).await;
            checked.map_err(|error| Outcomes::at_commit(&done, error))?;
        }
        Ok(done)
    }

    /// The indexes that a CREATE INDEX has to build: its own, or with IF NOT EXISTS those that
    /// another statement has left unfinished on the table.
    fn unfinished_indexes(&self, open: &mut OpenTxn) -> Vec<IndexId> {
        let committed = self.schema.catalog();
        let (catalog, has_changed) = (open.catalog(&committed), open.state.schema.is_some());
        let mut found = Vec::new();
        for table in open
            .looked_up
            .iter()
            .filter_map(|oid| catalog.table_by_oid(*oid))
        {
            let old = committed.table_by_id(table.id).filter(|_| has_changed);
            let first = old.map_or(0, |old| old.next_index_id);
            let own = table.indexes.iter().filter(|index| index.id >= first);
            let unfinished = own.filter(|index| index.state == IndexState::WriteOnly);
            found.extend(unfinished.map(|index| IndexId {
                table: table.id,
                index: index.id,
            }));
        }
        found
    }

    /// Stores an error as the response to the request, unless the request has one (I11).
    async fn refuse_dynamic(&self, dynamic: &Dynamic, error: Error) -> Result<Vec<Outcome>> {
        let error = self.peers.unsent.told(error);
        let is_lasting =
            error.class() == Class::Request && error.sqlstate() != sqlstate::QUERY_CANCELED;
        let request = dynamic.request.filter(|_| is_lasting);
        let outcome = encode_outcome_for(&Err(error.clone()), dynamic.fingerprint);
        let Some((request, outcome)) = request.zip(outcome) else {
            return Err(error);
        };
        let record = Recorded {
            request,
            home: dynamic.home,
            outcome,
        };
        let nothing = self.open_txn(None, dynamic.home);
        match (self.commit_open(nothing, Some(record), &dynamic.bounds)).await? {
            Ended::Repeated(stored) => self.repeated(&stored),
            Ended::Committed(_) => Err(error),
        }
    }
}

/// The index is committed, so a client must not simply send the statement again.
fn not_built(error: Error) -> Error {
    match error.class() {
        Class::Retry => Error::unknown(format!(
            "the index is created, and will be filled in the background: {error}"
        )),
        _ => error,
    }
}
