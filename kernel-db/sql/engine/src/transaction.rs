//! SQL work as transactions of one partition.
//!
//! Each reads the partition's version row. If a later schema change may concern what the work was
//! planned against, it ends with `DB001` and changes nothing. The gateway then plans it again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::catalog::{Catalog, Key, META_TABLE_ID};
use super::exec::StatementResult;
use super::fingerprint::RequestHash;
use super::run::{BoundPlan, Run};
use kernel_base::context::{Context, SettingChange};
use kernel_base::error::{Error, Notice, Result};
use kernel_base::fingerprint::Fingerprint;
use kernel_base::schema_version::{is_unaffected, version_of};
use kernel_base::transaction::{LeaseAsk, Store, Transaction, TxnEnv};

/// The key of every group's version row (`kernel_base::schema_version`).
pub fn schema_version_key() -> Bytes {
    Bytes::from_static(&VERSION_KEY)
}

static VERSION_KEY: [u8; 12] = {
    let mut key = *b"\0\0\0\0\0\0schema";
    *key.first_chunk_mut().unwrap() = META_TABLE_ID.to_be_bytes();
    key
};

/// The row of the system group's store that holds the nodes and where every group's replicas are.
pub fn topology_key() -> Bytes {
    meta_key(b"topology")
}

pub fn meta_key(name: &[u8]) -> Bytes {
    let mut key = Vec::with_capacity(6 + name.len());
    key.extend_from_slice(&META_TABLE_ID.to_be_bytes());
    key.extend_from_slice(&0u16.to_be_bytes());
    key.extend_from_slice(name);
    key.into()
}

/// Statements that run as one transaction in one partition. Its reply decodes with [`Outcomes::decode`].
#[derive(Clone, Debug)]
pub struct SqlTransaction {
    pub statements: Vec<BoundPlan>,
    /// A catalogue in which all plans are valid. None: that of the first plan.
    pub catalog: Option<Arc<Catalog>>,
    /// A schema version in which all plans are valid.
    pub schema_version: u64,
    /// Text shown in dbos.statements.
    pub label: Arc<str>,
    /// Becomes `TxnEnv::context`.
    pub context: Option<Arc<Context>>,
    /// The hash of the statements' texts, without their parameters.
    pub texts: RequestHash,
    runs: Runs,
}

/// What the runs of a transaction on this node have done. A copy has not run.
#[derive(Debug, Default)]
struct Runs {
    succeeded: AtomicBool,
    waited: AtomicBool,
}

impl Clone for Runs {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl SqlTransaction {
    pub fn new(statements: Vec<BoundPlan>, label: impl Into<Arc<str>>) -> Self {
        let schema_version = statements.first().map_or(0, |(p, _)| p.version);
        Self {
            statements,
            catalog: None,
            schema_version,
            label: label.into(),
            context: None,
            texts: RequestHash::default(),
            runs: Runs::default(),
        }
    }

    /// Whether it has waited for a change. None if no run on this node has waited or succeeded.
    #[inline]
    pub fn has_waited(&self) -> Option<bool> {
        let waited = self.runs.waited.load(Ordering::Relaxed);
        (waited || self.runs.succeeded.load(Ordering::Relaxed)).then_some(waited)
    }

    /// Forgets its runs, so that it can be reused for another call.
    #[inline]
    pub fn forget_runs(&mut self) {
        self.runs = Runs::default();
    }

    /// The same transaction at a later version, in which its plans are still valid.
    pub fn in_catalog(self, catalog: Arc<Catalog>) -> Self {
        Self {
            schema_version: catalog.version,
            catalog: Some(catalog),
            ..self
        }
    }

    /// The same transaction on behalf of a connection.
    pub fn with_context(self, context: Arc<Context>) -> Self {
        Self {
            context: Some(context),
            ..self
        }
    }
}

impl Transaction for SqlTransaction {
    fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Bytes> {
        env.context.clone_from(&self.context);
        let Some((first, _)) = self.statements.first() else {
            return Ok(Outcomes::encode(&[]));
        };
        let catalog = self.catalog.as_ref().unwrap_or(&first.catalog);
        let result = Run::new(store, env, catalog).at_leader(&self.statements, self.schema_version);
        if env.wait.as_ref().is_some_and(|w| w.until_us.is_some()) {
            first.has_waited.store(true, Ordering::Relaxed);
            self.runs.waited.store(true, Ordering::Relaxed);
        }
        let lease = env.lease.as_ref().and_then(|lease| lease.asked.as_ref());
        if matches!(lease, Some(LeaseAsk::Recalls { .. })) {
            self.runs.waited.store(true, Ordering::Relaxed);
        }
        self.runs.succeeded.store(result.is_ok(), Ordering::Relaxed);
        result
    }

    fn read_only(&self) -> bool {
        self.statements.iter().all(|(p, _)| !p.writes())
    }

    fn fingerprint(&self) -> Option<Fingerprint> {
        let mut hash = self.texts;
        for (_, params) in &self.statements {
            hash.add_params(params);
        }
        Some(hash.finish(self.context.as_deref()?))
    }

    fn is_for_client(&self) -> bool {
        true
    }

    fn account(&self) -> Option<u32> {
        self.context.as_deref().map(Context::account)
    }

    fn pid(&self) -> i32 {
        self.context.as_ref().map_or(0, |context| context.pid)
    }

    fn may_wait(&self) -> bool {
        let first = self.statements.first();
        first.is_some_and(|(first, _)| first.has_waited.load(Ordering::Relaxed))
    }

    fn label(&self) -> &str {
        &self.label
    }
}

/// DB001 unless the partition's version row shows that no key for which `depends_on` is true has
/// changed after version `planned`.
#[inline]
pub(crate) fn check_version(
    store: &mut dyn Store,
    planned: u64,
    depends_on: impl Fn(Key) -> bool,
) -> Result<()> {
    let row = store.get_common(&VERSION_KEY)?;
    let version = version_of(row.as_deref());
    if version <= planned || is_unaffected(row.as_deref(), planned, |key| depends_on(Key(key))) {
        return Ok(());
    }
    Err(schema_changed(planned, version))
}

pub fn schema_changed(planned: u64, version: u64) -> Error {
    let message = format!("schema changed: planned for version {planned}, found version {version}");
    Error::retry(sqlstate::SCHEMA_CHANGED, message)
}

/// Replies of a transaction's statements, in order.
pub struct Outcomes;

impl Outcomes {
    pub fn encode(outcomes: &[StatementResult]) -> Bytes {
        kernel_sql_types::reply::encode(outcomes)
    }

    pub fn decode(bytes: &Bytes) -> Result<Vec<StatementResult>> {
        kernel_sql_types::reply::decode(bytes)
    }

    /// `error` of the statement that came after `outcomes`.
    pub fn before(outcomes: &[StatementResult], error: Error) -> Error {
        match outcomes {
            [] => error,
            _ => error.after(Self::encode(outcomes)),
        }
    }

    /// `error` of a check at the commit, which fails the last of `outcomes`.
    pub fn at_commit(outcomes: &[StatementResult], error: Error) -> Error {
        match outcomes.split_last() {
            Some((last, earlier)) => Self::before(earlier, after_notices(&last.notices, error)),
            None => error,
        }
    }
}

/// `error` of a statement that had ended with these notices. They carry its values for `currval`.
#[cold]
pub(crate) fn after_notices(notices: &[Notice], error: Error) -> Error {
    let is_lasting = |notice: &&Notice| SettingChange::from_notice(notice).is_none();
    let all = notices.iter().filter(is_lasting).chain(error.notices());
    let all = all.cloned().collect();
    error.said(all)
}
