//! `aclexplode`. An access list is an array of text here, with items such as `ann=r*w/bob`.

use super::oid;
use super::rows::Cell;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{AclKind, BOOTSTRAP_ROLE, Catalog};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::functions::set::{Rows, SetFunction};
use kernel_sql_types::DataType::{self, Bool, Oid, Text};
use kernel_sql_types::{Value, array};

pub(super) fn explode(args: &[DataType]) -> Option<SetFunction> {
    let columns = [
        ("grantor", Oid),
        ("grantee", Oid),
        ("privilege_type", Text),
        ("is_grantable", Bool),
    ];
    (args.len() == 1).then(|| SetFunction {
        name: "aclexplode",
        args: vec![Text.array_of()],
        columns: columns.map(|(name, of)| (name.into(), of)).into(),
        strict: true,
        rows,
    })
}

fn rows(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    let catalog = ctx.catalog();
    let roleless = super::model::user_without_role(catalog, ctx.env.context.as_deref());
    let mut rows = Vec::new();
    let items = array::items(&args[0])
        .into_iter()
        .flat_map(|all| all.iter());
    for item in items.filter_map(Value::as_str) {
        let malformed = || {
            let message = format!("malformed item of an access list: \"{item}\"");
            Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message)
        };
        let (grantee, rest) = split_name(item);
        let parts = rest.strip_prefix('=').and_then(|rest| rest.split_once('/'));
        let (letters, grantor) = parts.ok_or_else(malformed)?;
        let grantor = role_oid(catalog, roleless, &split_name(grantor).0)?;
        let grantee = role_oid(catalog, roleless, &grantee)?;
        for (at, letter) in letters.char_indices().filter(|(_, letter)| *letter != '*') {
            let keyword = keyword(letter).ok_or_else(malformed)?;
            let is_grantable = letters[at + 1..].starts_with('*');
            rows.push(Ok(vec![
                Value::Oid(grantor),
                Value::Oid(grantee),
                keyword.value(),
                is_grantable.value(),
            ]));
        }
    }
    Ok(Box::new(rows.into_iter()))
}

fn keyword(letter: char) -> Option<&'static str> {
    let kinds = [
        AclKind::Table,
        AclKind::Function,
        AclKind::Schema,
        AclKind::Database,
    ];
    let mut all = kinds.into_iter().flat_map(|kind| kind.all().each());
    all.find_map(|(_, keyword, known)| (known == letter).then_some(keyword))
}

/// The name with which `text` begins, and the rest. In quotes, two quotes stand for one.
fn split_name(text: &str) -> (String, &str) {
    let mut is_quoted = false;
    let end = text.find(|letter| {
        is_quoted ^= letter == '"';
        letter == '=' && !is_quoted
    });
    let (name, rest) = text.split_at(end.unwrap_or(text.len()));
    let inner = name
        .strip_prefix('"')
        .and_then(|name| name.strip_suffix('"'));
    (inner.unwrap_or(name).replace("\"\"", "\""), rest)
}

/// An empty name stands for PUBLIC, and a user without a role for `dbos`.
fn role_oid(catalog: &Catalog, roleless: Option<&str>, name: &str) -> Result<u32> {
    Ok(match name {
        "" => 0,
        _ if Some(name) == roleless => oid::role(BOOTSTRAP_ROLE),
        _ => oid::role(catalog.existing_role(name)?.meta.oid),
    })
}
