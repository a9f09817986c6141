//! Plans by text, parameter types and schema version: parsing and planning cost more than running.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

use lru::LruCache;

use super::submit::Txn;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_sql::catalog::{Catalog, NameScope};
use kernel_sql::prepare::{Kind, Prepared, prepare};
use kernel_sql::transaction::SqlTransaction;
use kernel_sql::{DataType, Value};

/// Texts longer than this are planned each time: they bring their values along, and hardly come again.
const KEPT_BYTES_MAX: usize = 16 << 10;

/// A planned statement with the text it came from, so that another node can plan it too.
#[derive(Debug)]
pub struct Plan {
    pub text: Arc<str>,
    /// PostgreSQL type oids the client gave; 0 for those it left open.
    pub param_oids: Vec<u32>,
    pub prepared: Arc<Prepared>,
    /// Tables of schema `dbos` that it mentions, whose rows must be gathered before it runs.
    pub system_tables: Vec<&'static str>,
    /// The same statement for a later schema, once a partition was found to have that.
    next: Mutex<Option<Arc<Plan>>>,
}

impl Plan {
    /// The plan to begin with: a client keeps the one it was given, which partitions would send back each time after a change of
    /// the schema.
    pub fn newest(self: Arc<Self>) -> Arc<Self> {
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        while let Some(plan) = next.clone() {
            let further = plan.next.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(further) = further.clone() else {
                return Arc::clone(&plan);
            };
            // Those in between are let go.
            *next = Some(further);
        }
        drop(next);
        self
    }

    /// Clients that were given this plan begin with `next` from now on.
    pub fn succeed(&self, next: &Arc<Self>) {
        // Only ever a later one, so that nobody goes in circles.
        if next.prepared.version > self.prepared.version {
            let mut own = self.next.lock().unwrap_or_else(PoisonError::into_inner);
            *own = Some(Arc::clone(next));
        }
    }

    /// The same statement over the tables of `catalog`.
    pub fn over(&self, catalog: Catalog) -> Result<Prepared> {
        prepare(
            &Arc::new(catalog),
            &self.text,
            &param_types(&self.param_oids)?,
        )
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

/// The statements of `plans` with the parameters of each, as one transaction of one partition.
pub(super) fn work_of(
    plans: &[Arc<Plan>],
    params: impl Iterator<Item = Vec<Value>>,
    context: Arc<Context>,
) -> Arc<SqlTransaction> {
    let label = plans
        .first()
        .map_or_else(|| "".into(), |plan| Arc::clone(&plan.text));
    let statements = params.zip(plans);
    let statements = statements.map(|(params, plan)| (Arc::clone(&plan.prepared), params));
    let work = SqlTransaction::new(statements.collect(), label);
    Arc::new(work.with_context(context))
}

impl Txn {
    /// The context that the connection had when it submitted the transaction.
    pub(super) fn context(&self) -> Arc<Context> {
        let own = self.work.context.clone();
        own.unwrap_or_else(|| self.info.context())
    }
}

/// Those that any of `plans` mentions.
pub fn system_tables(plans: &[Arc<Plan>]) -> Vec<&'static str> {
    let all = plans.iter().flat_map(|plan| &plan.system_tables);
    all.copied().collect()
}

/// Plans of one catalogue version; bounded, the longest unused goes first.
pub struct PlanCache {
    version: u64,
    plans: LruCache<(Arc<str>, Vec<u32>, Arc<NameScope>), Arc<Plan>>,
}

impl PlanCache {
    pub fn new(plans_max: u32) -> Self {
        let max = NonZeroUsize::new(plans_max as usize).unwrap_or(NonZeroUsize::MIN);
        Self {
            version: 0,
            plans: LruCache::new(max),
        }
    }

    /// The plan for `text` at `catalog`'s version.
    pub fn get(
        &mut self,
        catalog: &Arc<Catalog>,
        scope: &Arc<NameScope>,
        text: &str,
        param_oids: &[u32],
    ) -> Result<Arc<Plan>> {
        if self.version != catalog.version {
            self.plans.clear();
            self.version = catalog.version;
        }
        let key = (
            Arc::<str>::from(text),
            param_oids.to_vec(),
            Arc::clone(scope),
        );
        if let Some(plan) = self.plans.get(&key) {
            return Ok(Arc::clone(plan));
        }
        let prepared = prepare(&catalog.scoped(scope), text, &param_types(param_oids)?)?;
        let plan = Arc::new(Plan {
            text: Arc::clone(&key.0),
            param_oids: param_oids.to_vec(),
            system_tables: mentioned(text),
            prepared: Arc::new(prepared),
            next: Mutex::default(),
        });
        // DDL is run once; keeping it would only push others out.
        if !plan.is_ddl() && text.len() <= KEPT_BYTES_MAX {
            self.plans.put(key, Arc::clone(&plan));
        }
        Ok(plan)
    }
}

fn param_types(oids: &[u32]) -> Result<Vec<Option<DataType>>> {
    let one = |&oid: &u32| match oid {
        0 => Ok(None),
        oid => DataType::from_oid(oid)
            .map(Some)
            .ok_or_else(|| Error::new("42704", format!("type with oid {oid} does not exist"))),
    };
    oids.iter().map(one).collect()
}

/// Errs on the side of gathering: a string constant that looks like one costs a round trip.
fn mentioned(text: &str) -> Vec<&'static str> {
    const TABLES: [&str; 6] = [
        "clock",
        "nodes",
        "partitions",
        "replicas",
        "sessions",
        "statements",
    ];
    let lower = text.to_ascii_lowercase();
    let mut rest = lower.as_str();
    let mut found: Vec<&'static str> = Vec::new();
    while let Some(at) = rest.find("dbos") {
        rest = &rest[at + 4..];
        let name = rest.trim_start_matches(['"', ' ', '\t', '\n', '\r', '.']);
        found.extend(TABLES.iter().filter(|table| name.starts_with(**table)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_plan_is_found_and_those_between_are_let_go() {
        let mut cache = PlanCache::new(10);
        let mut plans = Vec::new();
        for version in 1..=4 {
            let mut catalog = Catalog::new();
            catalog.version = version;
            let catalog = Arc::new(catalog);
            plans.push(
                cache
                    .get(&catalog, catalog.scope(), "SELECT 1", &[])
                    .unwrap(),
            );
        }
        let first = Arc::clone(&plans[0]);
        assert!(Arc::ptr_eq(&first, &Arc::clone(&first).newest()));
        for pair in plans.windows(2) {
            pair[0].succeed(&pair[1]);
            // Not back again.
            pair[1].succeed(&pair[0]);
        }
        let between = Arc::downgrade(&plans[1]);
        let last = plans.pop().unwrap();
        drop(plans);
        assert!(Arc::ptr_eq(&last, &Arc::clone(&first).newest()));
        assert!(between.upgrade().is_none());
    }

    #[test]
    fn system_tables_are_noticed() {
        for (text, tables) in [
            ("SELECT * FROM dbos.nodes", "nodes"),
            ("select 1 from task, DBOS.Replicas r", "replicas"),
            ("table \"dbos\".\"sessions\"", "sessions"),
            ("SELECT 1 FROM dbos.clock, dbos.nodes", "clock nodes"),
        ] {
            assert_eq!(mentioned(text).join(" "), tables, "{text}");
        }
        for text in [
            "SELECT dbos.partition_of('t', 1)",
            "SELECT * FROM nodes",
            "SELECT * FROM dbos.tables",
        ] {
            assert!(mentioned(text).is_empty(), "{text}");
        }
    }
}
