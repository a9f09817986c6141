//! Plans by text, parameter types and search path: parsing and planning cost more than running.
//!
//! A plan outlives every schema change that leaves its dependencies alone.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

use lru::LruCache;

use super::long_plans::Charge;

use super::submit::Txn;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;
use kernel_host::monitor::StatementKey;
use kernel_host::resources::statement::weighed;
use kernel_host::resources::{lock, memory};
use kernel_sql::catalog::{Catalog, Key, NameScope};
use kernel_sql::errors::result_type_changed;
use kernel_sql::fingerprint::text_hash;
use kernel_sql::literals::Templates;
use kernel_sql::prepare::{Kind, Prepared, prepare};
use kernel_sql::subject::Subject;
use kernel_sql::transaction::SqlTransaction;
use kernel_sql::{DataType, Value};

/// Texts longer than this are planned each time: they bring their values along, and hardly come again.
const KEPT_BYTES_MAX: usize = 16 << 10;
/// One cache takes at most this fraction of the node's memory.
const MEMORY_DIVISOR: u64 = 64;

/// A planned statement with the text it came from, so that another node can plan it too.
#[derive(Debug)]
pub struct CachedPlan {
    pub text: Arc<str>,
    /// For the fingerprint of a request (I11).
    pub text_hash: u64,
    /// PostgreSQL type oids the client gave; 0 for those it left open.
    pub param_oids: Vec<u32>,
    pub prepared: Arc<Prepared>,
    /// A catalogue in which `prepared` is valid, under its scope. The statement runs against it.
    pub catalog: Arc<Catalog>,
    /// Tables of schema `dbos` that it names, whose rows are gathered before it runs.
    pub system_tables: Vec<&'static str>,
    /// What its runs are counted under.
    pub subject: Option<Subject>,
    pub key: StatementKey,
    /// The client's text, if `text` is a template in which parameters stand for its literals.
    original: Option<Arc<str>>,
    /// The same statement in the catalogue in which it last ran, for the clients that keep this plan.
    next: Mutex<Option<Arc<CachedPlan>>>,
    pub(super) charge: Option<Arc<Charge>>,
}

impl CachedPlan {
    pub fn new(text: &str, param_oids: &[u32], prepared: Prepared) -> Self {
        Self {
            text: text.into(),
            text_hash: text_hash(text),
            param_oids: param_oids.to_vec(),
            system_tables: gathered_tables(&prepared),
            subject: prepared.subject(),
            key: StatementKey::new(text, prepared.catalog()),
            catalog: Arc::clone(prepared.catalog()),
            prepared: Arc::new(prepared),
            original: None,
            charge: None,
            next: Mutex::default(),
        }
    }

    /// The same plan in `catalog`, if it is valid there.
    fn carried_to(&self, catalog: &Arc<Catalog>) -> Option<Arc<Self>> {
        let holds = self.prepared.dependencies.hold_in(catalog);
        holds.then(|| self.copy(catalog.scoped(self.scope()), self.original.clone()))
    }

    /// True if this plan or its successor is valid in `catalog`.
    pub(super) fn has_successor_in(&self, catalog: &Arc<Catalog>) -> bool {
        let next = lock(&self.next);
        let newest = next.as_deref().unwrap_or(self);
        self.catalog.is_same(catalog) || newest.prepared.dependencies.hold_in(catalog)
    }

    /// True if it depends on an object that was created or changed after the schema `version`.
    pub(super) fn uses_object_after(&self, version: u64) -> bool {
        let oids = self.prepared.dependencies.keys().filter_map(Key::oid);
        let mut objects = oids.filter_map(|oid| self.catalog.object(oid));
        objects.any(|object| object.meta().version > version)
    }

    /// The homes of the tables that it depends on.
    pub(super) fn homes(&self) -> impl Iterator<Item = Slot> {
        let oids = self.prepared.dependencies.keys().filter_map(Key::oid);
        oids.filter_map(|oid| self.catalog.table_by_oid(oid)?.home)
    }

    pub(super) fn set_successor(&self, next: Arc<Self>) {
        *lock(&self.next) = Some(next);
    }

    fn copy(&self, catalog: Arc<Catalog>, original: Option<Arc<str>>) -> Arc<Self> {
        Arc::new(Self {
            text: Arc::clone(&self.text),
            text_hash: self.text_hash,
            param_oids: self.param_oids.clone(),
            prepared: Arc::clone(&self.prepared),
            catalog,
            system_tables: self.system_tables.clone(),
            subject: self.subject,
            key: self.key,
            original,
            charge: self.charge.clone(),
            next: Mutex::default(),
        })
    }

    /// The text and the parameter types to plan again. Another schema may give a literal another
    /// type, so a template yields to the client's text, whose plan ignores the parameters.
    pub fn source(&self) -> (&str, &[u32]) {
        match &self.original {
            Some(original) => (original, &[]),
            None => (&self.text, &self.param_oids),
        }
    }

    /// As `source`, with each parameter fixed to the type that it has in this plan.
    pub fn typed_source(&self) -> (&str, Vec<u32>) {
        let types = self
            .prepared
            .params
            .iter()
            .filter(|_| self.original.is_none());
        (self.source().0, types.map(|param| param.oid()).collect())
    }

    /// True if it may run DDL or dynamic SQL.
    pub fn is_dynamic(&self) -> bool {
        self.prepared.is_dynamic() && self.prepared.writes()
    }

    /// The same statement over the tables of `catalog`.
    pub fn over(&self, catalog: Catalog) -> Result<Prepared> {
        let (text, oids) = self.source();
        prepare(&Arc::new(catalog), text, &param_types(oids)?)
    }

    /// Where its names were resolved.
    pub fn scope(&self) -> &Arc<NameScope> {
        self.prepared.catalog().scope()
    }

    pub fn reads_system(&self) -> bool {
        !self.system_tables.is_empty()
    }

    pub fn is_ddl(&self) -> bool {
        matches!(self.prepared.kind, Kind::Ddl(_))
    }

    /// A transaction with this statement takes the next number of its session (I11).
    pub fn numbered(&self) -> bool {
        !self.is_ddl() && self.prepared.touches_tables()
    }
}

impl AsRef<Prepared> for CachedPlan {
    fn as_ref(&self) -> &Prepared {
        &self.prepared
    }
}

/// The statements of `plans`, which are of one catalogue, as one transaction of one partition.
pub(super) fn work_of(
    plans: &[Arc<CachedPlan>],
    params: impl Iterator<Item = Vec<Value>>,
    context: Arc<Context>,
) -> Arc<SqlTransaction> {
    let label = plans
        .first()
        .map_or_else(|| "".into(), |plan| Arc::clone(&plan.text));
    let statements = params.zip(plans);
    let statements = statements.map(|(params, plan)| (Arc::clone(&plan.prepared), params));
    let mut work = SqlTransaction::new(statements.collect(), label);
    for plan in plans {
        work.texts.add_text(plan.text_hash);
    }
    if let Some(first) = plans.first() {
        work = work.in_catalog(Arc::clone(&first.catalog));
    }
    Arc::new(work.with_context(context))
}

impl Txn {
    /// The context that the connection had when it submitted the transaction.
    pub(super) fn context(&self) -> Arc<Context> {
        let own = self.work.context.clone();
        own.unwrap_or_else(|| self.info.context())
    }
}

/// Those that any of `plans` names.
pub fn system_tables(plans: &[Arc<CachedPlan>]) -> Vec<&'static str> {
    let all = plans.iter().flat_map(|plan| &plan.system_tables);
    all.copied().collect()
}

/// The text, the parameter types and the names in scope.
type PlanKey = (Arc<str>, Vec<u32>, Arc<NameScope>);

/// Bounded: the plan that was unused for longest goes first.
pub struct PlanCache {
    plans: LruCache<PlanKey, Arc<CachedPlan>>,
    /// Hashes of texts that were planned once. Most texts with literal values never come again, and
    /// their plans would push the others out.
    seen_once: LruCache<u64, ()>,
    templates: Templates<CachedPlan>,
    /// The memory of all plans that it has had.
    added_bytes: u64,
}

impl PlanCache {
    pub fn new(plans_max: u32) -> Self {
        let max = NonZeroUsize::new(plans_max as usize).unwrap_or(NonZeroUsize::MIN);
        Self {
            plans: LruCache::new(max),
            seen_once: LruCache::new(max),
            templates: Templates::new(max),
            added_bytes: 0,
        }
    }

    /// A plan that `text` shares with statements that differ in their literals, and its parameters.
    pub fn shared(
        &mut self,
        catalog: &Arc<Catalog>,
        scope: &Arc<NameScope>,
        text: &Arc<str>,
    ) -> Option<(Arc<CachedPlan>, Vec<Value>)> {
        let (found, bytes) =
            weighed(|| self.templates.get((catalog, scope), text, CachedPlan::new));
        if kernel_base::meter::reserve(0).is_err() {
            self.templates = Templates::new(self.plans.cap());
            return None;
        } else if bytes > KEPT_BYTES_MAX {
            self.count(bytes);
        }
        let (mut plan, literals) = found?;
        if !plan.catalog.is_same(catalog) {
            plan = self.successor(&plan, catalog).ok()?;
        }
        let own = plan.copy(Arc::clone(&plan.catalog), Some(Arc::clone(text)));
        Some((own, literals))
    }

    /// The plan for `text` in `catalog`.
    pub fn get(
        &mut self,
        catalog: &Arc<Catalog>,
        scope: &Arc<NameScope>,
        text: &str,
        param_oids: &[u32],
    ) -> Result<Arc<CachedPlan>> {
        let key = (
            Arc::<str>::from(text),
            param_oids.to_vec(),
            Arc::clone(scope),
        );
        if let Some(cached) = self.plans.get_mut(&key) {
            if cached.catalog.is_same(catalog) {
                return Ok(Arc::clone(cached));
            }
            if let Some(plan) = cached.carried_to(catalog) {
                *cached = Arc::clone(&plan);
                return Ok(plan);
            }
        }
        let types = param_types(param_oids)?;
        let (prepared, bytes) = weighed(|| prepare(&catalog.scoped(scope), text, &types));
        // A plan that has met a refusal must not be cached.
        kernel_base::meter::reserve(0)?;
        let plan = Arc::new(CachedPlan::new(text, param_oids, prepared?));
        // DDL is run once; keeping it would only push others out.
        if !plan.is_ddl() && text.len() <= KEPT_BYTES_MAX && self.may_recur(&plan) {
            self.count(bytes);
            self.plans.put(key, Arc::clone(&plan));
        }
        Ok(plan)
    }

    /// Empties the cache whenever its new plans have added up to a share of the node's memory.
    fn count(&mut self, bytes: usize) {
        self.added_bytes += bytes as u64;
        if self.added_bytes > memory::usage().0 / MEMORY_DIVISOR {
            *self = Self::new(self.plans.cap().get() as u32);
        }
    }

    /// True for a statement with parameters, and for one whose text was planned before.
    fn may_recur(&mut self, plan: &CachedPlan) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&plan.text);
        !plan.prepared.params.is_empty() || self.seen_once.put(hash, ()).is_some()
    }

    /// The plan of the same statement in another catalogue. As in PostgreSQL its parameters keep
    /// their types, and its result must keep its columns.
    pub fn successor(
        &mut self,
        plan: &CachedPlan,
        catalog: &Arc<Catalog>,
    ) -> Result<Arc<CachedPlan>> {
        let mut next = plan.next.lock().unwrap_or_else(PoisonError::into_inner);
        let newest = next.as_deref().unwrap_or(plan);
        if let Some(next) = next.as_ref().filter(|next| next.catalog.is_same(catalog)) {
            return Ok(Arc::clone(next));
        }
        let found = match newest.carried_to(catalog) {
            Some(carried) => carried,
            None => self.replanned(plan, catalog)?,
        };
        Ok(Arc::clone(next.insert(found)))
    }

    /// Returns a copy of the cached plan, so that successors do not form chains.
    fn replanned(&mut self, plan: &CachedPlan, catalog: &Arc<Catalog>) -> Result<Arc<CachedPlan>> {
        let old = &plan.prepared;
        let (text, oids) = plan.source();
        let mut new = self.get(catalog, plan.scope(), text, oids)?;
        if new.prepared.params != old.params && plan.original.is_none() {
            new = self.get(catalog, plan.scope(), text, &plan.typed_source().1)?;
        }
        if new.prepared.columns != old.columns {
            return Err(result_type_changed()
                .hint("the schema changed since the statement was prepared: prepare it again"));
        }
        Ok(new.carried_to(catalog).unwrap_or(new))
    }
}

pub(super) fn param_types(oids: &[u32]) -> Result<Vec<Option<DataType>>> {
    let one = |&oid: &u32| match oid {
        0 => Ok(None),
        oid => DataType::from_oid(oid).map(Some).ok_or_else(|| {
            Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("type with oid {oid} does not exist"),
            )
        }),
    };
    oids.iter().map(one).collect()
}

/// The relations whose rows come from all nodes, among those that the statement names.
fn gathered_tables(prepared: &Prepared) -> Vec<&'static str> {
    const TABLES: [&str; 6] = [
        "clock",
        "nodes",
        "partitions",
        "replicas",
        "sessions",
        "statements",
    ];
    let is_named = |name: &&str| {
        let mut relations = prepared.system_relations.iter();
        relations.any(|table| table.schema == "dbos" && table.name == *name)
    };
    TABLES.into_iter().filter(is_named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_reused_until_its_own_table_changes() {
        let mut db = kernel_sql::testing::Database::with("CREATE TABLE t (k int PRIMARY KEY)");
        let (mut cache, scope) = (PlanCache::new(10), Arc::default());
        let first = cache.get(&db.catalog, &scope, "TABLE t", &[]).unwrap();
        db.run("CREATE TABLE other (k int)").unwrap();
        let second = cache.successor(&first, &db.catalog).unwrap();
        assert!(Arc::ptr_eq(&first.prepared, &second.prepared));
        assert!(second.catalog.is_same(&db.catalog));
        let between = Arc::downgrade(&second);
        drop(second);
        db.run("TRUNCATE t").unwrap();
        let third = cache.successor(&first, &db.catalog).unwrap();
        assert!(!Arc::ptr_eq(&first.prepared, &third.prepared));
        assert!(between.upgrade().is_none());
        db.run("DROP TABLE t; CREATE TABLE t (k text)").unwrap();
        let changed = cache.successor(&first, &db.catalog).unwrap_err();
        assert_eq!(changed.sqlstate(), "0A000");
    }

    #[test]
    fn system_tables_come_from_the_plan() {
        let db = kernel_sql::testing::Database::with("CREATE TABLE dbosnodes (v text)");
        let mut cache = PlanCache::new(10);
        for (text, tables) in [
            ("SELECT * FROM dbos.nodes", "nodes"),
            ("select 1 from dbosnodes, DBOS./**/Replicas r", "replicas"),
            ("table \"dbos\".\"sessions\"", "sessions"),
            ("SELECT 1 FROM dbos.clock, dbos.nodes", "clock nodes"),
            ("SELECT FROM dbosnodes WHERE v <> 'dbos.nodes'", ""),
            ("SELECT * FROM dbos.tables", ""),
        ] {
            let plan = cache.get(&db.catalog, &Arc::default(), text, &[]).unwrap();
            assert_eq!(plan.system_tables.join(" "), tables, "{text}");
        }
    }
}
