//! The lists of columns in GRANT and REVOKE.

use std::collections::BTreeMap;

use super::grant::{check_grantable, named_privilege};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_sql_engine::catalog::{Object, Privileges, Secured};
use kernel_sql_syntax::ddl::access::Terms;
use kernel_sql_types::errors::no_column_in;

const SYSTEM_COLUMNS: [&str; 6] = ["ctid", "tableoid", "xmin", "xmax", "cmin", "cmax"];

/// By a column's number, its name and the privileges that the statement names for it.
type Named<'t> = BTreeMap<u16, (&'t str, Privileges)>;

pub(super) fn named<'t>(relation: &Object, terms: &'t Terms) -> Result<Named<'t>> {
    let mut all = Named::new();
    for listed in &terms.on_columns {
        let wanted = match &listed.word {
            Some(word) => named_privilege(word, Privileges::OF_COLUMNS)?,
            None => Privileges::OF_COLUMNS,
        };
        for name in &listed.columns {
            let number = column_number(relation, name)?;
            let (_, privileges) = all.entry(number).or_insert((name, Privileges::NONE));
            *privileges = *privileges | wanted;
        }
    }
    Ok(all)
}

fn column_number(relation: &Object, name: &str) -> Result<u16> {
    if relation.as_sequence().is_some() {
        return Err(Error::unsupported("a privilege on a column of a sequence"));
    }
    let mut columns = relation.fields().into_iter();
    match columns.find(|(_, column)| column.name == name) {
        Some((number, _)) if relation.has_column(number) => Ok(number),
        None if relation.as_table().is_some() && SYSTEM_COLUMNS.contains(&name) => {
            let error = Error::unsupported("a privilege on a system column");
            Err(error.hint("grant SELECT on the table"))
        }
        _ => Err(no_column_in(name, relation.name())),
    }
}

/// Checks the current role's rights on the named columns, and returns their privileges.
pub(super) fn checked(
    change: &mut Change<'_>,
    relation: Secured<'_>,
    terms: &Terms,
    named: Named<'_>,
) -> Result<BTreeMap<u16, Privileges>> {
    if terms.is_grant && !named.is_empty() && !change.may_write(Format::ColumnPrivileges) {
        let error = Error::unsupported("a privilege on a column during an upgrade");
        return Err(error.hint("finish the upgrade"));
    }
    let mut all = BTreeMap::new();
    for (number, (name, wanted)) in named {
        let what = format!("column \"{name}\" of relation \"{}\"", relation.name);
        let is_all = wanted == Privileges::OF_COLUMNS;
        check_grantable(
            change,
            relation.column(number),
            terms,
            wanted,
            is_all,
            &what,
        )?;
        all.insert(number, wanted);
    }
    Ok(all)
}
