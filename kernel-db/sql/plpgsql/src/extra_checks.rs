//! The checks that `plpgsql.extra_errors` and `plpgsql.extra_warnings` switch on.

use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::FunctionDef;
use kernel_sql_engine::exec::Notice;
use kernel_sql_syntax::plpgsql::ast::{Block, CursorAction, ExecuteFor, Statement, StatementKind};
use kernel_sql_types::settings::{EXTRA_ERRORS, EXTRA_WARNINGS};

/// The variables that every trigger function has.
const TRIGGER_VARIABLES: &str = "new old tg_name tg_when tg_level tg_op tg_relid tg_relname \
    tg_table_name tg_table_schema tg_nargs tg_argv";

/// How a failed check is reported.
#[derive(Clone, Copy)]
pub enum Severity {
    Warning,
    Error,
}

impl Severity {
    /// None if the check is off.
    #[inline]
    pub fn of(check: &str, context: Option<&Context>) -> Option<Self> {
        let context = context?;
        let lists = |list: &str| list.split(", ").any(|name| name == check || name == "all");
        if context.setting(EXTRA_ERRORS).is_some_and(lists) {
            return Some(Self::Error);
        }
        context
            .setting(EXTRA_WARNINGS)
            .is_some_and(lists)
            .then_some(Self::Warning)
    }

    /// Fails with `error`, or returns it as a warning.
    pub fn report(self, error: Error) -> Result<Notice> {
        match self {
            Self::Error => Err(error),
            Self::Warning => Ok(Notice::warning_of(&error)),
        }
    }
}

/// Applies the check `shadowed_variables` to a new function, and returns its warnings.
pub fn check_shadowing(def: &FunctionDef, context: Option<&Context>) -> Result<Vec<Notice>> {
    let Some(severity) = Severity::of("shadowed_variables", context) else {
        return Ok(Vec::new());
    };
    let block = kernel_sql_syntax::plpgsql::parse(&def.body)?;
    let of_triggers = TRIGGER_VARIABLES
        .split(' ')
        .filter(|_| def.options.is_trigger);
    let arguments = def.args.iter().map(|arg| arg.name.as_str());
    let mut variables = Variables {
        visible: arguments.chain(of_triggers).chain(["found"]).collect(),
        shadowing: Vec::new(),
    };
    variables.block(&block);
    let report = |name| {
        let message = format!("variable \"{name}\" shadows a previously defined variable");
        severity.report(Error::new(sqlstate::DUPLICATE_ALIAS, message))
    };
    variables.shadowing.into_iter().map(report).collect()
}

struct Variables<'b> {
    visible: Vec<&'b str>,
    shadowing: Vec<&'b str>,
}

impl<'b> Variables<'b> {
    fn block(&mut self, block: &'b Block) {
        let outer = self.visible.len();
        for name in block.declarations.iter().map(|own| own.name.as_str()) {
            if self.visible.contains(&name) {
                self.shadowing.push(name);
            }
            self.visible.push(name);
        }
        self.statements(&block.body);
        block.handlers.iter().for_each(|h| self.statements(&h.body));
        self.visible.truncate(outer);
    }

    fn statements(&mut self, statements: &'b [Statement]) {
        use StatementKind as S;
        for statement in statements {
            match &statement.kind {
                S::Block(block) => self.block(block),
                S::Loop { body, .. } | S::While { body, .. } | S::ForQuery { body, .. } => {
                    self.statements(body);
                }
                S::Cursor(_, action) => {
                    if let CursorAction::Loop { body, .. } = &**action {
                        self.statements(body);
                    }
                }
                S::Foreach(each) => self.statements(&each.body),
                S::ForRange(range) => {
                    self.visible.push(&range.variable);
                    self.statements(&range.body);
                    self.visible.pop();
                }
                S::If { arms, otherwise } => {
                    arms.iter().for_each(|(_, body)| self.statements(body));
                    self.statements(otherwise);
                }
                S::Case {
                    arms, otherwise, ..
                } => {
                    let bodies = arms.iter().map(|(_, body)| body).chain(otherwise);
                    bodies.for_each(|body| self.statements(body));
                }
                S::Execute(execute) => {
                    if let ExecuteFor::Loop { body, .. } = &execute.result {
                        self.statements(body);
                    }
                }
                _ => {}
            }
        }
    }
}
