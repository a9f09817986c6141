//! Catalogue handles that are scoped to a database and a search path, and their caches.
//!
//! What a function compiles to depends on the objects and on the scope. So each handle has its own
//! callable copy of a function, and a change of the catalogue starts with an empty cache.

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use super::{Actor, Catalog, FunctionDef, NameScope, Privileges, TriggerCall, TriggerEvent};
use crate::plan::BoundTrigger;
use kernel_base::error::Result;

/// Scoped handles that one catalogue caches. The cache is emptied when it is full.
const SCOPES_MAX: usize = 256;

/// The scope of a function's body when the function is called in `outer`.
pub(super) fn within_function(outer: &Arc<NameScope>, def: &FunctionDef) -> Arc<NameScope> {
    let scope = outer.with_clauses(&def.options.settings);
    if !def.options.security_definer {
        return scope;
    }
    Arc::new(NameScope {
        actor: Actor::definer(def.meta.owner),
        lends_rows: true,
        ..NameScope::clone(&scope)
    })
}

#[derive(Default)]
struct Derived {
    functions: HashMap<u32, Arc<FunctionDef>>,
    /// By the table's oid, the trigger's name and the event.
    triggers: BTreeMap<(u32, String, TriggerEvent), Arc<BoundTrigger>>,
    scopes: HashMap<Arc<NameScope>, Arc<Catalog>>,
}

/// Compiled code refers to the handle that it was compiled with, and the cache refers to the code.
/// That handle only borrows the cache, so there is no reference cycle.
pub(super) struct Cache {
    _owned: Option<Arc<Mutex<Derived>>>,
    shared: Weak<Mutex<Derived>>,
    /// The cache of the handle that this one was scoped from. It lists the scopes of all handles,
    /// so functions that call each other across scopes are compiled once for each scope.
    root: Weak<Mutex<Derived>>,
    /// Its type belongs to the system relations.
    part_oids: OnceLock<Box<dyn Any + Send + Sync>>,
    omitting: OnceLock<Vec<u32>>,
}

impl Default for Cache {
    fn default() -> Self {
        let owned = Arc::default();
        Self {
            shared: Arc::downgrade(&owned),
            root: Weak::new(),
            _owned: Some(owned),
            omitting: OnceLock::new(),
            part_oids: OnceLock::new(),
        }
    }
}

/// A catalogue is cloned in order to be changed, so the clone's cache is empty.
impl Clone for Cache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl std::fmt::Debug for Cache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Cache")
    }
}

fn lock(derived: &Mutex<Derived>) -> MutexGuard<'_, Derived> {
    derived.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Catalog {
    pub fn scope(&self) -> &Arc<NameScope> {
        &self.scope
    }

    pub fn set_scope(&mut self, scope: Arc<NameScope>) {
        self.earlier = self.earlier.take().map(|earlier| earlier.scoped(&scope));
        self.scope = scope;
        self.cache = Cache::default();
    }

    /// The objects that `pg_catalog` and its functions show. Under `dbos.as_of` they are those of
    /// that time, although statements still name today's.
    pub fn described(&self) -> &Self {
        self.earlier.as_deref().unwrap_or(self)
    }

    /// As [`Catalog::described`], as a handle.
    pub fn described_handle(self: &Arc<Self>) -> Arc<Self> {
        Arc::clone(self.earlier.as_ref().unwrap_or(self))
    }

    /// Makes the catalogue describe `earlier`. 42501 unless the role could connect then.
    pub fn describe(&mut self, earlier: &Arc<Self>) -> Result<()> {
        if let Some(database) = self.secured_database() {
            self.require(database, Privileges::CONNECT)?;
        }
        self.earlier = Some(earlier.scoped(&self.scope));
        self.cache = Cache::default();
        Ok(())
    }

    /// The same objects under another scope. Equal scopes share a handle and its compiled code.
    pub fn scoped(self: &Arc<Self>, scope: &Arc<NameScope>) -> Arc<Self> {
        if self.scope == *scope {
            return Arc::clone(self);
        }
        let root = self.cache.root.upgrade();
        let root = root.or_else(|| self.cache.shared.upgrade());
        let root = root.unwrap_or_default();
        let mut derived = lock(&root);
        if let Some(found) = derived.scopes.get(scope) {
            return Arc::clone(found);
        }
        if derived.scopes.len() >= SCOPES_MAX {
            derived.scopes.clear();
        }
        let handle = Arc::new(Self {
            scope: Arc::clone(scope),
            earlier: self.earlier.as_ref().map(|earlier| earlier.scoped(scope)),
            cache: Cache {
                root: Arc::downgrade(&root),
                ..Cache::default()
            },
            ..Self::clone(self)
        });
        derived
            .scopes
            .insert(Arc::clone(scope), Arc::clone(&handle));
        handle
    }

    /// This handle's copy of a function, which caches the code compiled for this scope.
    pub fn callable(&self, def: &FunctionDef) -> Arc<FunctionDef> {
        let derived = self.cache.shared.upgrade().unwrap_or_default();
        let mut derived = lock(&derived);
        let copy = derived.functions.entry(def.meta.oid);
        Arc::clone(copy.or_insert_with(|| Arc::new(def.under(&self.scope))))
    }

    /// This handle's copy of a trigger for one event, which caches the code compiled for this
    /// scope. A table that differs from the catalogue's gets a copy of its own.
    pub(crate) fn bound_trigger(
        &self,
        call: &TriggerCall,
        bind: impl FnOnce() -> BoundTrigger,
    ) -> Arc<BoundTrigger> {
        let oid = call.table.meta.oid;
        let is_stored = match self.objects.get(&oid) {
            Some(super::Object::Table(stored)) => Arc::ptr_eq(stored, &call.table),
            Some(super::Object::View(stored)) => stored.is_described_by(&call.table),
            _ => false,
        };
        if !is_stored {
            return Arc::new(bind());
        }
        let derived = self.cache.shared.upgrade().unwrap_or_default();
        let mut derived = lock(&derived);
        let key = (oid, call.trigger.name.clone(), call.event);
        let entry = derived.triggers.entry(key);
        Arc::clone(entry.or_insert_with(|| Arc::new(bind())))
    }

    /// The oids of indexes, constraints and other parts of objects, computed on first use.
    pub fn part_oids<T: Any + Send + Sync>(&self, compute: fn(&Self) -> T) -> &T {
        let cached = self.cache.part_oids.get_or_init(|| Box::new(compute(self)));
        cached.downcast_ref().expect("part oids have one type")
    }

    /// The storage ids of the tables whose events omit a column, in ascending order.
    pub(crate) fn omitting_tables(&self) -> &[u32] {
        self.cache.omitting.get_or_init(|| {
            let tables = self.objects.values().filter_map(super::Object::as_table);
            let mut ids: Vec<u32> = tables.filter(|t| t.omits_columns()).map(|t| t.id).collect();
            ids.sort_unstable();
            ids
        })
    }

    /// A handle for compiled code to keep. See [`Cache`].
    pub(super) fn borrowed(&self) -> Arc<Self> {
        let cache = Cache {
            _owned: None,
            omitting: OnceLock::new(),
            part_oids: OnceLock::new(),
            shared: Weak::clone(&self.cache.shared),
            root: Weak::clone(&self.cache.root),
        };
        Arc::new(Self {
            cache,
            ..self.clone()
        })
    }
}
