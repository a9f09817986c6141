//! Catalogue handles that are scoped to a database and a search path, and their caches.
//!
//! What a function compiles to depends on the objects and on the scope. So each handle has its own
//! callable copy of a function, and a change of the catalogue starts with an empty cache.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use super::{Actor, Catalog, DEFAULT_DATABASE, FunctionDef, PUBLIC, TriggerCall, TriggerEvent};
use crate::governance;
use crate::introspect::oid::PartOids;
use crate::plan::BoundTrigger;
use crate::settings::{parse_clause, schema_path};
use kernel_base::transaction::DEFAULT_USER;

/// Scoped handles that one catalogue caches. The cache is emptied when it is full.
const SCOPES_MAX: usize = 256;

/// Everything that decides which object a name means, and what a statement may do with it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NameScope {
    pub database: u32,
    /// What `$user` means.
    pub user: String,
    /// Schema names, with `$user` expanded. A name without a schema is skipped.
    pub path: Vec<String>,
    /// The name of the connection's temporary schema, which need not exist yet.
    pub temp: Option<String>,
    pub actor: Actor,
    /// `row_security` is off: a statement fails if a policy would apply to it.
    pub refuses_policies: bool,
    /// From `dbos.purpose`: the values of people who opted out of it are withheld.
    pub purpose: Option<String>,
}

impl NameScope {
    /// The scope of a function's body when the function is called in this one.
    pub(super) fn within_function(self: &Arc<Self>, def: &FunctionDef) -> Arc<Self> {
        let scope = self.with_clauses(&def.options.settings);
        match def.options.security_definer {
            false => scope,
            true => Arc::new(Self {
                actor: Actor::definer(def.meta.owner),
                ..Self::clone(&scope)
            }),
        }
    }

    fn with_clauses(self: &Arc<Self>, clauses: &[String]) -> Arc<Self> {
        let mut scope = Arc::clone(self);
        for (name, value) in clauses.iter().filter_map(|clause| parse_clause(clause)) {
            if name == "search_path" {
                Arc::make_mut(&mut scope).path = schema_path(&value, &self.user);
            } else if name == governance::PURPOSE {
                Arc::make_mut(&mut scope).purpose = governance::purpose(&value);
            }
        }
        scope
    }
}

impl Default for NameScope {
    fn default() -> Self {
        Self {
            database: DEFAULT_DATABASE,
            user: DEFAULT_USER.to_string(),
            path: vec![PUBLIC.to_string()],
            temp: None,
            actor: Actor::default(),
            refuses_policies: false,
            purpose: None,
        }
    }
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
    part_oids: OnceLock<PartOids>,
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
        self.scope = scope;
        self.cache = Cache::default();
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
        let stored = self.objects.get(&oid).and_then(super::Object::as_table);
        if !stored.is_some_and(|stored| Arc::ptr_eq(stored, &call.table)) {
            return Arc::new(bind());
        }
        let derived = self.cache.shared.upgrade().unwrap_or_default();
        let mut derived = lock(&derived);
        let key = (oid, call.trigger.name.clone(), call.event);
        let entry = derived.triggers.entry(key);
        Arc::clone(entry.or_insert_with(|| Arc::new(bind())))
    }

    /// The oids of indexes, constraints and other parts of objects, computed on first use.
    pub(crate) fn part_oids(&self) -> &PartOids {
        self.cache.part_oids.get_or_init(|| PartOids::of(self))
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
