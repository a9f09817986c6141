//! Catalogue handles that are scoped to a database and a search path, and their caches.
//!
//! What a function compiles to depends on the objects and on the scope. So each handle has its own
//! callable copy of a function, and a change of the catalogue starts with an empty cache.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use super::{Actor, Catalog, DEFAULT_DATABASE, FunctionDef, PUBLIC};
use crate::introspect::oid::PartOids;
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
        let mut clauses = clauses
            .iter()
            .rev()
            .filter_map(|clause| parse_clause(clause));
        match clauses.find(|(name, _)| name == "search_path") {
            None => Arc::clone(self),
            Some((_, path)) => Arc::new(Self {
                path: schema_path(&path, &self.user),
                ..Self::clone(self)
            }),
        }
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
        }
    }
}

#[derive(Default)]
struct Derived {
    functions: HashMap<u32, Arc<FunctionDef>>,
    scopes: HashMap<Arc<NameScope>, Arc<Catalog>>,
}

/// Compiled code refers to the handle that it was compiled with, and the cache refers to the code.
/// That handle only borrows the cache, so there is no reference cycle.
pub(super) struct Cache {
    _owned: Option<Arc<Mutex<Derived>>>,
    shared: Weak<Mutex<Derived>>,
    part_oids: OnceLock<PartOids>,
    omitting: OnceLock<Vec<u32>>,
}

impl Default for Cache {
    fn default() -> Self {
        let owned = Arc::default();
        Self {
            shared: Arc::downgrade(&owned),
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
        let derived = self.cache.shared.upgrade().unwrap_or_default();
        let mut derived = lock(&derived);
        if let Some(found) = derived.scopes.get(scope) {
            return Arc::clone(found);
        }
        if derived.scopes.len() >= SCOPES_MAX {
            derived.scopes.clear();
        }
        let handle = Arc::new(Self {
            scope: Arc::clone(scope),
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
        };
        Arc::new(Self {
            cache,
            ..self.clone()
        })
    }
}
