//! The grammar of GRANT, REVOKE and ALTER DEFAULT PRIVILEGES.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{
    ColumnPrivilege, DefaultPrivileges, GrantStatement, Membership, Objects, RoleSpec, Terms,
};
use crate::ddl::namespace::Kind;
use crate::ddl::namespace::parse::target;
use crate::ddl::tokens::{Parsed, eat, expect, name};
use crate::ddl::{Ddl, Parse, refused};
use crate::rewrite::is_word;
use kernel_base::error::Error;

const KINDS: [(&str, Kind); 9] = [
    ("procedure", Kind::Procedure),
    ("table", Kind::Table),
    ("sequence", Kind::Sequence),
    ("function", Kind::Function),
    ("routine", Kind::Routine),
    ("type", Kind::Type),
    ("schema", Kind::Schema),
    ("database", Kind::Database),
    ("domain", Kind::Type),
];

/// Kinds of objects that have privileges in PostgreSQL, and do not exist here or have none.
const MISSING: [&str; 5] = [
    "foreign",
    "language",
    "large object",
    "parameter",
    "tablespace",
];

pub(in crate::ddl) fn try_parse(p: &mut Parser<'_>) -> Parse {
    if eat(p, "alter default privileges") {
        return default_privileges(p).map(Some);
    }
    let is_grant = eat(p, "grant");
    if !is_grant && !eat(p, "revoke") {
        return Ok(None);
    }
    let only_admin = !is_grant && eat(p, "admin option for");
    let mut terms = privileges(p, is_grant)?;
    if only_admin || !eat(p, "on") {
        return membership(p, terms, only_admin).map(Some);
    }
    // A table may have the name of a kind.
    let second = p.peek_nth_token_ref(1);
    let is_table = matches!(second.token, Token::Comma | Token::Period)
        || ["to", "from"].iter().any(|word| is_word(second, word));
    if let Some(what) = MISSING.iter().find(|words| !is_table && eat(p, words)) {
        let what = format!("a privilege on {}", what.to_uppercase());
        return Ok(Some(refused(p, Error::unsupported(what))));
    }
    let (kind, objects) = if eat(p, "all") {
        let kind = plural_kind(p, &KINDS[..5])?;
        expect(p, "in schema")?;
        (kind, Objects::InSchemas(p.parse_comma_separated(name)?))
    } else {
        let found = KINDS.iter().find(|(word, ..)| !is_table && eat(p, word));
        let kind = found.map_or(Kind::Table, |(_, kind)| *kind);
        let targets = p.parse_comma_separated(|p| target(p, kind))?;
        (kind, Objects::Named(targets))
    };
    grantees(p, &mut terms)?;
    if kind != Kind::Table && !terms.on_columns.is_empty() {
        let message = "column privileges are only valid for relations";
        return Ok(Some(misplaced_columns(p, message)));
    }
    Ok(Some(Ddl::Grant(GrantStatement {
        terms,
        kind,
        objects,
    })))
}

fn plural_kind(p: &mut Parser<'_>, kinds: &[(&str, Kind)]) -> Parsed<Kind> {
    match kinds.iter().find(|(word, ..)| eat(p, &format!("{word}s"))) {
        Some((.., kind)) => Ok(*kind),
        None => p.expected("a kind of objects", p.peek_token()),
    }
}

/// What follows GRANT or REVOKE. The words may also be the names of roles.
fn privileges(p: &mut Parser<'_>, is_grant: bool) -> Parsed<Terms> {
    let grant_option = !is_grant && eat(p, "grant option for");
    let listed = if eat(p, "all privileges") || eat(p, "all") {
        vec![(None, column_list(p)?)]
    } else {
        p.parse_comma_separated(|p| Ok((Some(name(p)?), column_list(p)?)))?
    };
    let mut words = Vec::new();
    let mut on_columns = Vec::new();
    for (word, columns) in listed {
        if columns.is_empty() {
            words.push(word);
        } else {
            on_columns.push(ColumnPrivilege { word, columns });
        }
    }
    Ok(Terms {
        is_grant,
        words: words.into_iter().collect(),
        on_columns,
        grant_option,
        ..Terms::default()
    })
}

/// Empty if no list follows.
fn column_list(p: &mut Parser<'_>) -> Parsed<Vec<String>> {
    if !p.consume_token(&Token::LParen) {
        return Ok(Vec::new());
    }
    let columns = p.parse_comma_separated(name)?;
    p.expect_token(&Token::RParen)?;
    Ok(columns)
}

fn misplaced_columns(p: &mut Parser<'_>, message: &str) -> Ddl {
    refused(p, Error::new(sqlstate::INVALID_GRANT_OPERATION, message))
}

/// `TO` or `FROM`, and the roles.
fn recipients(p: &mut Parser<'_>, is_grant: bool) -> Parsed<Vec<RoleSpec>> {
    expect(p, if is_grant { "to" } else { "from" })?;
    p.parse_comma_separated(|p| {
        eat(p, "group");
        RoleSpec::parse(p)
    })
}

fn grantees(p: &mut Parser<'_>, terms: &mut Terms) -> Parsed<()> {
    terms.grantees = recipients(p, terms.is_grant)?;
    terms.grant_option |= terms.is_grant && eat(p, "with grant option");
    if eat(p, "granted by") {
        terms.granted_by = Some(RoleSpec::parse(p)?);
    }
    terms.cascade = !terms.is_grant && !eat(p, "restrict") && eat(p, "cascade");
    Ok(())
}

fn membership(p: &mut Parser<'_>, terms: Terms, only_admin: bool) -> Parsed<Ddl> {
    let Some(roles) = terms.words.filter(|_| !terms.grant_option) else {
        return p.expected("ON", p.peek_token());
    };
    let members = recipients(p, terms.is_grant)?;
    if !terms.on_columns.is_empty() {
        let message = "column names cannot be included in GRANT/REVOKE ROLE";
        return Ok(misplaced_columns(p, message));
    }
    let admin = only_admin || terms.is_grant && eat(p, "with admin option");
    // The grantor of a membership has no effect in PostgreSQL 15, and is not stored.
    if eat(p, "granted by") {
        RoleSpec::parse(p)?;
    }
    let _ = !terms.is_grant && (eat(p, "restrict") || eat(p, "cascade"));
    Ok(Ddl::Membership(Membership {
        is_grant: terms.is_grant,
        roles,
        members,
        admin,
    }))
}

fn default_privileges(p: &mut Parser<'_>) -> Parsed<Ddl> {
    let (mut roles, mut schemas) = (vec![RoleSpec::Current], Vec::new());
    loop {
        if eat(p, "for role") || eat(p, "for user") {
            roles = p.parse_comma_separated(RoleSpec::parse)?;
        } else if eat(p, "in schema") {
            schemas = p.parse_comma_separated(name)?;
        } else {
            break;
        }
    }
    let is_grant = eat(p, "grant");
    if !is_grant {
        expect(p, "revoke")?;
    }
    let mut terms = privileges(p, is_grant)?;
    expect(p, "on")?;
    let kind = plural_kind(p, &KINDS[1..7])?;
    grantees(p, &mut terms)?;
    if !terms.on_columns.is_empty() {
        let message = "default privileges cannot be set for columns";
        return Ok(misplaced_columns(p, message));
    }
    Ok(Ddl::DefaultPrivileges(DefaultPrivileges {
        roles,
        schemas,
        kind,
        terms,
    }))
}
