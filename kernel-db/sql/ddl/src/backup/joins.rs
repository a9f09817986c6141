//! The objects through which machines join a cluster: the roles of join tokens, and tables with the
//! option `dbos.cluster_local`.
//!
//! Their contents are valid only in their own cluster. So a backup leaves the contents out, and a
//! cluster that has nothing else counts as empty.

use std::sync::Arc;

use crate::role_uses;
use kernel_sql_engine::catalog::{Catalog, Object, Role};
use kernel_sql_types::admin::is_join_role;
use kernel_sql_types::quote::{qualified, quoted_identifier};

fn is_in_use(catalog: &Catalog, role: &Role) -> bool {
    let oid = role.meta.oid;
    role_uses(catalog, oid).next().is_some()
        || catalog
            .roles()
            .any(|other| other.member_of.contains_key(&oid))
}

/// What a backup holds of a role. A token's role is left out, or disabled if objects refer to it.
pub(super) fn exported_role(catalog: &Catalog, role: &Arc<Role>) -> Option<Arc<Role>> {
    if !is_join_role(&role.name) {
        return Some(Arc::clone(role));
    }
    let disabled = Role {
        login: false,
        password: None,
        ..Role::clone(role)
    };
    is_in_use(catalog, role).then(|| Arc::new(disabled))
}

/// The statement that removes `object` before a restore, if it serves only for joining.
pub fn drop_join_object(catalog: &Catalog, object: &Object) -> Option<String> {
    match object {
        Object::Role(role) if is_join_role(&role.name) && !is_in_use(catalog, role) => {
            Some(format!("DROP ROLE IF EXISTS {}", role.name))
        }
        Object::Table(table) if catalog.is_cluster_local(table) => {
            let name = qualified(&table.schema, &table.name);
            Some(format!("DROP TABLE IF EXISTS {name}"))
        }
        Object::Schema(schema) if catalog.is_cluster_local_schema(schema) => {
            let name = quoted_identifier(&schema.name);
            Some(format!("DROP SCHEMA IF EXISTS {name}"))
        }
        _ => None,
    }
}
