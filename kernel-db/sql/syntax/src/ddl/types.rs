//! Statements about composite types, domains and aggregates, and DROP TYPE.

use kernel_base::error::Error;
use sqlparser::ast::{DataType, Expr, ObjectName};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::namespace::parse::target;
use super::namespace::{Kind, Target};
use super::tokens::{Parsed, dotted_name, eat, expect, is_at_end, name, sees, value};
use super::{Ddl, Parse, refused};
use crate::parser::DIALECT;
use sqlparser::dialect::{Dialect, Precedence};

#[derive(Debug)]
pub enum Statement {
    CreateComposite(ObjectName, Vec<FieldAction>),
    AlterComposite(Target, Vec<FieldAction>),
    CreateDomain(ObjectName, Declared, Vec<DomainAction>),
    AlterDomain(Target, DomainAction),
    CreateAggregate(Aggregate),
    Drop {
        kind: Kind,
        targets: Vec<Target>,
        if_exists: bool,
        cascade: bool,
    },
}

/// The type of a field, or the base of a domain.
#[derive(Debug)]
pub struct Declared {
    pub data_type: DataType,
    /// It names another collation than the default.
    pub is_collated: bool,
}

#[derive(Debug)]
pub enum FieldAction {
    Add(String, Declared),
    Drop { name: String, if_exists: bool },
    Retype(String, Declared),
    Rename(String, String),
}

#[derive(Debug)]
pub enum DomainAction {
    Default(Option<Box<Expr>>),
    NotNull(bool),
    Check {
        name: Option<String>,
        condition: Box<Expr>,
        not_valid: bool,
    },
    Drop {
        name: String,
        if_exists: bool,
    },
    Rename(String, String),
    Validate(String),
}

#[derive(Debug)]
pub struct Aggregate {
    pub target: Target,
    pub or_replace: bool,
    pub step: Option<ObjectName>,
    pub finish: Option<ObjectName>,
    pub state: Option<DataType>,
    pub initial: Option<String>,
}

/// The options of an aggregate that cannot change its results.
const HINTS: &str = "combinefunc deserialfunc finalfunc_modify mfinalfunc mfinalfunc_modify minitcond \
    minvfunc msfunc msspace mstype parallel serialfunc sortop sspace";

pub(super) fn try_parse(p: &mut Parser<'_>) -> Parse {
    let or_replace = eat(p, "create or replace aggregate");
    let statement = if or_replace || eat(p, "create aggregate") {
        return aggregate(p, or_replace).map(Some);
    } else if eat(p, "create type") {
        composite(p)?
    } else if eat(p, "create domain") {
        Some(domain(p)?)
    } else if eat(p, "alter type") {
        let target = target(p, Kind::Type)?;
        let is_field = ["add", "drop", "alter", "rename"]
            .iter()
            .any(|verb| sees(p, &format!("{verb} attribute")));
        let actions = is_field
            .then(|| p.parse_comma_separated(field_action))
            .transpose()?;
        actions.map(|actions| Statement::AlterComposite(target, actions))
    } else if eat(p, "alter domain") {
        let target = target(p, Kind::Domain)?;
        domain_action(p)?.map(|action| Statement::AlterDomain(target, action))
    } else if eat(p, "drop")
        && let Some(kind) = [Kind::Type, Kind::Domain, Kind::Aggregate]
            .into_iter()
            .find(|own| eat(p, own.name()))
    {
        Some(Statement::Drop {
            kind,
            if_exists: eat(p, "if exists"),
            targets: p.parse_comma_separated(|p| target(p, kind))?,
            cascade: cascade(p),
        })
    } else {
        None
    };
    Ok(statement.map(|own| Ddl::Type(Box::new(own))))
}

fn cascade(p: &mut Parser<'_>) -> bool {
    !eat(p, "restrict") && eat(p, "cascade")
}

fn data_type(p: &mut Parser<'_>) -> Parsed<Declared> {
    let data_type = p.parse_data_type()?;
    let is_collated =
        eat(p, "collate") && dotted_name(p)?.last().is_some_and(|name| name != "default");
    Ok(Declared {
        data_type,
        is_collated,
    })
}

fn new_field(p: &mut Parser<'_>) -> Parsed<FieldAction> {
    Ok(FieldAction::Add(name(p)?, data_type(p)?))
}

fn new_name(p: &mut Parser<'_>) -> Parsed<String> {
    expect(p, "to").and_then(|()| name(p))
}

fn composite(p: &mut Parser<'_>) -> Parsed<Option<Statement>> {
    let name = p.parse_object_name(false)?;
    if !eat(p, "as") || !p.consume_token(&Token::LParen) {
        return Ok(None);
    }
    let fields = p.parse_comma_separated0(new_field, Token::RParen)?;
    p.expect_token(&Token::RParen)?;
    Ok(Some(Statement::CreateComposite(name, fields)))
}

fn field_action(p: &mut Parser<'_>) -> Parsed<FieldAction> {
    let action = if eat(p, "add attribute") {
        new_field(p)?
    } else if eat(p, "drop attribute") {
        FieldAction::Drop {
            if_exists: eat(p, "if exists"),
            name: name(p)?,
        }
    } else if eat(p, "rename attribute") {
        FieldAction::Rename(name(p)?, new_name(p)?)
    } else {
        expect(p, "alter attribute")?;
        let name = name(p)?;
        eat(p, "set data");
        expect(p, "type")?;
        FieldAction::Retype(name, data_type(p)?)
    };
    cascade(p);
    Ok(action)
}

fn domain(p: &mut Parser<'_>) -> Parsed<Statement> {
    let name = p.parse_object_name(false)?;
    eat(p, "as");
    let (base, mut actions) = (data_type(p)?, Vec::new());
    while !is_at_end(p) {
        actions.push(constraint(p)?);
    }
    Ok(Statement::CreateDomain(name, base, actions))
}

fn constraint(p: &mut Parser<'_>) -> Parsed<DomainAction> {
    let name = eat(p, "constraint").then(|| name(p)).transpose()?;
    Ok(if eat(p, "default") {
        DomainAction::Default(Some(Box::new(
            p.parse_subexpr(DIALECT.prec_value(Precedence::Is))?,
        )))
    } else if eat(p, "not null") {
        DomainAction::NotNull(true)
    } else if eat(p, "null") {
        DomainAction::NotNull(false)
    } else {
        expect(p, "check")?;
        p.expect_token(&Token::LParen)?;
        let condition = Box::new(p.parse_expr()?);
        p.expect_token(&Token::RParen)?;
        DomainAction::Check {
            name,
            condition,
            not_valid: eat(p, "not valid"),
        }
    })
}

fn domain_action(p: &mut Parser<'_>) -> Parsed<Option<DomainAction>> {
    Ok(Some(
        if eat(p, "add") || !sees(p, "set schema") && eat(p, "set") {
            constraint(p)?
        } else if eat(p, "drop default") {
            DomainAction::Default(None)
        } else if eat(p, "drop not null") {
            DomainAction::NotNull(false)
        } else if eat(p, "drop constraint") {
            let action = DomainAction::Drop {
                if_exists: eat(p, "if exists"),
                name: name(p)?,
            };
            cascade(p);
            action
        } else if eat(p, "rename constraint") {
            DomainAction::Rename(name(p)?, new_name(p)?)
        } else if eat(p, "validate constraint") {
            DomainAction::Validate(name(p)?)
        } else {
            return Ok(None);
        },
    ))
}

fn aggregate(p: &mut Parser<'_>, or_replace: bool) -> Parsed<Ddl> {
    let Some(target) = p.maybe_parse(|p| target(p, Kind::Aggregate))? else {
        return Ok(refused(
            p,
            Error::unsupported("CREATE AGGREGATE with BASETYPE, VARIADIC or ORDER BY"),
        ));
    };
    let mut own = Aggregate {
        target,
        or_replace,
        step: None,
        finish: None,
        state: None,
        initial: None,
    };
    p.expect_token(&Token::LParen)?;
    loop {
        let option = name(p)?;
        let _ = p.consume_token(&Token::Eq);
        match option.as_str() {
            "sfunc" => own.step = Some(p.parse_object_name(false)?),
            "finalfunc" => own.finish = Some(p.parse_object_name(false)?),
            "stype" => own.state = Some(p.parse_data_type()?),
            "initcond" => own.initial = Some(value(p)?),
            _ if HINTS.split(' ').any(|hint| hint == option) => {
                while !matches!(
                    p.peek_token_ref().token,
                    Token::Comma | Token::RParen | Token::EOF
                ) {
                    p.advance_token();
                }
            }
            _ => {
                return Ok(refused(
                    p,
                    Error::unsupported(format!("the aggregate option {option}")),
                ));
            }
        }
        if !p.consume_token(&Token::Comma) {
            p.expect_token(&Token::RParen)?;
            return Ok(Ddl::Type(Box::new(Statement::CreateAggregate(own))));
        }
    }
}
