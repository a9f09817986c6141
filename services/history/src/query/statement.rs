//! Parses a script, and refuses what is too large or not read-only.

use std::ops::ControlFlow;

use anyhow::{Result, bail};
use datafusion::sql::sqlparser::ast::{self, Expr, Visit, Visitor};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

use crate::error::{SqlError, SqlState};

pub const SCRIPT_BYTES_MAX: usize = 1 << 20;
/// The parser builds a chain of operators without recursion, but dropping the chain recurses.
const TOKENS_MAX: usize = 50_000;
const NESTING_MAX: usize = 50;
const CHAIN_MAX: usize = 200;
/// DataFusion lists all subsets before it checks their number.
const CUBE_ELEMENTS_MAX: usize = 12;

#[derive(Clone, Debug)]
pub enum Statement {
    Query(Query),
    /// Without a value, the setting returns to its default.
    Set {
        name: String,
        value: Option<String>,
    },
    Begin,
    Commit,
    Rollback,
    /// Without a name, it applies to all prepared statements.
    Deallocate(Option<String>),
}

/// A statement that returns rows.
#[derive(Clone, Debug)]
pub enum Query {
    /// A `SELECT`, an `EXPLAIN` of one, or a `DESCRIBE`.
    Planned(Box<ast::Statement>),
    ShowTables,
    Show(String),
}

pub fn parse(script: &str) -> Result<Vec<Statement>> {
    if script.len() > SCRIPT_BYTES_MAX {
        let message = format!("the SQL text is longer than {SCRIPT_BYTES_MAX} bytes");
        bail!(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let dialect = PostgreSqlDialect {};
    let tokens = Tokenizer::new(&dialect, script).tokenize_with_location();
    let tokens = tokens.map_err(|error| syntax_error(error.into()))?;
    tokens
        .split(|token| token.token == Token::SemiColon)
        .try_for_each(check_tokens)?;
    let parser = Parser::new(&dialect).with_recursion_limit(NESTING_MAX);
    let parsed = parser.with_tokens_with_locations(tokens).parse_statements();
    parsed
        .map_err(syntax_error)?
        .into_iter()
        .map(classify)
        .collect()
}

fn syntax_error(error: ParserError) -> SqlError {
    match error {
        ParserError::RecursionLimitExceeded => too_complex(NESTING_MAX, "levels of nesting"),
        ParserError::TokenizerError(cause) | ParserError::ParserError(cause) => {
            SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error: {cause}"))
        }
    }
}

fn too_complex(max: usize, what: &str) -> SqlError {
    let message = format!("the statement has more than {max} {what}");
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, message)
}

fn check_tokens(tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
    const SET_OPERATORS: [Keyword; 4] = [
        Keyword::UNION,
        Keyword::EXCEPT,
        Keyword::INTERSECT,
        Keyword::MINUS,
    ];
    let (mut count, mut links) = (0, 0);
    for token in tokens {
        match &token.token {
            Token::Whitespace(_) => continue,
            Token::Word(word) if SET_OPERATORS.contains(&word.keyword) => links += 1,
            Token::LBracket => links += 1,
            _ => {}
        }
        count += 1;
    }
    if count > TOKENS_MAX {
        return Err(too_complex(TOKENS_MAX, "tokens"));
    }
    if links > CHAIN_MAX {
        return Err(too_complex(CHAIN_MAX, "set operations and subscripts"));
    }
    Ok(())
}

fn classify(statement: ast::Statement) -> Result<Statement> {
    use ast::Statement as Ast;
    if let ControlFlow::Break(error) = statement.visit(&mut Checks::default()) {
        bail!(error);
    }
    Ok(match statement {
        Ast::Query(_) | Ast::Explain { .. } | Ast::ExplainTable { .. } => {
            Statement::Query(Query::Planned(Box::new(statement)))
        }
        Ast::ShowTables { .. } if statement.to_string() == "SHOW TABLES" => {
            Statement::Query(Query::ShowTables)
        }
        Ast::ShowVariable { variable } => {
            let parts: Vec<_> = variable.into_iter().map(|part| part.value).collect();
            Statement::Query(Query::Show(parts.join(".")))
        }
        Ast::Set(set) => assignment(set)?,
        Ast::Reset(ast::ResetStatement {
            reset: ast::Reset::ConfigurationParameter(name),
        }) => Statement::Set {
            name: setting_name(&name),
            value: None,
        },
        Ast::StartTransaction { modes, .. } => begin(&modes)?,
        Ast::Commit { chain: false, .. } => Statement::Commit,
        Ast::Rollback {
            chain: false,
            savepoint: None,
        } => Statement::Rollback,
        Ast::Deallocate { name, .. } => {
            Statement::Deallocate(Some(name.value).filter(|name| !name.eq_ignore_ascii_case("all")))
        }
        _ => bail!(not_a_query()),
    })
}

fn not_a_query() -> SqlError {
    SqlError::unsupported("the history service is read-only, and does not support this statement")
        .hint("it runs SELECT, EXPLAIN, DESCRIBE and SHOW TABLES; use `dbos sql` for other statements")
}

fn begin(modes: &[ast::TransactionMode]) -> Result<Statement> {
    use ast::TransactionIsolationLevel::{RepeatableRead, Serializable, Snapshot};
    for mode in modes {
        if let ast::TransactionMode::IsolationLevel(RepeatableRead | Serializable | Snapshot) = mode
        {
            bail!(SqlError::unsupported(format!(
                "{mode} is not supported: each query has its own snapshot"
            )));
        }
    }
    Ok(Statement::Begin)
}

fn setting_name(name: &ast::ObjectName) -> String {
    name.to_string().replace('"', "")
}

fn assignment(set: ast::Set) -> Result<Statement> {
    let unsupported = || SqlError::unsupported("only the form SET name = value is supported");
    let (name, values) = match set {
        ast::Set::SingleAssignment {
            scope: None | Some(ast::ContextModifier::Session),
            variable,
            values,
            ..
        } => (setting_name(&variable), values),
        ast::Set::SetTimeZone { value, .. } => ("TimeZone".to_owned(), vec![value]),
        _ => bail!(unsupported()),
    };
    let value = match values.as_slice() {
        [Expr::Identifier(word)] if word.quote_style.is_some() => Some(word.value.clone()),
        [Expr::Identifier(word)] => {
            Some(word.value.to_ascii_lowercase()).filter(|word| word != "default")
        }
        [Expr::Value(literal)] => Some(match &literal.value {
            ast::Value::Number(digits, _) => digits.clone(),
            other => other.clone().into_string().ok_or_else(unsupported)?,
        }),
        _ => bail!(unsupported()),
    };
    Ok(Statement::Set { name, value })
}

#[derive(Default)]
struct Checks {
    is_inside: bool,
    depth: usize,
    tables: usize,
}

fn require(holds: bool, error: impl FnOnce() -> SqlError) -> ControlFlow<SqlError> {
    match holds {
        true => ControlFlow::Continue(()),
        false => ControlFlow::Break(error()),
    }
}

impl Visitor for Checks {
    type Break = SqlError;

    /// `EXPLAIN` and `WITH` can contain other statements.
    fn pre_visit_statement(&mut self, statement: &ast::Statement) -> ControlFlow<SqlError> {
        let is_inside = std::mem::replace(&mut self.is_inside, true);
        require(
            !is_inside || matches!(statement, ast::Statement::Query(_)),
            not_a_query,
        )
    }

    fn pre_visit_query(&mut self, query: &ast::Query) -> ControlFlow<SqlError> {
        require(query.locks.is_empty(), not_a_query)
    }

    fn pre_visit_select(&mut self, select: &ast::Select) -> ControlFlow<SqlError> {
        require(select.into.is_none(), not_a_query)
    }

    fn pre_visit_table_factor(&mut self, table: &ast::TableFactor) -> ControlFlow<SqlError> {
        // DataFusion would ignore the clause.
        if matches!(
            table,
            ast::TableFactor::Table {
                sample: Some(_),
                ..
            }
        ) {
            return ControlFlow::Break(SqlError::unsupported("TABLESAMPLE is not supported"));
        }
        self.tables += 1;
        require(self.tables <= CHAIN_MAX, || {
            too_complex(CHAIN_MAX, "tables")
        })
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<SqlError> {
        if matches!(expr, Expr::Cube(elements) if elements.len() > CUBE_ELEMENTS_MAX) {
            return ControlFlow::Break(too_complex(CUBE_ELEMENTS_MAX, "elements in a CUBE"));
        }
        self.depth += 1;
        require(self.depth <= CHAIN_MAX, || {
            too_complex(CHAIN_MAX, "operators in a chain")
        })
    }

    fn post_visit_expr(&mut self, _: &Expr) -> ControlFlow<SqlError> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }
}
