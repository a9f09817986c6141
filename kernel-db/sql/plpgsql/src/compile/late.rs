//! Compiling a statement when it is reached.
//!
//! DDL changes what names mean, and EXECUTE decides at run time which fields a record has. A
//! procedure that may do either is compiled statement by statement, during each call. A nested list
//! of statements compiles to a [`LateBody`]. Each result is reused within the call for as long as
//! the catalogue objects that it uses and the shapes of its records stay the same.

use std::sync::{Arc, Mutex, PoisonError};

use super::{Compiler, Enclosing};
use crate::assignments::Assignment;
use crate::code::{Code, ResultShape, RowTarget, Target};
use crate::field::Field;
use crate::scope::{Level, Scopes, Variable};
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, Dependencies, FunctionDef, NameScope};
use kernel_sql_engine::prepare::ParamScope;
use kernel_sql_syntax::plpgsql::ast::{Block, Statement, StatementKind};
use kernel_sql_types::settings::name_scope;
use kernel_sql_types::{DataType, Value};

/// What each call of such a procedure starts with.
#[derive(Debug)]
pub struct LateProgram {
    def: FunctionDef,
    scope: Arc<NameScope>,
    /// The arguments and FOUND.
    scopes: Scopes,
    outs: Vec<usize>,
    shape: ResultShape,
    block: Block,
}

/// Statements, with the names and the loops that surround them.
#[derive(Debug)]
pub struct LateBody {
    statements: Vec<(Statement, Mutex<Option<Compiled>>)>,
    levels: Vec<Level>,
    enclosing: Vec<Enclosing>,
    handling: usize,
}

#[derive(Debug)]
struct Compiled {
    code: Option<Arc<Code>>,
    dependencies: Dependencies,
    /// `Scopes::renamed` before it was compiled.
    renamed: u64,
    /// The shapes that it was compiled for.
    shapes: Vec<Assignment>,
}

impl LateBody {
    pub fn count(&self) -> usize {
        self.statements.len()
    }
}

impl Compiler<'_> {
    /// The compiler must have declared the arguments and nothing else.
    pub(super) fn late_program(&self, block: &Block) -> LateProgram {
        LateProgram {
            def: self.def.clone(),
            scope: Arc::clone(self.catalog.scope()),
            scopes: self.scopes.clone(),
            outs: self.outs.clone(),
            shape: self.shape.clone(),
            block: block.clone(),
        }
    }

    pub(super) fn late_body(&self, statements: &[Statement]) -> LateBody {
        let statements = statements.iter().map(|s| (s.clone(), Mutex::default()));
        LateBody {
            statements: statements.collect(),
            levels: self.scopes.levels.clone(),
            enclosing: self.enclosing.clone(),
            handling: self.handling,
        }
    }
}

/// The compiler's state during one call.
pub struct LateCompiler<'p> {
    program: &'p LateProgram,
    scopes: Scopes,
    targets: Target,
    /// The scope of the next statement, and the context that it was derived from.
    scope: Arc<NameScope>,
    context: Option<Arc<Context>>,
}

impl<'p> LateCompiler<'p> {
    /// Starts a call. Also returns the procedure's body.
    pub fn new(program: &'p LateProgram) -> (Self, LateBody) {
        let kind = StatementKind::Block(program.block.clone());
        let body = LateBody {
            statements: vec![(Statement { kind, span: 0..0 }, Mutex::default())],
            levels: program.scopes.levels.clone(),
            enclosing: Vec::new(),
            handling: 0,
        };
        let mut scopes = program.scopes.clone();
        scopes.is_late = true;
        let compiler = Self {
            program,
            scopes,
            targets: 0,
            scope: Arc::clone(&program.scope),
            context: None,
        };
        (compiler, body)
    }

    /// Copies the fields of each argument of type `record` to new slots at the end of `frame`.
    pub fn unpack_arguments(&mut self, frame: &mut Vec<Value>) -> Result<()> {
        for slot in self.scopes.positional.clone() {
            let record = match (&frame[slot], self.scopes.slots[slot].of.base) {
                (Value::Record(record), DataType::Record) => record.clone(),
                _ => continue,
            };
            let described = record.row_type().map_or(&[][..], |row| &row.fields);
            let mut fields = Vec::new();
            for (position, value) in record.iter().enumerate() {
                let (name, data_type) = match described.get(position) {
                    Some(field) => (field.name.clone(), field.data_type),
                    None => (format!("f{}", position + 1), value.data_type()),
                };
                fields.push((name, self.scopes.slot(data_type)?));
                frame.push(value.clone());
            }
            self.scopes.argument_fields.insert(slot, fields);
        }
        Ok(())
    }

    /// What the command of EXECUTE can name: its parameters, and the transition tables.
    pub fn command_scope(&self, types: &[Option<DataType>]) -> ParamScope {
        ParamScope {
            names: self.scopes.tables.clone(),
            ..ParamScope::positional(types)
        }
    }

    /// The slots that the call's frame needs so far.
    pub fn slots(&self) -> usize {
        self.scopes.slots.len()
    }

    /// Follows a change of the search path or the role, or the creation of the temporary schema.
    pub fn follow(&mut self, context: Option<&Arc<Context>>) {
        let is_seen =
            |new: &&Arc<Context>| self.context.as_ref().is_some_and(|c| Arc::ptr_eq(c, new));
        let Some(context) = context.filter(|new| !is_seen(new)) else {
            return;
        };
        self.context = Some(Arc::clone(context));
        let (mut scope, own) = (name_scope(context), &self.program.scope.actor);
        match own.definer {
            Some(_) => scope.actor.clone_from(own),
            None => scope.actor.exempt = own.exempt,
        }
        scope.lends_rows = self.program.scope.lends_rows;
        scope.is_verbatim = false;
        if scope != *self.scope {
            self.scope = Arc::new(scope);
            self.scopes.renamed += 1;
        }
    }

    /// The transaction's catalogue under the procedure's search path.
    pub fn scoped(&self, catalog: &Arc<Catalog>) -> Arc<Catalog> {
        catalog.scoped(&self.scope)
    }

    /// The code of statement number `n` of `body`.
    pub fn statement(
        &mut self,
        catalog: &Arc<Catalog>,
        body: &LateBody,
        n: usize,
        frame: &[Value],
    ) -> Result<Option<Arc<Code>>> {
        let (statement, cache) = &body.statements[n];
        let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
        let renamed = self.scopes.renamed;
        let holds = |it: &Assignment| self.scopes.shape_in(it.record, frame) == it.shape;
        if let Some(cached) = &*cache
            && cached.shapes.iter().all(holds)
            && cached.renamed == renamed
            && cached.dependencies.hold_in(catalog)
        {
            return Ok(cached.code.clone());
        }
        let catalog = self.scoped(catalog);
        let mut compiler = Compiler::new(&catalog, &self.program.def);
        compiler.scopes = std::mem::take(&mut self.scopes);
        let records = compiler.scopes.follow(frame);
        compiler.scopes.levels.clone_from(&body.levels);
        compiler.enclosing.clone_from(&body.enclosing);
        compiler.outs.clone_from(&self.program.outs);
        compiler.shape = self.program.shape.clone();
        (compiler.handling, compiler.targets) = (body.handling, self.targets);
        let compile = || kernel_base::meter::unmetered(|| compiler.statement(statement));
        let (code, dependencies) = Dependencies::record(&catalog, compile);
        (self.scopes, self.targets) = (compiler.scopes, compiler.targets);
        let code = code?.map(Arc::new);
        let mut shapes = self.scopes.assignments.relied_on();
        // A record that the statement declares starts anew at each run.
        shapes.retain(|it| it.record < records);
        *cache = Some(Compiled {
            code: code.clone(),
            dependencies,
            renamed,
            shapes,
        });
        Ok(code)
    }

    /// Where the columns of a row that EXECUTE has produced go.
    pub fn places(&mut self, targets: &[Variable], columns: &[Field]) -> Result<RowTarget> {
        self.scopes.places(targets, columns)
    }

    /// 42804 unless the procedure returns rows with these columns.
    pub fn check_result(&self, columns: &[Field]) -> Result<()> {
        let types: Vec<_> = columns.iter().map(|column| column.of.base).collect();
        super::results::check_row(&self.program.def, &types)
    }
}
