//! The grammar of CREATE, ALTER and DROP POLICY.

use sqlparser::ast::Expr;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{Clauses, PolicyAction, PolicyStatement, RoleSpec};
use crate::ddl::namespace::Kind;
use crate::ddl::namespace::parse::target;
use crate::ddl::options::PolicyCommand;
use crate::ddl::tokens::{Parsed, eat, expect, name};
use crate::ddl::{Ddl, Parse};

const COMMANDS: [(&str, PolicyCommand); 5] = [
    ("for all", PolicyCommand::All),
    ("for select", PolicyCommand::Select),
    ("for insert", PolicyCommand::Insert),
    ("for update", PolicyCommand::Update),
    ("for delete", PolicyCommand::Delete),
];

pub(in crate::ddl) fn try_parse(p: &mut Parser<'_>) -> Parse {
    let verbs = ["create", "alter", "drop"];
    let Some(verb) = verbs.into_iter().find(|v| eat(p, &format!("{v} policy"))) else {
        return Ok(None);
    };
    let if_exists = verb == "drop" && eat(p, "if exists");
    let policy = name(p)?;
    expect(p, "on")?;
    let table = target(p, Kind::Table)?;
    let action = match verb {
        "create" => {
            let is_permissive = eat(p, "as permissive") || !eat(p, "as restrictive");
            let command = COMMANDS.iter().find(|(words, _)| eat(p, words));
            PolicyAction::Create {
                is_permissive,
                command: command.map_or(PolicyCommand::All, |(_, command)| *command),
                clauses: clauses(p)?,
            }
        }
        "alter" if eat(p, "rename to") => PolicyAction::Rename(name(p)?),
        "alter" => PolicyAction::Alter(clauses(p)?),
        _ => {
            let _ = eat(p, "restrict") || eat(p, "cascade");
            PolicyAction::Drop { if_exists }
        }
    };
    Ok(Some(Ddl::Policy(PolicyStatement {
        name: policy,
        table,
        action,
    })))
}

fn clauses(p: &mut Parser<'_>) -> Parsed<Box<Clauses>> {
    let roles = eat(p, "to").then(|| p.parse_comma_separated(RoleSpec::parse));
    Ok(Box::new(Clauses {
        roles: roles.transpose()?,
        using: condition(p, "using")?,
        check: condition(p, "with check")?,
    }))
}

fn condition(p: &mut Parser<'_>, words: &str) -> Parsed<Option<Expr>> {
    if !eat(p, words) {
        return Ok(None);
    }
    p.expect_token(&Token::LParen)?;
    let condition = p.parse_expr()?;
    p.expect_token(&Token::RParen)?;
    Ok(Some(condition))
}
