//! The constants of stored definitions.
//!
//! The catalogue stores a definition as SQL text, and every session binds that text again. A literal
//! such as `'01/02/2024'` or `'now'` would then mean something else in each. DDL therefore rewrites
//! it to a text that no setting changes, such as `'2024-01-02'`. Renaming the label of an enum
//! rewrites literals in the same way.
//!
//! Only the binder knows the type of a literal. [`rewrite`] binds the text once, and the binder
//! reports each literal that it gives a type.
//!
//! The same pass adds the schema to a call of a user's function that has a built-in name.
//!
//! Earlier releases stored literals as they were written. The binder reads those under the
//! settings of their database. One that names the current time, or that does not parse there, is
//! still read by each session.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, VisitMut};
use sqlparser::tokenizer::Location;

use super::Binder;
use super::scope::Scope;
use crate::cast::{self, CastContext, Session};
use crate::catalog::{Catalog, FunctionDef, Object, Table};
use crate::prepare::ParamScope;
use crate::time::style;
use crate::{Category, DataType, Value, text};
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql_syntax::print::query_text;
use kernel_sql_syntax::{name_span, object_name, parser, walk};

/// What a stored text is, and so what its names mean.
#[derive(Clone, Copy)]
pub enum Place<'t> {
    /// A view or a policy.
    Query,
    /// The query of a function whose body was written as `RETURN expression`.
    Body(&'t FunctionDef),
    /// An expression over the table's columns.
    Row(&'t Table),
    /// The same, whose value is assigned to this type.
    Value(&'t Table, DataType),
    /// A condition over NEW and OLD.
    Trigger(&'t Table),
}

/// A change of literals.
pub trait Edit {
    /// False spares the binding of a text without other literals.
    fn may_change(&self, literal: &str) -> bool;
    /// True for a new definition, whose calls of users' functions with built-in names need a schema.
    fn is_new(&self) -> bool {
        false
    }
    /// The new text of a literal of this type, if it changes.
    fn change(&mut self, catalog: &Catalog, literal: &str, of: DataType) -> Result<Option<String>>;
}

/// Makes literals independent of the session. It reads them under this thread's settings.
pub struct Fix {
    /// The time for `now` and `today`. Without it, a literal that cannot be read stays as it is.
    pub now_us: Option<i64>,
}

impl Edit for Fix {
    fn may_change(&self, literal: &str) -> bool {
        may_be_time(literal)
    }

    fn is_new(&self) -> bool {
        self.now_us.is_some()
    }

    fn change(&mut self, catalog: &Catalog, literal: &str, of: DataType) -> Result<Option<String>> {
        if !depends_on_session(catalog, literal, of) {
            return Ok(None);
        }
        let value = match read(catalog, literal, of, self.now_us) {
            Err(_) if self.now_us.is_none() => return Ok(None),
            value => value?,
        };
        let _defaults = style::enter(None);
        Ok(text::to_text(&value))
    }
}

/// False if the text is certainly no date or time.
pub fn may_be_time(literal: &str) -> bool {
    let lower = literal.to_ascii_lowercase();
    let words = ["now", "today", "tomorrow", "yesterday"];
    lower.bytes().filter(u8::is_ascii_digit).count() > 1 || words.iter().any(|w| lower.contains(w))
}

/// The value of a literal under this thread's settings.
pub fn read(catalog: &Catalog, literal: &str, of: DataType, now: Option<i64>) -> Result<Value> {
    let session = Some(Session { catalog, now });
    cast::cast_in(&literal.into(), of, CastContext::Explicit, session)
}

/// True if reading a literal consults the session's settings or the current time.
pub fn depends_on_session(catalog: &Catalog, literal: &str, of: DataType) -> bool {
    let may_hold_time = of.scalar().category() == Category::DateTime || of.scalar().is_composite();
    may_hold_time && style::if_independent(|| read(catalog, literal, of, None)).is_none()
}

/// Applies the settings with which the connections of the catalogue's database begin.
pub fn enter_database_settings(catalog: &Catalog) -> style::Scope {
    let settings = catalog.current_database().into_iter();
    let settings = settings.flat_map(|database| &database.settings);
    let lower_case = |(name, value): (&String, &String)| (name.to_lowercase(), value.clone());
    style::enter(Some(&Context {
        settings: settings.map(lower_case).collect(),
        ..Context::default()
    }))
}

/// The string literals that a binder has met.
#[derive(Default)]
pub(super) struct Literals {
    /// By the address of the text, which a literal keeps until it gets a type. Holding the text
    /// keeps the address from being used again.
    untyped: HashMap<usize, (Arc<str>, Location)>,
    typed: HashMap<Location, DataType>,
    /// The schemas of the called functions that have a built-in name.
    schemas: HashMap<Location, String>,
}

impl Binder<'_> {
    /// A string literal of the statement's text.
    pub(super) fn string_literal(&mut self, text: &str, at: Location) -> Value {
        let text: Arc<str> = text.into();
        if let Some(literals) = &mut self.literals
            && !self.authority.is_stored
        {
            literals
                .untyped
                .insert(text.as_ptr().addr(), (Arc::clone(&text), at));
        }
        Value::Text(text)
    }

    /// Notes the type of a literal. Returns its value if an earlier release has stored it unfixed.
    pub(super) fn typed_constant(&mut self, text: &str, of: DataType) -> Option<Value> {
        if let Some(literals) = &mut self.literals
            && let Some((_, at)) = literals.untyped.get(&text.as_ptr().addr())
            && !of.is_string()
        {
            literals.typed.entry(*at).or_insert(of);
        }
        if !self.authority.is_stored || !depends_on_session(self.catalog, text, of) {
            return None;
        }
        let _settings = enter_database_settings(self.catalog);
        read(self.catalog, text, of, None).ok()
    }

    /// Notes the function that the call at this position means.
    pub(super) fn note_namesake(&mut self, def: &FunctionDef, at: Location) {
        if let Some(literals) = &mut self.literals
            && def.options.follows_built_in
            && !self.authority.is_stored
        {
            literals
                .schemas
                .insert(at, self.catalog.schema_name(&def.meta).to_string());
        }
    }

    fn bind_at(&mut self, expr: &ast::Expr, place: Place<'_>) -> Result<()> {
        match place {
            Place::Query | Place::Body(_) => Ok(()),
            Place::Row(table) => self.over_table(table, &table.name, expr).map(drop),
            Place::Value(table, to) => {
                let bound = self.over_table(table, &table.name, expr)?;
                self.assign(bound, to, None).map(drop)
            }
            Place::Trigger(table) => {
                let row = |name: &str| Scope::of(Self::target_scope(table, name.to_owned(), 0));
                self.scopes.extend([row("old"), row("new")]);
                self.expr(expr).map(drop)
            }
        }
    }
}

/// Calls `visit` with the position and the text of each string literal. It returns a new text.
fn edit_literals(
    tree: &mut impl VisitMut,
    mut visit: impl FnMut(Location, &str) -> Result<Option<String>>,
) -> Result<bool> {
    use ast::Value as V;
    let mut is_changed = false;
    let flow = walk::expressions_mut(tree, |expr| {
        let literal = match expr {
            ast::Expr::Value(literal) => literal,
            ast::Expr::TypedString(typed) => &mut typed.value,
            _ => return ControlFlow::Continue(()),
        };
        let text = match &literal.value {
            V::SingleQuotedString(s) | V::EscapedStringLiteral(s) | V::UnicodeStringLiteral(s) => s,
            V::DollarQuotedString(quoted) => &quoted.value,
            _ => return ControlFlow::Continue(()),
        };
        match visit(literal.span.start, text) {
            Ok(Some(new)) if new != *text => {
                // The parser's printer takes two quotes in a row for an escaped one.
                literal.value = if new.contains('\'') {
                    V::EscapedStringLiteral(new)
                } else {
                    V::SingleQuotedString(new)
                };
                is_changed = true;
            }
            Ok(_) => {}
            Err(error) => return ControlFlow::Break(error),
        }
        ControlFlow::Continue(())
    });
    flow.break_value().map_or(Ok(is_changed), Err)
}

/// Returns true if `edit` has changed the tree.
fn rewrite_tree<T: VisitMut>(
    catalog: &Catalog,
    scope: &ParamScope,
    tree: &mut T,
    bind: impl FnOnce(&mut Binder<'_>, &T) -> Result<()>,
    edit: &mut dyn Edit,
) -> Result<bool> {
    let mut may_change = false;
    edit_literals(tree, |_, literal| {
        may_change |= edit.may_change(literal);
        Ok(None)
    })?;
    if edit.is_new() {
        walk::function_names(tree, |name| {
            if let Ok((None, name)) = object_name(name) {
                let named = catalog.functions_named(&name);
                may_change |= named.iter().any(|def| def.options.follows_built_in);
            }
        });
    }
    if !may_change {
        return Ok(false);
    }
    let shared = Arc::new(catalog.clone());
    let positional = scope.positional.clone();
    let mut binder = Binder::new(&shared, scope.types.clone(), &scope.names, positional);
    binder.columns_win = scope.columns_win;
    binder.authority.is_unchecked = true;
    binder.literals = Some(Box::default());
    // The caller binds the text again, and reports its errors with their positions.
    let _ = bind(&mut binder, tree);
    let literals = binder.literals.take().unwrap_or_default();
    let mut is_changed = edit_literals(tree, |at, literal| match literals.typed.get(&at) {
        Some(of) => edit.change(catalog, literal, *of),
        None => Ok(None),
    })?;
    walk::function_names(tree, |name| {
        let schema = literals.schemas.get(&name_span(name).start);
        if let Some(schema) = schema.filter(|_| edit.is_new() && name.0.len() == 1) {
            let schema = super::stored::identifier(schema);
            name.0.insert(0, ast::ObjectNamePart::Identifier(schema));
            is_changed = true;
        }
    });
    Ok(is_changed)
}

/// Changes the literals of a stored text.
pub fn rewrite(
    catalog: &Catalog,
    text: &mut String,
    place: Place<'_>,
    edit: &mut dyn Edit,
) -> Result<()> {
    if !text.contains(['\'', '$', '(']) {
        return Ok(());
    }
    let scope = match place {
        Place::Body(def) => ParamScope::of_arguments(def),
        _ => ParamScope::default(),
    };
    if let Place::Query | Place::Body(_) = place {
        let bind = |binder: &mut Binder<'_>, query: &ast::Query| {
            if let Place::Body(def) = place {
                binder.target_types = vec![(def.returns.data_type, None)];
            }
            binder.query(query).map(drop)
        };
        if let Ok(mut query) = parser::parse_query(text)
            && rewrite_tree(catalog, &scope, &mut *query, bind, edit)?
        {
            *text = query_text(query.to_string());
        }
    } else if let Ok(mut expr) = parser::parse_expression(text)
        && rewrite_tree(catalog, &scope, &mut expr, |b, e| b.bind_at(e, place), edit)?
    {
        *text = expr.to_string();
    }
    Ok(())
}

/// Receives what a text belongs to, such as `check positive`, and the text with its place.
type Visit<'v> = dyn FnMut(String, &mut String, Place<'_>) -> Result<()> + 'v;

/// Calls `visit` with each stored text of an object.
pub fn definitions(object: &mut Object, visit: &mut Visit<'_>) -> Result<()> {
    let no_table = Table::default();
    match object {
        Object::Table(table) => table_definitions(&Arc::clone(table), Arc::make_mut(table), visit),
        Object::View(view) => {
            let view = Arc::make_mut(view);
            visit(format!("view {}", view.name), &mut view.query, Place::Query)
        }
        Object::Domain(def) => {
            let table = def.as_table();
            let def = Arc::make_mut(def);
            for check in &mut def.checks {
                let name = format!("check {}", check.name);
                visit(name, &mut check.expr, Place::Row(&table))?;
            }
            let place = Place::Value(&no_table, def.value.data_type);
            let mut default = def.value.default.iter_mut();
            default.try_for_each(|text| visit(format!("default of {}", def.name), text, place))
        }
        Object::Function(def)
            if def.options.has_fixed_body || def.args.iter().any(|arg| arg.default.is_some()) =>
        {
            if def.options.has_fixed_body {
                let scope = Arc::clone(def);
                let name = format!("function {}", def.name);
                visit(name, &mut Arc::make_mut(def).body, Place::Body(&scope))?;
            }
            for arg in &mut Arc::make_mut(def).args {
                if let Some(text) = &mut arg.default {
                    let place = Place::Value(&no_table, arg.data_type);
                    visit(format!("default of {}", arg.name), text, place)?;
                }
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Visits the texts of `table`. The visitor binds them over `scope`, which has the same columns.
fn table_definitions(scope: &Table, table: &mut Table, visit: &mut Visit<'_>) -> Result<()> {
    for column in &mut table.columns {
        let place = Place::Value(scope, column.data_type);
        for text in column.default.iter_mut().chain(&mut column.generated) {
            visit(format!("column {}", column.name), text, place)?;
        }
    }
    for check in &mut table.checks {
        let name = format!("check {}", check.name);
        visit(name, &mut check.expr, Place::Row(scope))?;
    }
    for index in &mut table.indexes {
        let keys = index.columns.iter_mut().flat_map(|key| &mut key.expression);
        for text in keys.chain(&mut index.predicate) {
            visit(format!("index {}", index.name), text, Place::Row(scope))?;
        }
    }
    for trigger in &mut table.triggers {
        if let Some(text) = &mut trigger.condition {
            let name = format!("trigger {}", trigger.name);
            visit(name, text, Place::Trigger(scope))?;
        }
    }
    for policy in &mut table.row_security.policies {
        let name = format!("policy {}", policy.name);
        for text in policy.texts_mut() {
            visit(name.clone(), text, Place::Query)?;
        }
    }
    let name = format!("materialized view {}", scope.name);
    let mut query = table.materialized.iter_mut().map(|view| &mut view.query);
    query.try_for_each(|text| visit(name.clone(), text, Place::Query))
}
