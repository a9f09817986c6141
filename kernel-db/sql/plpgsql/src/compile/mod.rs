//! From syntax tree to program: variables become slots, SQL is prepared, routes are collected.

mod arrays;
mod block;
mod call;
mod control;
mod cursor;
mod execute;
mod fragment;
mod late;
mod results;
mod rows;
mod targets;
mod trigger;
mod variants;

use std::sync::Arc;

use super::code::{Code, CursorCode, Destination, Program, ResultShape, Target};
use super::field::FullType;
use super::scope::{Scopes, Variable};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{ArgMode, Catalog, Dependencies, Flag, FunctionDef};
use kernel_sql_engine::exec::replay::Site;
use kernel_sql_engine::plan::{HomeSlots, Routing};
use kernel_sql_engine::prepare::Name;
use kernel_sql_syntax::plpgsql::ast::{Block, Level, Statement, StatementKind};
use kernel_sql_types::{DataType, Value};
pub use late::{LateBody, LateCompiler, LateProgram};

/// Compiles a parsed body.
pub fn compile(catalog: &Arc<Catalog>, def: &FunctionDef, block: &Block) -> Result<Program> {
    let start = || {
        let mut compiler = Compiler::new(catalog, def);
        compiler.scopes.columns_win = block.columns_win;
        match &def.trigger {
            Some(call) => compiler.declare_trigger(call)?,
            None => compiler.declare_arguments()?,
        }
        Ok::<_, Error>(compiler)
    };
    let mut compiler = start()?;
    let (body, read) = Dependencies::record(catalog, || {
        let body = compiler.block(block);
        body.map_err(|error| compiler.about_record_field(error))
    });
    if !block.is_dynamic && !read.has(Flag::DYNAMIC) && !compiler.has_too_many_variants {
        let body = match body {
            Err(error) if compiler.deferred => Code::Fail(error),
            body => body?,
        };
        return Ok(compiler.finish(vec![body]));
    }
    // Only a syntax error is certain: tables and record fields may be different at run time.
    if let Err(error) = body
        && (error.sqlstate(), compiler.deferred) == (sqlstate::SYNTAX_ERROR, false)
        && error.position().is_some()
    {
        return Err(error);
    }
    Flag::DYNAMIC.note();
    let mut compiler = start()?;
    compiler.note_unknown_sites();
    compiler.writes = true;
    let late = Some(Box::new(compiler.late_program(block)));
    Ok(Program {
        late,
        ..compiler.finish(Vec::new())
    })
}

/// Which slots all table accesses so far route by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sites {
    /// No table was touched.
    None,
    /// All by this slot.
    Slot(usize),
    /// By different ones, or unknown.
    Many,
}

/// A loop or block that can be left.
#[derive(Clone, Debug)]
struct Enclosing {
    label: Option<String>,
    target: Target,
    is_loop: bool,
}

struct Compiler<'a> {
    catalog: &'a Arc<Catalog>,
    def: &'a FunctionDef,
    scopes: Scopes,
    inputs: usize,
    found: usize,
    /// The slots that have a value when a call starts.
    constants: Vec<(usize, Value)>,
    /// Slots of OUT parameters or TABLE columns.
    outs: Vec<usize>,
    shape: ResultShape,
    enclosing: Vec<Enclosing>,
    targets: Target,
    /// Depth of exception handlers around the statement being compiled.
    handling: usize,
    sites: Sites,
    home_slots: HomeSlots,
    /// A statement has a computed partition key.
    may_leave: bool,
    writes: bool,
    /// The error under way is one that PostgreSQL finds only when it runs the statement.
    deferred: bool,
    /// The error under way says that the statement needs a variant for each shape of this record.
    undecided: Option<usize>,
    /// Each variant counts.
    statement_count: usize,
    has_too_many_variants: bool,
}

impl<'a> Compiler<'a> {
    fn new(catalog: &'a Arc<Catalog>, def: &'a FunctionDef) -> Self {
        Self {
            catalog,
            def,
            scopes: Scopes::default(),
            inputs: 0,
            found: 0,
            constants: Vec::new(),
            outs: Vec::new(),
            shape: ResultShape::Void,
            enclosing: Vec::new(),
            targets: 0,
            handling: 0,
            sites: Sites::None,
            home_slots: HomeSlots::default(),
            may_leave: false,
            writes: false,
            deferred: false,
            undecided: None,
            statement_count: 0,
            has_too_many_variants: false,
        }
    }

    /// What a caller passes takes the first slots, in order; then come OUT parameters and FOUND. `$n` and the columns of the result
    /// are as declared.
    fn declare_arguments(&mut self) -> Result<()> {
        let def = self.def;
        self.scopes.push(Some(
            def.name.rsplit('.').next().unwrap_or(&def.name).to_string(),
        ));
        let mut slots = vec![0; def.args.len()];
        for passed in [true, false] {
            for (index, (arg, slot)) in def.args.iter().zip(&mut slots).enumerate() {
                if matches!(arg.mode, ArgMode::In | ArgMode::InOut) == passed {
                    let given = def.argument_domains.get(index).copied().flatten();
                    let of = FullType::declared(self.catalog, given.unwrap_or(arg.declared_type()));
                    *slot = self.variable(&arg.name, of, false)?;
                }
            }
            if passed {
                self.inputs = self.scopes.slots.len();
            }
        }
        for (arg, slot) in def.args.iter().zip(slots) {
            self.scopes.positional.push(slot);
            self.scopes.slots[slot].assigned |= arg.mode == ArgMode::InOut;
            if arg.mode != ArgMode::In {
                self.outs.push(slot);
            }
        }
        self.found = self.scopes.declare("found", DataType::Bool, false)?;
        self.shape = match (&def.returns, self.outs.is_empty()) {
            (returns, _) if returns.set => ResultShape::Set,
            (_, false) => ResultShape::Out(self.outs.clone()),
            (returns, true) => match returns.data_type {
                DataType::Void => ResultShape::Void,
                DataType::Record if returns.declared.is_some() => {
                    ResultShape::Scalar(returns.declared_type())
                }
                DataType::Record => {
                    return Err(Error::unsupported("RETURNS record")
                        .hint("use OUT parameters or RETURNS TABLE"));
                }
                scalar => ResultShape::Scalar(scalar),
            },
        };
        Ok(())
    }

    /// Declares a variable that has one slot. An argument may lack a name.
    fn variable(&mut self, name: &str, of: FullType, constant: bool) -> Result<usize> {
        let slot = self.scopes.typed_slot(of)?;
        if !name.is_empty() {
            self.scopes.bind(name, Variable::Scalar(slot), constant)?;
        }
        self.constrain(slot)?;
        Ok(slot)
    }

    fn finish(self, body: Vec<Code>) -> Program {
        let mut frame = vec![Value::Null; self.scopes.slots.len()];
        frame[self.found] = Value::Bool(false);
        for (slot, value) in self.constants {
            frame[slot] = value;
        }
        let partition_param = match self.sites {
            Sites::Slot(slot) if slot < self.inputs && !self.scopes.slots[slot].assigned => {
                Some(slot)
            }
            _ => None,
        };
        Program {
            name: self.def.name.clone(),
            frame,
            inputs: self.inputs,
            found: self.found,
            result: self.shape,
            body,
            late: None,
            partition_param,
            home_slots: self.home_slots,
            may_leave: self.may_leave,
            touches_tables: self.sites != Sites::None || self.may_leave,
            writes: self.writes,
        }
    }

    /// Takes note of what a piece of SQL touches.
    fn note(&mut self, routing: &Routing, writes: bool) {
        self.writes |= writes;
        self.may_leave |= routing.may_leave();
        self.home_slots.add(routing);
        let site = match routing.single_param() {
            _ if routing.is_free() => return,
            Some(slot) => Sites::Slot(slot),
            None => Sites::Many,
        };
        self.sites = match self.sites {
            Sites::None => site,
            same if same == site => same,
            _ => Sites::Many,
        };
    }

    /// Takes note of code that may touch any table.
    fn note_unknown_sites(&mut self) {
        self.sites = Sites::Many;
        self.home_slots.require_key();
    }

    fn new_target(&mut self) -> Target {
        self.targets += 1;
        self.targets
    }

    fn statements(&mut self, statements: &[Statement]) -> Result<Vec<Code>> {
        if self.scopes.is_late {
            return Ok(vec![Code::Late(Box::new(self.late_body(statements)))]);
        }
        let mut codes = Vec::with_capacity(statements.len());
        for statement in statements {
            if let Some(code) = self.statement(statement)? {
                codes.push(code);
            }
        }
        Ok(codes)
    }

    /// A statement; one whose SQL does not fit the schema becomes an error raised when it is reached, as in PostgreSQL.
    fn statement(&mut self, statement: &Statement) -> Result<Option<Code>> {
        let depth = self.scopes.depth();
        let enclosing = self.enclosing.len();
        let handling = self.handling;
        let start = self.scopes.assignments.start();
        self.statement_count += 1;
        let code = match self.compile_statement(statement) {
            Ok(Some(code)) => code,
            Err(error) if self.deferred || self.undecided.is_some() => {
                self.scopes.truncate(depth);
                self.enclosing.truncate(enclosing);
                self.handling = handling;
                return match self.undecided.take() {
                    Some(record) => self.variants(statement, record, &start).map(Some),
                    None => Ok(Some(self.failure(error))),
                };
            }
            other => return other,
        };
        let is_last = match &code {
            Code::Return(_) | Code::ReturnMismatch(..) | Code::Leave { when: None, .. } => true,
            Code::Raise(raise) => raise.again || raise.level == Level::Exception,
            _ => false,
        };
        // A statement that the compiler has made up has no text.
        let is_shown = !matches!(code, Code::Block(_)) && !statement.span.is_empty();
        let code = if self.catalog.traces && is_shown {
            let site = self.site(statement, &code);
            Code::Traced(Box::new((site, code)))
        } else {
            code
        };
        if is_last {
            self.scopes.assignments.end_path();
        }
        Ok(Some(code))
    }

    /// The code that raises a deferred error.
    fn failure(&mut self, error: Error) -> Code {
        self.deferred = false;
        self.scopes.assignments.end_path();
        Code::Fail(self.about_record_field(error))
    }

    /// An unknown table may be an argument of type `record`, whose fields only a call knows.
    fn about_record_field(&self, error: Error) -> Error {
        let is_named = |name: &str| error.message().ends_with(&format!("\"{name}\""));
        let mut records = self
            .def
            .args
            .iter()
            .filter(|arg| arg.data_type == DataType::Record);
        if error.sqlstate() != sqlstate::UNDEFINED_TABLE || !records.any(|arg| is_named(&arg.name))
        {
            return error;
        }
        Flag::DYNAMIC.note();
        Error::unsupported("this use of the fields of a record argument").hint(
            "a field can be read only as name.field, and only of a record that is not NULL and was not \
             assigned to; declare the argument with its row type",
        )
    }

    fn site(&self, statement: &Statement, code: &Code) -> Site {
        let is_compound = match code {
            Code::Execute(code) => matches!(code.destination, Destination::Loop { .. }),
            Code::Cursor(_, code) => matches!(**code, CursorCode::Loop { .. }),
            Code::If { .. } | Code::Case { .. } | Code::Loop { .. } | Code::Foreach(_) => true,
            _ => matches!(code, Code::ForRange(_) | Code::ForQuery { .. }),
        };
        let (body, names) = (&self.def.body, self.scopes.params().names);
        let text = body.get(statement.span.clone()).unwrap_or_default();
        let lines = text.lines().take(if is_compound { 1 } else { usize::MAX });
        // A variable is also known under the label of its block.
        let is_plain = |name: &str| match name.split_once('.') {
            Some((record, _)) => matches!(names.get(record), Some(Name::Row(_))),
            None => true,
        };
        let variables = names.iter().filter_map(|(name, meaning)| match meaning {
            Name::Slot(slot) if is_plain(name) && !name.contains('\0') => {
                Some((name.clone(), *slot))
            }
            _ => None,
        });
        let before = body.get(..statement.span.start).unwrap_or_default();
        Site {
            function: self.def.name.clone(),
            line: Some(1 + before.matches('\n').count()),
            text: lines.map(str::trim).collect::<Vec<_>>().join(" "),
            variables: variables.collect(),
            is_compound,
        }
    }

    fn compile_statement(&mut self, statement: &Statement) -> Result<Option<Code>> {
        let code = match &statement.kind {
            StatementKind::Null => return Ok(None),
            StatementKind::Block(block) => self.block(block)?,
            StatementKind::Assign { target, value } => self.assign(target, value)?,
            StatementKind::AssignElement {
                target,
                subscripts,
                value,
            } => self.assign_element(target, subscripts, value)?,
            StatementKind::Execute(execute) => Code::Execute(self.execute_code(execute)?),
            StatementKind::Foreach(foreach) => self.foreach(foreach)?,
            StatementKind::If { arms, otherwise } => {
                let (arms, otherwise) = self.branches(arms, Some(otherwise))?;
                let otherwise = otherwise.unwrap_or_default();
                Code::If { arms, otherwise }
            }
            StatementKind::Case {
                operand,
                arms,
                otherwise,
            } => self.case(operand, arms, otherwise)?,
            StatementKind::Loop { label, body } => self.plain_loop(label, None, body)?,
            StatementKind::While {
                label,
                condition,
                body,
            } => self.plain_loop(label, Some(condition), body)?,
            StatementKind::ForRange(range) => self.for_range(range)?,
            StatementKind::ForQuery {
                label,
                targets,
                query,
                body,
            } => self.for_query(label, targets, query, body)?,
            StatementKind::Leave { again, label, when } => {
                self.leave(*again, label.as_deref(), when.as_ref())?
            }
            StatementKind::Return(value) => self.return_value(value.as_ref())?,
            StatementKind::ReturnNext(value) => self.return_next(value.as_ref())?,
            StatementKind::ReturnQuery(query) => self.return_query(query)?,
            StatementKind::Raise(raise) => self.raise(raise)?,
            StatementKind::Assert { condition, message } => {
                self.assert(condition, message.as_ref())?
            }
            StatementKind::Sql { text, into } => self.sql(text, into.as_ref())?,
            StatementKind::Cursor(cursor, action) => self.cursor(cursor, action)?,
            StatementKind::Call(text) => self.call(text)?,
            StatementKind::Perform(query) => Code::Sql {
                statement: self.prepare(query)?,
                into: None,
            },
            StatementKind::Diagnostics { stacked, items } => self.diagnostics(*stacked, items)?,
        };
        Ok(Some(code))
    }
}
