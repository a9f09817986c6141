//! Call counts and latencies of stored functions on one event loop.

use std::collections::BTreeMap;

use super::histogram::Histogram;
use super::usage::Answered;
use kernel_sql::catalog::{Catalog, PG_TEMP};

/// Beyond this number, the function that has not been called for longest is forgotten.
const FUNCTIONS_MAX: usize = 1000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    pub database: String,
    /// `schema.name`. All temporary schemas are `pg_temp`.
    pub qualified: String,
}

impl ObjectName {
    pub fn of(catalog: &Catalog, oid: u32) -> Option<Self> {
        let object = catalog.object(oid)?;
        let schema = catalog.object(object.meta().parent)?;
        let schema_name = match schema.name() {
            name if name.starts_with("pg_temp_") => PG_TEMP,
            name => name,
        };
        Some(Self {
            database: catalog.object(schema.meta().parent)?.name().to_string(),
            qualified: format!("{schema_name}.{}", object.name()),
        })
    }
}

#[derive(Default)]
pub struct Totals {
    pub calls: u64,
    pub errors: u64,
    /// The sum of `latencies`, which leave out the calls that waited.
    pub total_us: u64,
    pub latencies: Histogram,
}

impl Totals {
    #[inline]
    pub(super) fn count(&mut self, call: &Answered<'_>) {
        self.calls += 1;
        self.errors += u64::from(call.failed);
        if let Some(us) = call.latency_us {
            self.total_us += us;
            self.latencies.record(us);
        }
    }
}

struct Entry {
    /// The name at the first call. It is shown after the function has been dropped.
    name: ObjectName,
    last_call: u64,
    totals: Totals,
}

#[derive(Default)]
pub struct Procedures {
    by_oid: BTreeMap<u32, Box<Entry>>,
    calls: u64,
}

impl Procedures {
    pub(super) fn count(&mut self, oid: u32, call: &Answered<'_>) {
        let Some(entry) = self.by_oid.get_mut(&oid) else {
            return self.count_first(oid, call);
        };
        self.calls += 1;
        entry.last_call = self.calls;
        entry.totals.count(call);
    }

    #[cold]
    fn count_first(&mut self, oid: u32, call: &Answered<'_>) {
        let Some(name) = ObjectName::of(call.catalog, oid) else {
            return;
        };
        if self.by_oid.len() >= FUNCTIONS_MAX
            && let Some((&stale, _)) = self.by_oid.iter().min_by_key(|(_, e)| e.last_call)
        {
            self.by_oid.remove(&stale);
        }
        let entry = Entry {
            name,
            last_call: 0,
            totals: Totals::default(),
        };
        self.by_oid.insert(oid, Box::new(entry));
        self.count(oid, call);
    }

    /// Each function under its name in `catalog`. Overloads share a name.
    pub fn totals(&self, catalog: &Catalog) -> impl Iterator<Item = (ObjectName, &Totals)> {
        self.by_oid.iter().map(|(oid, entry)| {
            let name = ObjectName::of(catalog, *oid).unwrap_or_else(|| entry.name.clone());
            (name, &entry.totals)
        })
    }
}
