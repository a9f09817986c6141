//! The grammar of this folder's statements.

use std::ops::ControlFlow;

use sqlparser::ast::{DataType, Expr, Query, Value};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{Action, CreateView, Kind, Refresh, SettingValue, Statement, Target};
use crate::ddl::access::RoleSpec;
use crate::ddl::tokens::{
    Parsed, dotted_name, eat, expect, is_at_end, name, skip_rest, string, value,
};
use crate::ddl::{Ddl, Parse};
use crate::walk;

pub(in crate::ddl) fn try_parse(p: &mut Parser<'_>) -> Parse {
    let statement = if eat(p, "create") {
        create(p)?
    } else if eat(p, "drop") {
        drop_statement(p)?
    } else if eat(p, "alter") {
        alter(p)?
    } else if eat(p, "refresh materialized view") {
        Some(Statement::Refresh(Refresh {
            concurrently: eat(p, "concurrently"),
            target: target(p, Kind::MaterializedView)?,
            with_data: with_data(p),
        }))
    } else if eat(p, "comment on") {
        Some(comment(p)?)
    } else if eat(p, super::COMMIT_ACTIONS) {
        Some(Statement::CommitActions)
    } else {
        eat(p, super::DISCARD_TEMP).then_some(Statement::DiscardTemp)
    };
    Ok(statement.map(Ddl::Namespace))
}

fn unsupported(p: &mut Parser<'_>, what: impl Into<String>) -> Statement {
    skip_rest(p, Statement::Unsupported(what.into()))
}

fn create(p: &mut Parser<'_>) -> Parsed<Option<Statement>> {
    if eat(p, "database") {
        return create_database(p).map(Some);
    }
    if eat(p, "schema") {
        return create_schema(p).map(Some);
    }
    let or_replace = eat(p, "or replace");
    let temporary = ["temp", "temporary", "local temp", "local temporary"];
    let temporary = temporary.iter().any(|words| eat(p, words));
    if eat(p, "recursive view") {
        return Ok(Some(unsupported(p, "a recursive view")));
    }
    let is_materialized = !or_replace && !temporary && eat(p, "materialized view");
    if !is_materialized && !eat(p, "view") {
        return Ok(None);
    }
    let if_not_exists = is_materialized && eat(p, "if not exists");
    let name_of_view = p.parse_object_name(false)?;
    let mut columns = Vec::new();
    if p.consume_token(&Token::LParen) {
        columns = p.parse_comma_separated(name)?;
        p.expect_token(&Token::RParen)?;
    }
    if eat(p, "with") {
        return Ok(Some(unsupported(p, "a view with options")));
    }
    expect(p, "as")?;
    let mut query = p.parse_query()?;
    separate_signs(&mut query);
    let view = CreateView {
        name: name_of_view,
        or_replace,
        temporary,
        columns,
        query,
    };
    Ok(Some(if is_materialized {
        Statement::CreateMaterialized {
            view,
            if_not_exists,
            with_data: with_data(p),
        }
    } else if eat(p, "with") {
        unsupported(p, "WITH CHECK OPTION")
    } else {
        Statement::CreateView(view)
    }))
}

/// `[WITH [NO] DATA]`.
fn with_data(p: &mut Parser<'_>) -> bool {
    eat(p, "with data") || !eat(p, "with no data")
}

/// Turns `- -x` into `-(-x)`, because it would be stored as `--x`, which starts a comment.
fn separate_signs(query: &mut Query) {
    let _ = walk::expressions_mut(query, |expr| {
        if let Expr::UnaryOp { expr: operand, .. } = expr
            && matches!(**operand, Expr::UnaryOp { .. })
        {
            let inner = std::mem::replace(&mut **operand, Expr::value(Value::Null));
            **operand = Expr::Nested(Box::new(inner));
        }
        ControlFlow::<()>::Continue(())
    });
}

fn create_database(p: &mut Parser<'_>) -> Parsed<Statement> {
    let database = name(p)?;
    eat(p, "with");
    let mut options = Vec::new();
    while !is_at_end(p) {
        let option = match eat(p, "connection limit") {
            true => "connection_limit".to_string(),
            false => name(p)?,
        };
        let _ = p.consume_token(&Token::Eq);
        let given = (!eat(p, "default")).then(|| value(p));
        options.push((option, given.transpose()?));
    }
    Ok(Statement::CreateDatabase {
        name: database,
        options,
    })
}

fn create_schema(p: &mut Parser<'_>) -> Parsed<Statement> {
    let if_not_exists = eat(p, "if not exists");
    let is_unnamed = eat(p, "authorization");
    let schema = (!is_unnamed).then(|| name(p)).transpose()?;
    let owner = match is_unnamed || eat(p, "authorization") {
        true => RoleSpec::parse(p)?,
        false => RoleSpec::Current,
    };
    if eat(p, "create") || eat(p, "grant") {
        return Ok(unsupported(p, "CREATE SCHEMA with statements in it"));
    }
    Ok(Statement::CreateSchema {
        name: schema,
        owner,
        if_not_exists,
    })
}

fn kind(p: &mut Parser<'_>, kinds: &[Kind]) -> Option<Kind> {
    kinds.iter().copied().find(|kind| eat(p, kind.name()))
}

pub(in crate::ddl) fn target(p: &mut Parser<'_>, kind: Kind) -> Parsed<Target> {
    let mut parts = match kind {
        Kind::Database | Kind::Schema | Kind::Constraint | Kind::Trigger => vec![name(p)?],
        _ => dotted_name(p)?,
    };
    let mut args = None;
    let mut has_modes = false;
    if matches!(kind, Kind::Constraint | Kind::Trigger) {
        expect(p, "on")?;
        parts.splice(..0, dotted_name(p)?);
    } else if kind.is_routine() && p.consume_token(&Token::LParen) {
        let _ = kind == Kind::Aggregate && p.consume_token(&Token::Mul);
        let all = p.parse_comma_separated0(argument, Token::RParen)?;
        p.expect_token(&Token::RParen)?;
        has_modes = all.iter().any(|(mode, _)| mode.is_some());
        let inputs = all.into_iter().filter(|(mode, _)| *mode != Some("out"));
        args = Some(inputs.map(|(_, data_type)| data_type).collect());
    }
    Ok(Target {
        kind,
        parts,
        args,
        has_modes,
    })
}

fn argument_mode(p: &mut Parser<'_>) -> Option<&'static str> {
    let modes = ["in out", "in", "out", "inout", "variadic"];
    modes.into_iter().find(|mode| eat(p, mode))
}

/// `[mode] [name] type` or `name mode type`.
fn argument(p: &mut Parser<'_>) -> Parsed<(Option<&'static str>, DataType)> {
    let mode = argument_mode(p);
    let unnamed = p.maybe_parse(|p| {
        let data_type = p.parse_data_type()?;
        match p.peek_token_ref().token {
            Token::Comma | Token::RParen => Ok(data_type),
            _ => p.expected(")", p.peek_token()),
        }
    })?;
    if let Some(data_type) = unnamed {
        return Ok((mode, data_type));
    }
    name(p)?;
    let mode = mode.or_else(|| argument_mode(p));
    Ok((mode, p.parse_data_type()?))
}

fn drop_statement(p: &mut Parser<'_>) -> Parsed<Option<Statement>> {
    let Some(kind) = kind(
        p,
        &[
            Kind::Database,
            Kind::Schema,
            Kind::View,
            Kind::MaterializedView,
            Kind::Procedure,
            Kind::Routine,
        ],
    ) else {
        return Ok(None);
    };
    let if_exists = eat(p, "if exists");
    if kind == Kind::Database {
        let name = name(p)?;
        let force = eat(p, "with") || !is_at_end(p);
        if force {
            p.expect_token(&Token::LParen)?;
            expect(p, "force")?;
            p.expect_token(&Token::RParen)?;
        }
        return Ok(Some(Statement::DropDatabase {
            name,
            if_exists,
            force,
        }));
    }
    let targets = p.parse_comma_separated(|p| target(p, kind))?;
    let cascade = !eat(p, "restrict") && eat(p, "cascade");
    Ok(Some(Statement::Drop {
        kind,
        targets,
        if_exists,
        cascade,
    }))
}

/// Tables, sequences and types have ALTER statements of their own, apart from the actions here.
fn alter(p: &mut Parser<'_>) -> Parsed<Option<Statement>> {
    use Kind::{Database, Function, MaterializedView, Schema, Sequence, Table, Type, View};
    let Some(kind) = kind(
        p,
        &[
            Database,
            Schema,
            View,
            MaterializedView,
            Function,
            Kind::Procedure,
            Kind::Routine,
            Kind::Aggregate,
            Type,
            Kind::Domain,
            Table,
            Sequence,
        ],
    ) else {
        return Ok(None);
    };
    let if_exists =
        matches!(kind, View | MaterializedView | Table | Sequence) && eat(p, "if exists");
    let _ = kind == Table && eat(p, "only");
    let target = target(p, kind)?;
    let action = if eat(p, "owner to") {
        let owner = RoleSpec::parse(p)?;
        is_at_end(p).then_some(Action::Owner(owner))
    } else if matches!(kind, Table | Sequence) {
        None
    } else {
        action(p, kind)?
    };
    Ok(match action {
        Some(action) => Some(Statement::Alter {
            target,
            if_exists,
            action,
        }),
        None if matches!(kind, Table | Sequence | Type) || is_at_end(p) => None,
        None => {
            let what = format!("this form of ALTER {}", kind.name().to_uppercase());
            Some(unsupported(p, what))
        }
    })
}

fn action(p: &mut Parser<'_>, kind: Kind) -> Parsed<Option<Action>> {
    let has_schema = !matches!(kind, Kind::Database | Kind::Schema);
    Ok(Some(if eat(p, "rename to") {
        Action::Rename(name(p)?)
    } else if kind == Kind::View && eat(p, "rename") {
        eat(p, "column");
        let old = name(p)?;
        expect(p, "to")?;
        Action::RenameColumn(old, name(p)?)
    } else if has_schema && eat(p, "set schema") {
        Action::SetSchema(name(p)?)
    } else if kind == Kind::Database {
        return setting_action(p);
    } else if matches!(kind, Kind::Function | Kind::Procedure | Kind::Routine) {
        return super::attributes::attributes(p);
    } else {
        return Ok(None);
    }))
}

/// SET or RESET, if one comes next.
pub(in crate::ddl) fn setting_action(p: &mut Parser<'_>) -> Parsed<Option<Action>> {
    Ok(Some(if eat(p, "reset all") {
        Action::Reset(None)
    } else if eat(p, "reset") {
        Action::Reset(Some(dotted_name(p)?.join(".")))
    } else if eat(p, "set") {
        setting(p)?
    } else {
        return Ok(None);
    }))
}

fn setting(p: &mut Parser<'_>) -> Parsed<Action> {
    let is_zone = eat(p, "time zone");
    let setting = match is_zone {
        true => "timezone".to_string(),
        false => dotted_name(p)?.join(".").to_lowercase(),
    };
    if eat(p, "from current") {
        return Ok(Action::Set(setting, SettingValue::FromCurrent));
    }
    if !is_zone && !p.consume_token(&Token::Eq) {
        expect(p, "to")?;
    }
    Ok(match eat(p, "default") {
        true => Action::Reset(Some(setting)),
        false => Action::Set(setting, SettingValue::List(p.parse_comma_separated(value)?)),
    })
}

fn comment(p: &mut Parser<'_>) -> Parsed<Statement> {
    let Some(kind) = kind(p, &Kind::ALL) else {
        let what = format!("COMMENT ON {}", name(p)?.to_uppercase());
        return Ok(unsupported(p, what));
    };
    let target = target(p, kind)?;
    expect(p, "is")?;
    let text = (!eat(p, "null")).then(|| string(p)).transpose()?;
    Ok(Statement::Comment {
        target,
        text: text.filter(|text| !text.is_empty()),
    })
}
