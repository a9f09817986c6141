//! Binding: names become places, types are settled, conditions are made ready for the planner.
//!
//! Types follow PostgreSQL: a string literal or an untyped parameter is `Unknown` until its surroundings say what it is.
//! The binder keeps a stack of scopes, one per query level; a name found further out becomes an `Expr::Outer`.

mod access;
mod aggregate;
mod arguments;
mod array;
mod as_of;
mod assignments;
mod between;
mod branch;
mod call;
mod calls;
mod closed;
mod coerce;
mod composites;
mod conflict;
pub mod constants;
mod ddl;
mod do_block;
mod domains;
mod element_assignment;
mod equalities;
mod explain;
mod expr;
mod from;
mod group;
mod grouping_sets;
mod inline;
mod interval;
mod join;
mod lists;
mod merge;
mod named_windows;
mod names;
mod nested_join;
mod notation;
mod outer_rows;
mod policies;
mod position;
mod printing;
mod procedure_call;
mod purpose;
mod query;
mod record_fields;
mod recursive;
mod row_locks;
mod rows;
mod rules;
mod run_once;
mod scope;
mod select;
mod select_plan;
mod session;
mod set_call;
mod set_function;
pub mod stored;
mod stored_names;
mod subquery;
mod system;
mod system_columns;
mod table_function;
mod tid_lookup;
mod transition;
pub mod view;
mod window;
mod window_frame;
mod with_writes;
mod write;

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use sqlparser::ast::{self, Statement};
use sqlparser::tokenizer::Span;

use super::catalog::{Catalog, Dependencies, Table};
use super::functions::READ_TIME;
use super::plan::{AggregateCall, Expr, Plan, WindowCall, sites};
use super::prepare::{Column, Kind, Name, ParamScope, Prepared, PreparedExpr};
use super::variants::Variants;
use super::{DataType, Value};
pub use as_of::stamp;
pub use branch::{merged_rules, select_guard};
pub use call::namesakes::is_built_in_name;
pub use coerce::{cast_expr, spelled_out};
pub use domains::{domain_check, domain_rules};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::is_do;
use kernel_sql_syntax::long_lists::{Condensed, condense};
use kernel_sql_syntax::{ident, parser, walk};
use kernel_sql_types::letters::Collation;
use named_windows::NamedWindows;
pub use names::column_name;
pub use policies::policy_condition;
pub use printing::Printing;
pub use procedure_call::output_arguments;
use recursive::Cte;
pub use rules::{
    Definition, action_rules, bind_default, bind_definition, column_defaults, table_rules,
};
use scope::Scope;
pub use transition::transition_name;

/// How deep queries and expressions may nest.
const DEPTH_MAX: usize = 200;
/// Free stack for binding one level. In an unoptimised build, `DEPTH_MAX` levels do not fit into
/// the stack of a thread.
const LEVEL_STACK_BYTES: usize = 256 << 10;

/// Most nodes of a plan beside those that the text is long enough for. What BETWEEN, a comparison of rows and WITH hold is
/// bound more than once, so that each of them within another makes twice as many.
const NODES_MAX: usize = 200_000;
/// Nodes for each byte of the text.
const NODES_PER_BYTE: usize = 4;
const NODES_PER_RESERVATION: usize = 1 << 13;
/// The planner copies an expression into keys and routes, after the binder has made it.
const COPIED_NODE_BYTES: usize = 3 * size_of::<Expr>();
/// A shorter statement with long lists is parsed again after an error, to find its position.
const LOCATED_BYTES_MAX: usize = 1 << 20;

/// An expression and its type.
#[derive(Clone, Debug)]
struct Typed {
    expr: Expr,
    data_type: DataType,
}

impl Typed {
    fn new(expr: Expr, data_type: DataType) -> Self {
        Self { expr, data_type }
    }
}

/// Aggregates and window functions met while a query level is bound.
#[derive(Default)]
struct Aggregates {
    calls: Vec<AggregateCall>,
    call_positions: calls::Positions<AggregateCall>,
    /// Where aggregates are not allowed, the name of the place.
    forbidden: Option<&'static str>,
    windows: Vec<WindowCall>,
    window_positions: calls::Positions<WindowCall>,
    /// Where window functions are not allowed but aggregates are, the message that says so.
    no_windows: Option<&'static str>,
    named_windows: NamedWindows,
    /// What the windows of the WINDOW clause are made of.
    defined: Vec<Expr>,
    set_calls: set_call::SetCalls,
    /// The arguments of each call of GROUPING.
    groupings: Vec<Vec<Expr>>,
}

pub(super) struct Binder<'a> {
    catalog: &'a Arc<Catalog>,
    text: Option<&'a str>,
    /// The long lists that were cut out of `text`.
    condensed: Option<&'a Condensed<'a>>,
    params: Vec<Option<DataType>>,
    names: &'a HashMap<String, Name>,
    /// Over `names`.
    columns_win: bool,
    positional: Vec<usize>,
    /// `$n` beyond the known ones makes a new parameter.
    growable: bool,
    /// Parameters whose values are known.
    fixed: Vec<(usize, Value)>,
    scopes: Vec<Scope>,
    aggregates: Vec<Aggregates>,
    ctes: Vec<Cte>,
    /// For the next query that refers to itself.
    next_working: usize,
    depth: usize,
    /// Nodes that the plan may still get.
    nodes_left: usize,
    /// Nodes that it has.
    nodes: usize,
    writes: bool,
    /// Ids of the functions and sequences that were named.
    uses: Vec<u32>,
    /// The settings that its casts to strings depend on.
    printing: Printing,
    /// The same for the fields of its row constructors, if they were cast.
    printing_of_rows: Printing,
    /// While the literals of a definition are rewritten.
    literals: Option<Box<constants::Literals>>,
    /// The function of the last call that was bound, if its body has replaced the call.
    inlined_call: Option<u32>,
    /// Set in a CALL statement.
    procedure: Option<procedure_call::Called>,
    /// That of the operands of the node being bound.
    collation: Collation,
    /// Of the columns that the next SELECT's rows go into.
    target_types: Vec<select::Target>,
    /// While a view is being defined.
    resolved: Option<Box<view::Resolved>>,
    /// The query of a view is being bound.
    in_view: bool,
    /// The SELECT being bound has a locking clause.
    locks_rows: bool,
    /// That SELECT or a query around it has one.
    is_under_locks: bool,
    authority: access::Authority,
    /// As `Prepared::hides_rows`.
    hides_rows: bool,
    /// As `Prepared::system_relations`.
    system_relations: Vec<Arc<Table>>,
}

/// Prepares the one statement in `text`.
pub fn prepare_text(
    catalog: &Arc<Catalog>,
    text: &str,
    types: &[Option<DataType>],
) -> Result<Prepared> {
    prepare_variant(catalog, text, types, &[])
}

/// As [`prepare_text`], with constants in the place of some parameters.
pub fn prepare_variant(
    catalog: &Arc<Catalog>,
    text: &str,
    types: &[Option<DataType>],
    fixed: &[(usize, Value)],
) -> Result<Prepared> {
    bind_text(catalog, text, types, |binder| binder.fixed = fixed.to_vec())
}

/// Plans a statement without privileges or policies, to learn its columns. It must not be run.
pub fn describe_text(catalog: &Arc<Catalog>, text: &str) -> Result<Prepared> {
    bind_text(catalog, text, &[], |binder| {
        binder.authority.is_unchecked = true
    })
}

fn bind_text(
    catalog: &Arc<Catalog>,
    text: &str,
    types: &[Option<DataType>],
    configure: impl Fn(&mut Binder<'_>),
) -> Result<Prepared> {
    for declared in types
        .iter()
        .flatten()
        .filter(|own| matches!(own.scalar(), DataType::Domain(_)))
    {
        if !domain_check(catalog, *declared)?.is_empty() {
            return Err(Error::unsupported("a parameter of a constrained domain")
                .hint("declare the base type, and cast the parameter"));
        }
    }
    let whole = || bind_parsed(catalog, (text, None), types, &configure);
    let Some(condensed) = condense(text) else {
        return whole();
    };
    bind_parsed(catalog, (text, Some(&condensed)), types, &configure).or_else(|error| {
        let marker_errors = [sqlstate::SYNTAX_ERROR, sqlstate::UNDEFINED_PARAMETER];
        if text.len() <= LOCATED_BYTES_MAX || marker_errors.contains(&error.sqlstate()) {
            return whole();
        }
        Err(parser::without_position(error))
    })
}

fn bind_parsed(
    catalog: &Arc<Catalog>,
    (text, condensed): (&str, Option<&Condensed<'_>>),
    types: &[Option<DataType>],
    configure: &dyn Fn(&mut Binder<'_>),
) -> Result<Prepared> {
    let mut statements = parser::parse_request(condensed.map_or(text, |own| &own.text))?;
    if condensed.is_some() && statements.iter().any(|own| own.statement.is_ddl()) {
        // SELECT INTO is bound when it runs.
        return bind_parsed(catalog, (text, None), types, configure);
    }
    if statements.len() > 1 {
        return Err(Error::syntax(
            "cannot insert multiple commands into a prepared statement",
        ));
    }
    let names = HashMap::new();
    let mut binder = Binder::new(catalog, types.to_vec(), &names, (0..types.len()).collect());
    binder.text = Some(text);
    binder.growable = true;
    binder.condensed = condensed;
    binder.nodes_left += condensed.map_or(0, |_| text.len() * NODES_PER_BYTE);
    configure(&mut binder);
    match statements.pop() {
        Some(parsed) => {
            let as_of = match &parsed.as_of {
                Some(time) => Some(binder.as_of(time)?),
                None => None,
            };
            let mut prepared = binder.syntax(&parsed.statement, &parsed.text)?;
            let reads = matches!(prepared.kind, Kind::Select | Kind::Explain) && !prepared.writes;
            if as_of.is_some() && !reads {
                return Err(Error::syntax(
                    "AS OF SYSTEM TIME is only allowed in a read-only SELECT",
                ));
            }
            prepared.as_of = as_of;
            Ok(prepared)
        }
        None => Ok(binder.finish(Kind::Empty, Plan::Nothing, Vec::new())),
    }
}

pub fn prepare_expression(
    catalog: &Arc<Catalog>,
    expr: &ast::Expr,
    scope: &ParamScope,
    want: Option<DataType>,
) -> Result<PreparedExpr> {
    let mut binder = Binder::over(catalog, scope);
    let bound = binder.expr(expr)?;
    let (mut expr, data_type) = match want {
        Some(want) => (binder.assign(bound, want, None)?, want),
        None => {
            let bound = binder.settle(bound)?;
            (bound.expr, bound.data_type)
        }
    };
    let mut found = sites::Found::new(binder.catalog);
    found.expr(&expr);
    let (routing, writes) = found.finish();
    expr.fold();
    Ok(PreparedExpr {
        data_type,
        expr,
        code: OnceLock::new(),
        routing,
        writes: writes || binder.writes,
    })
}

/// What the catalogue may keep: no subquery, and no `'now'` that [`constants`] could not fix.
fn lasting(expr: Expr, place: &str) -> Result<Expr> {
    system_columns::refuse_in(&expr, place)?;
    let mut names_time = false;
    expr.walk(&mut |e| {
        names_time |= matches!(e, Expr::Function { function, .. } if function.name == READ_TIME);
    });
    if names_time {
        let what = format!("a relative time such as 'now' in a {place}");
        return Err(Error::unsupported(what).hint("write now()"));
    }
    match expr.has_subquery() {
        true => Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            format!("cannot use subquery in {place}"),
        )),
        false => Ok(expr),
    }
}

impl<'a> Binder<'a> {
    fn new(
        catalog: &'a Arc<Catalog>,
        params: Vec<Option<DataType>>,
        names: &'a HashMap<String, Name>,
        positional: Vec<usize>,
    ) -> Self {
        // A parameter that is declared as `unknown` takes the type of its surroundings.
        let declared = |param: Option<DataType>| {
            param
                .filter(|t| *t != DataType::Unknown)
                .map(|t| catalog.base_type(t))
        };
        Self {
            catalog,
            text: None,
            condensed: None,
            nodes: 0,
            params: params.into_iter().map(declared).collect(),
            names,
            columns_win: false,
            positional,
            growable: false,
            fixed: Vec::new(),
            scopes: Vec::new(),
            aggregates: Vec::new(),
            ctes: Vec::new(),
            next_working: 0,
            depth: 0,
            nodes_left: NODES_MAX,
            writes: false,
            uses: Vec::new(),
            printing: Printing::default(),
            printing_of_rows: Printing::default(),
            literals: None,
            inlined_call: None,
            procedure: None,
            collation: Collation::Default,
            target_types: Vec::new(),
            resolved: None,
            in_view: false,
            locks_rows: false,
            is_under_locks: false,
            authority: access::Authority::default(),
            hides_rows: false,
            system_relations: Vec::new(),
        }
    }

    /// A binder whose parameters are `scope`'s slots.
    pub(crate) fn over(catalog: &'a Arc<Catalog>, scope: &'a ParamScope) -> Self {
        let (types, positional) = (scope.types.clone(), scope.positional.clone());
        Self {
            columns_win: scope.columns_win,
            ..Self::new(catalog, types, &scope.names, positional)
        }
    }

    fn at(&self, error: Error, span: Span) -> Error {
        parser::locate(error, self.text, span)
    }

    /// Binds one level deeper into the statement; 54001 when it is nested too deeply.
    fn nested<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth >= DEPTH_MAX {
            return Err(Error::new(
                sqlstate::STATEMENT_TOO_COMPLEX,
                "stack depth limit exceeded: the statement is nested too deeply",
            ));
        }
        self.count(1)?;
        self.depth += 1;
        let bound = stacker::maybe_grow(LEVEL_STACK_BYTES, 8 * LEVEL_STACK_BYTES, || bind(self));
        self.depth -= 1;
        bound
    }

    /// 54001 when the plan has far more nodes than the text.
    fn count(&mut self, nodes: usize) -> Result<()> {
        let left = self.nodes_left.checked_sub(nodes);
        self.nodes_left = left.ok_or_else(|| {
            let message =
                "statement is too complex: its nested expressions expand to too many nodes";
            Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
        })?;
        self.reserve(nodes)
    }

    /// Announces the memory of a plan that has `nodes` more.
    fn reserve(&mut self, nodes: usize) -> Result<()> {
        self.nodes += nodes;
        if self.nodes % NODES_PER_RESERVATION < nodes {
            kernel_base::meter::reserve(self.nodes * COPIED_NODE_BYTES)?;
        }
        Ok(())
    }

    pub(crate) fn statement(mut self, statement: &Statement, own_text: &str) -> Result<Prepared> {
        self.nodes_left += own_text.len() * NODES_PER_BYTE;
        check_databases(self.catalog, statement)?;
        if let Some(on_relation) = self.through_view(statement)? {
            return self.statement(&on_relation, "");
        }
        match statement {
            Statement::Query(_)
            | Statement::Insert(_)
            | Statement::Update(_)
            | Statement::Delete(_)
            | Statement::Merge(_) => {
                let bound = match statement {
                    Statement::Query(query) => self.top_query(query),
                    Statement::Merge(merge) => self.merge(merge, Vec::new()),
                    write => self.write(write),
                };
                let (kind, plan, columns) = bound.map_err(|e| self.at_quoted(e, statement))?;
                Ok(self.finish(kind, plan, columns))
            }
            Statement::Explain {
                statement,
                analyze,
                options,
                ..
            } => self.explain(statement, *analyze, options.as_deref().unwrap_or_default()),
            Statement::CreateFunction(create) if is_do(create) => self.do_block(create),
            Statement::Call(call) => self.call_statement(call),
            Statement::NOTIFY { channel, payload } => self.notify(channel, payload.as_deref()),
            other => {
                let command = session::command(other)?;
                Ok(self.finish(Kind::Session(command), Plan::Nothing, Vec::new()))
            }
        }
    }

    fn finish(self, kind: Kind, mut plan: Plan, columns: Vec<Column>) -> Prepared {
        let mut found = sites::Found::new(self.catalog);
        found.plan(&plan);
        let calls = found.calls;
        let is_plain_write = plan.changes_rows() && found.callees.is_empty();
        let snapshot = plan.plan_visibility(&found, self.catalog);
        let decisive = std::mem::take(&mut found.decisive);
        let text = self.text.filter(|_| self.growable);
        let (routing, writes) = found.finish();
        plan.fold();
        plan.skip_unused_columns();
        plan.note_wanted();
        let writes =
            writes || self.writes || matches!(kind, Kind::Insert | Kind::Update | Kind::Delete);
        Prepared {
            params: self
                .params
                .iter()
                .map(|t| t.unwrap_or(DataType::Text))
                .collect(),
            columns,
            kind,
            version: self.catalog.version,
            catalog: Arc::clone(self.catalog),
            effects: plan.effects(),
            plan,
            code: OnceLock::new(),
            taped_code: OnceLock::new(),
            snapshot,
            variants: text.and_then(|text| Variants::of(text, decisive)),
            has_home: routing.home().is_some(),
            routing,
            writes,
            as_of: None,
            system_relations: self.system_relations,
            ddl: None,
            dependencies: Dependencies::default(),
            has_waited: AtomicBool::new(false),
            inlined_call: self.inlined_call,
            output_positions: Vec::new(),
            hides_rows: self.hides_rows,
            is_plain_read: !writes && !calls,
            is_plain_write,
            is_large: false,
            cost: Default::default(),
        }
    }
}

/// 0A000 if the statement names a relation of another database.
fn check_databases(catalog: &Catalog, statement: &Statement) -> Result<()> {
    let found = walk::relations(statement, |name| {
        let database = name.0.iter().rev().nth(2).and_then(|part| part.as_ident());
        match database.map(|database| catalog.check_database(&ident(database))) {
            Some(Err(error)) => ControlFlow::Break(error),
            _ => ControlFlow::Continue(()),
        }
    });
    found.break_value().map_or(Ok(()), Err)
}
