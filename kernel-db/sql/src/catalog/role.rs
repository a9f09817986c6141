//! Roles. They belong to the cluster, not to a database.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use super::names::Space;
use super::{Catalog, Meta, Object};
use kernel_base::transaction::DEFAULT_USER;

/// The oid of the superuser `dbos`. The role exists in every cluster, and is stored once it is altered.
pub const BOOTSTRAP_ROLE: u32 = 92;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    pub meta: Meta,
    pub name: String,
    pub superuser: bool,
    /// The role has the privileges of the roles that it is a member of, without SET ROLE.
    pub inherit: bool,
    pub create_role: bool,
    pub create_db: bool,
    pub login: bool,
    pub bypass_rls: bool,
    /// A SCRAM-SHA-256 verifier in PostgreSQL's format.
    pub password: Option<String>,
    /// When the password expires, in microseconds since the Unix epoch.
    pub valid_until_us: Option<i64>,
    /// The direct memberships, by the oid of the granted role. True means WITH ADMIN OPTION.
    pub member_of: BTreeMap<u32, bool>,
    /// The defaults of new connections, from ALTER ROLE ... SET.
    pub settings: BTreeMap<String, String>,
}

static BOOTSTRAP: LazyLock<Arc<Role>> = LazyLock::new(|| {
    Arc::new(Role {
        meta: Meta::new(BOOTSTRAP_ROLE, 0),
        name: DEFAULT_USER.to_string(),
        superuser: true,
        inherit: true,
        create_role: true,
        create_db: true,
        login: true,
        bypass_rls: true,
        ..Role::default()
    })
});

impl Catalog {
    pub fn role(&self, name: &str) -> Option<&Arc<Role>> {
        if name == DEFAULT_USER {
            return self.role_by_oid(BOOTSTRAP_ROLE);
        }
        self.role_by_oid(*self.names.named(Space::Role, 0, name).first()?)
    }

    pub fn role_by_oid(&self, oid: u32) -> Option<&Arc<Role>> {
        let stored = self.object(oid).and_then(Object::as_role);
        stored.or_else(|| (oid == BOOTSTRAP_ROLE).then(|| &*BOOTSTRAP))
    }

    /// All roles: `dbos`, then the others by name.
    pub fn roles(&self) -> impl Iterator<Item = &Arc<Role>> {
        let stored = self.within(Space::Role, 0).filter_map(Object::as_role);
        let others = stored.filter(|role| role.meta.oid != BOOTSTRAP_ROLE);
        self.role_by_oid(BOOTSTRAP_ROLE).into_iter().chain(others)
    }
}
