//! Names that a query level can see.

use std::borrow::Cow;
use std::collections::HashSet;

use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::closed::Closed;
use super::record_fields::expanded_record;
use super::rows::{with_names, with_names_unless};
use super::stored::identifier;
use super::stored_names::with_current_name;
use super::{Binder, Typed};
use crate::functions::set::Columns;
use crate::plan::Expr;
use crate::prepare::Name;
use crate::record::Record;
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::ident;
use kernel_sql_types::errors::no_column;

/// With a position behind it, this names a column that the kernel reads by itself. Such a use needs
/// no privilege. No statement can contain the name.
const BY_POSITION: &str = "\0column ";

/// The name under which generated syntax reads a table's column without a privilege.
pub(super) fn unchecked_column(position: usize) -> ast::Ident {
    ast::Ident::with_quote('"', format!("{BY_POSITION}{position}"))
}

/// The inverse of [`unchecked_column`]. A name from a statement's text has a span.
fn unchecked_position(id: &ast::Ident) -> Option<usize> {
    let position = id.value.strip_prefix(BY_POSITION)?.parse().ok();
    position.filter(|_| id.span == Span::empty())
}

/// A table of FROM under its alias.
#[derive(Clone, Debug)]
pub struct ScopeTable {
    pub alias: String,
    pub columns: Vec<(String, DataType)>,
    /// Columns that `*` shows (the others are at the end).
    pub visible: usize,
    /// First place in the row.
    pub offset: usize,
    /// The id of the stored table, if it is one.
    pub table: Option<u32>,
    /// The positions of the columns with the collation `C`.
    pub c_columns: Vec<usize>,
    /// It is on the null side of an outer join.
    pub may_be_missing: bool,
    /// A join under an alias. As in PostgreSQL, its whole row is never NULL.
    pub is_join: bool,
    /// The position of a column that is NULL only if the row is missing.
    pub witness: Option<usize>,
    /// One for each column.
    pub declarations: Vec<crate::plan::Declaration>,
}

impl ScopeTable {
    fn position(&self, column: &str) -> Option<usize> {
        let mut names = self.columns.iter().map(|(name, _)| name);
        if column.is_empty() {
            return crate::catalog::upgrade::unnamed_output(names, &self.alias);
        }
        names.position(|name| name == column)
    }

    /// The places of the columns that `*` shows.
    fn visible_places(&self) -> std::ops::Range<usize> {
        self.offset..self.offset + self.visible
    }
}

/// A column that an unqualified name or `*` can refer to.
#[derive(Clone, Debug)]
pub struct ScopeColumn {
    pub name: String,
    pub place: usize,
    /// Of FULL JOIN USING: the places that count where those before them are NULL.
    pub fallbacks: Vec<usize>,
    pub data_type: DataType,
    /// A column of JOIN USING has the common type of both sides, which the row may not have.
    pub needs_cast: bool,
    /// Part of `*`.
    pub visible: bool,
}

impl ScopeColumn {
    /// The column's value, seen from `depth` query levels further in.
    pub(super) fn value(&self, depth: usize) -> Typed {
        if self.fallbacks.is_empty() {
            return self.value_at(depth, self.place);
        }
        let places = std::iter::once(&self.place).chain(&self.fallbacks);
        let values = places.map(|place| self.value_at(depth, *place).expr);
        Typed::new(Expr::Coalesce(values.collect()), self.data_type)
    }

    fn value_at(&self, depth: usize, place: usize) -> Typed {
        let mut value = Binder::place(depth, place, self.data_type);
        if self.needs_cast {
            value.expr = Expr::Cast {
                expr: Box::new(value.expr),
                to: self.data_type,
                explicit: false,
                max_len: None,
                keeps_slot: self.data_type.is_int(),
            };
        }
        value
    }
}

/// One query level.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    pub tables: Vec<ScopeTable>,
    /// In the order of `*`. JOIN USING merges and reorders them.
    pub columns: Vec<ScopeColumn>,
    /// How many names have resolved to this level, from subqueries too.
    pub references: usize,
    /// Of a SELECT, its index in `Binder::aggregates`.
    pub aggregates: Option<usize>,
    /// Places of records, each with its fields.
    pub records: Vec<(usize, Columns)>,
    /// First places of the functions in FROM whose alias stands for their only column.
    pub scalars: Vec<usize>,
    /// By alias, the field names of a table's whole row, where they differ from its column aliases.
    pub row_names: Vec<(String, Vec<String>)>,
    /// The aliases of `JOIN ... USING (...) AS alias`, each with the merged columns.
    pub join_aliases: Vec<(String, Vec<ScopeColumn>)>,
    /// The entries of the select list with the collation `C`.
    pub c_results: Vec<usize>,
    /// If FROM has an outer join, the names that may stand for a whole row.
    pub row_references: Vec<String>,
    /// A join may put tables on its null side after they were added.
    pub has_later_outer_join: bool,
    /// While an ON clause is bound: the position in `columns` of its join's first column.
    pub join_start: usize,
    /// The places that the role may not read. No merged column is among them.
    pub closed: Closed,
}

impl Scope {
    /// A level with one table.
    pub fn of(table: ScopeTable) -> Self {
        let mut scope = Self::default();
        scope.add(table);
        scope
    }

    /// Adds a table whose columns need no qualifier.
    pub fn add(&mut self, table: ScopeTable) {
        for (i, (name, data_type)) in table.columns.iter().enumerate() {
            self.columns.push(ScopeColumn {
                name: name.clone(),
                place: table.offset + i,
                fallbacks: Vec::new(),
                data_type: *data_type,
                needs_cast: false,
                visible: i < table.visible,
            });
        }
        self.tables.push(table);
    }

    /// Adds the names of `other`, whose row continues this one. Returns the place where it begins.
    pub fn append(&mut self, mut other: Scope) -> usize {
        let offset = self.width();
        let merged = other.join_aliases.iter_mut().flat_map(|(_, merged)| merged);
        let columns = other.columns.iter_mut().chain(merged);
        let columns = columns.flat_map(|c| c.fallbacks.iter_mut().chain([&mut c.place]));
        let places = columns.chain(other.tables.iter_mut().map(|table| &mut table.offset));
        let places = places.chain(other.records.iter_mut().map(|(place, _)| place));
        places
            .chain(&mut other.scalars)
            .for_each(|place| *place += offset);
        self.tables.extend(other.tables);
        self.columns.extend(other.columns);
        self.records.extend(other.records);
        self.scalars.extend(other.scalars);
        self.row_names.extend(other.row_names);
        self.join_aliases.extend(other.join_aliases);
        self.closed.append(other.closed, offset);
        offset
    }

    /// Whether a table or a join has this alias.
    pub fn has_alias(&self, alias: &str) -> bool {
        self.tables.iter().any(|table| table.alias == alias)
            || self.join_aliases.iter().any(|(name, _)| name == alias)
    }

    pub fn width(&self) -> usize {
        self.tables.last().map_or(0, |t| t.offset + t.columns.len())
    }

    /// The column of an unqualified name; 42702 if there are several. In an ON clause, a column of
    /// the join hides those of the earlier tables.
    fn find(&self, name: &str) -> Result<Option<&ScopeColumn>> {
        let joined = &self.columns[self.join_start..];
        let is_joined = joined.iter().any(|c| c.name == name);
        let columns = if is_joined { joined } else { &self.columns };
        let mut named = columns.iter().filter(|c| c.name == name);
        match (named.next(), named.next()) {
            (found, None) => Ok(found),
            (_, Some(_)) => {
                let message = format!("column reference \"{name}\" is ambiguous");
                Err(Error::new(sqlstate::AMBIGUOUS_COLUMN, message))
            }
        }
    }

    /// The table with this alias; 42P09 if there are two, as when a table is named `excluded`.
    fn table(&self, alias: &str) -> Result<Option<&ScopeTable>> {
        let mut named = self.tables.iter().filter(|t| t.alias == alias);
        match (named.next(), named.next()) {
            (found, None) => Ok(found),
            (_, Some(_)) => {
                let message = format!("table reference \"{alias}\" is ambiguous");
                Err(Error::new(sqlstate::AMBIGUOUS_ALIAS, message))
            }
        }
    }
}

impl Binder<'_> {
    pub(super) fn scope(&mut self) -> Result<&mut Scope> {
        self.scopes
            .last_mut()
            .ok_or_else(|| Error::internal("no query level"))
    }

    pub(super) fn place(depth: usize, column: usize, data_type: DataType) -> Typed {
        let expr = if depth == 0 {
            Expr::Column(column)
        } else {
            Expr::Outer { depth, column }
        };
        Typed::new(with_current_name(expr, data_type), data_type)
    }

    fn slot_type(&self, slot: usize) -> DataType {
        let declared = self.params.get(slot).copied().flatten();
        declared.unwrap_or(DataType::Unknown)
    }

    /// A field of a record variable.
    fn record_field(&self, slot: usize) -> Typed {
        let data_type = self.slot_type(slot);
        Typed::new(with_current_name(Expr::Param(slot), data_type), data_type)
    }

    /// A variable of the procedure.
    fn variable(&self, name: &str) -> Option<Typed> {
        Some(match self.names.get(name)? {
            // A field of a trigger's OLD is a stored value.
            Name::Slot(slot) if name.contains('.') => self.record_field(*slot),
            Name::Slot(slot) => Typed::new(Expr::Param(*slot), self.slot_type(*slot)),
            Name::Transition(..) => return None,
            Name::Row(row) if row.fields.is_empty() => {
                Typed::new(Expr::Const(Value::Null), DataType::Record)
            }
            Name::Row(row) => {
                let values = row.fields.iter().map(|(_, at)| self.record_field(*at).expr);
                let may_be_null = match row.mark {
                    Some(slot) => Expr::IsBool {
                        expr: Box::new(Expr::Param(slot)),
                        want: true,
                        negated: true,
                    },
                    None => Expr::Const(Value::Bool(false)),
                };
                let column = |(name, slot): &(String, usize)| (name.clone(), self.slot_type(*slot));
                with_names_unless(
                    Expr::Row(values.collect()),
                    Record::describing(row.fields.iter().map(column).collect(), row.row_type)
                        .with_modifiers(row.modifiers.iter().copied()),
                    may_be_null,
                )
            }
        })
    }

    /// An unqualified name: a column of the nearest level that has it, or a variable; both is 42702 as in PostgreSQL.
    pub(super) fn name(&mut self, id: &ast::Ident) -> Result<Typed> {
        let name = ident(id);
        self.note_column(id);
        let column = self.column(&name).map_err(|e| self.at(e, id.span))?;
        let variable = self.variable(&name);
        // Users' columns and variables may have the names of system columns, and then hide them.
        if variable.is_none()
            && column
                .as_ref()
                .is_none_or(|own| own.data_type == DataType::Tid)
            && let Some(found) = self.system_column(None, &name)?
        {
            return Ok(found);
        }
        match (column, variable) {
            (Some(found), Some(_)) if self.columns_win => Ok(found),
            (Some(_), Some(_)) => Err(self.at(either(&name), id.span)),
            (Some(found), None) | (None, Some(found)) => Ok(found),
            (None, None) => match (id.quote_style, name.as_str()) {
                // The parser does not know these two as functions without parentheses.
                (None, "current_role") => self.builtin("current_user", Vec::new()),
                (None, "current_schema") => self.builtin("current_schema", Vec::new()),
                _ => Err(self.at(no_column(&name), id.span)),
            },
        }
    }

    /// The nearest column of this name, or else the whole row of the nearest table of this name.
    fn column(&mut self, name: &str) -> Result<Option<Typed>> {
        for (depth, scope) in self.scopes.iter_mut().rev().enumerate() {
            if let Some(column) = scope.find(name)? {
                scope.closed.require_open([column.place])?;
                let value = column.value(depth);
                scope.references += 1;
                return Ok(Some(value));
            }
        }
        self.whole_row(name)
    }

    pub(super) fn whole_row(&mut self, name: &str) -> Result<Option<Typed>> {
        if let Some(merged) = self.merged_columns(name) {
            let fields = merged
                .into_iter()
                .map(|(name, value)| ((name, value.data_type), value.expr));
            let (names, fields) = fields.unzip();
            return Ok(Some(with_names(
                Expr::Row(fields),
                Record::describing(names, None),
            )));
        }
        let found = self.readable_table(name)?;
        let found = found.map(|(depth, table)| (depth, table.clone()));
        Ok(found.map(|(depth, table)| {
            let scope = &self.scopes[self.scopes.len() - 1 - depth];
            if scope.scalars.contains(&table.offset) {
                return Self::place(depth, table.offset, table.columns[0].1);
            }
            let names: Vec<String> = match scope.row_names.iter().find(|(alias, _)| alias == name) {
                Some((_, names)) => names.clone(),
                None => {
                    let visible = table.columns[..table.visible].iter();
                    visible.map(|column| column.0.clone()).collect()
                }
            };
            let fields = (0..table.visible)
                .map(|i| Self::place(depth, table.offset + i, table.columns[i].1).expr);
            let columns = names
                .into_iter()
                .zip(table.columns.iter().map(|own| own.1))
                .collect();
            let is_missing = match table.witness.filter(|_| table.may_be_missing) {
                Some(at) => Expr::IsNull {
                    expr: Box::new(Self::place(depth, table.offset + at, DataType::Bool).expr),
                    negated: false,
                },
                None => Expr::Const(Value::Bool(table.may_be_missing)),
            };
            with_names_unless(
                Expr::Row(fields.collect()),
                Record::describing(columns, table.table)
                    .with_modifiers(table.declarations.iter().map(|declared| declared.modifier)),
                is_missing,
            )
        }))
    }

    /// The columns of `alias.*`, from the nearest level that has the alias.
    pub(super) fn columns_of_alias(&mut self, alias: &str) -> Result<Option<Vec<(String, Typed)>>> {
        if let Some(merged) = self.merged_columns(alias) {
            return Ok(Some(merged));
        }
        Ok(self.readable_table(alias)?.map(|(depth, table)| {
            let visible = table.columns[..table.visible].iter().zip(table.offset..);
            visible
                .map(|((name, of), place)| (name.clone(), Self::place(depth, place, *of)))
                .collect()
        }))
    }

    /// The columns of USING, if the nearest use of this alias names a join.
    fn merged_columns(&mut self, alias: &str) -> Option<Vec<(String, Typed)>> {
        let mut levels = self.scopes.iter_mut().rev().enumerate();
        let (depth, scope) = levels.find(|(_, scope)| scope.has_alias(alias))?;
        let (_, merged) = scope.join_aliases.iter().find(|(name, _)| name == alias)?;
        scope.references += 1;
        Some(
            merged
                .iter()
                .map(|c| (c.name.clone(), c.value(depth)))
                .collect(),
        )
    }

    /// As `nearest_table`, for a use of all its columns. 42501 if one of them is closed.
    fn readable_table(&mut self, alias: &str) -> Result<Option<(usize, &ScopeTable)>> {
        let Some((depth, table, closed)) = self.nearest_table(alias)? else {
            return Ok(None);
        };
        closed.require_open(table.visible_places())?;
        Ok(Some((depth, table)))
    }

    /// The nearest table with this alias, how many levels further out it is, and the closed places
    /// of that level.
    fn nearest_table(&mut self, alias: &str) -> Result<Option<(usize, &ScopeTable, &Closed)>> {
        for (depth, scope) in self.scopes.iter_mut().rev().enumerate() {
            if scope.table(alias)?.is_some() {
                scope.references += 1;
                let scope = &*scope;
                let table = scope.table(alias)?;
                return Ok(table.map(|table| (depth, table, &scope.closed)));
            }
        }
        Ok(None)
    }

    /// `table.column`, `record.field` or `label.variable`; what two of them have is 42702 as in PostgreSQL.
    pub(super) fn qualified_name(&mut self, parts: &[ast::Ident]) -> Result<Typed> {
        let names: Vec<String> = parts.iter().map(ident).collect();
        let (Some(column), Some(table)) =
            (names.last(), names.len().checked_sub(2).map(|i| &names[i]))
        else {
            return Err(Error::syntax("a name is missing"));
        };
        let place = self.column_of(table, column, parts.last().and_then(unchecked_position));
        let place = place.map_err(|e| self.at(e, parts[0].span))?;
        let variable = self.variable(&names.join("."));
        let owner = names[..names.len() - 1].join(".");
        let variable = match variable
            .is_none()
            .then(|| self.variable(&owner))
            .flatten()
            .filter(|own| own.data_type.is_composite())
        {
            Some(row) if place.is_none() => Some(self.select_field(row, &parts[parts.len() - 1])?),
            _ => variable,
        };
        if let (Some(None), None) = (&place, &variable)
            && let Some(found) = self.system_column(Some(table), column)?
        {
            return Ok(found);
        }
        let record = self.names.get(&owner);
        let error = match (place, variable, record) {
            (Some(Some(found)), Some(_), _) if self.columns_win => return Ok(found),
            (Some(Some(_)), Some(_), _) => either(&names.join(".")),
            (Some(Some(found)), None, None | Some(Name::Slot(_) | Name::Transition(..))) => {
                return Ok(found);
            }
            (_, Some(variable), _) => return Ok(variable),
            (_, None, Some(Name::Row(row))) => match row.fields.is_empty() {
                true => Error::new(
                    sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("record \"{table}\" is not assigned yet"),
                ),
                false => {
                    let message = format!("record \"{table}\" has no field \"{column}\"");
                    Error::new(sqlstate::UNDEFINED_COLUMN, message)
                }
            },
            (Some(None), ..) => {
                self.refuse_call_as_field(column, DataType::Record)?;
                let message = format!("column {table}.{column} does not exist");
                Error::new(sqlstate::UNDEFINED_COLUMN, message)
            }
            (None, ..) => {
                let message = format!("missing FROM-clause entry for table \"{table}\"");
                Error::new(sqlstate::UNDEFINED_TABLE, message)
            }
        };
        Err(self.at(error, parts[0].span))
    }

    /// The column of the nearest table of that name: none without such a table, none in it without such a column.
    /// `unchecked` is the position of a column that needs no privilege.
    fn column_of(
        &mut self,
        table: &str,
        column: &str,
        unchecked: Option<usize>,
    ) -> Result<Option<Option<Typed>>> {
        if let Some(merged) = self.merged_columns(table) {
            let found = merged.into_iter().find(|(name, _)| name == column);
            return Ok(Some(found.map(|(_, value)| value)));
        }
        let Some((depth, found, closed)) = self.nearest_table(table)? else {
            return Ok(None);
        };
        let position = unchecked.or_else(|| found.position(column));
        let Some(at) = position.filter(|at| *at < found.columns.len()) else {
            return Ok(Some(None));
        };
        let place = found.offset + at;
        if unchecked.is_none() {
            closed.require_open([place])?;
        }
        Ok(Some(Some(Self::place(depth, place, found.columns[at].1))))
    }

    /// For `name.*` of a record variable that no table hides: its fields, as `name.field`.
    pub(super) fn spread(&self, name: &ast::ObjectName) -> Option<Vec<ast::Expr>> {
        let [ast::ObjectNamePart::Identifier(record)] = &name.0[..] else {
            return None;
        };
        let own = ident(record);
        let is_hidden = self
            .scopes
            .iter()
            .any(|scope| !matches!(scope.table(&own), Ok(None)));
        let fields: Vec<String> = match self.names.get(&own).filter(|_| !is_hidden)? {
            Name::Row(row) => {
                let names = row.fields.iter().map(|(name, _)| name);
                // `record.field` reaches only the first of two fields with one name.
                let distinct = std::collections::HashSet::<_>::from_iter(names.clone());
                if row.fields.is_empty() || distinct.len() < row.fields.len() {
                    return None;
                }
                names.cloned().collect()
            }
            Name::Transition(..) => return None,
            Name::Slot(slot) => {
                let of = self.params[*slot].filter(|own| own.is_composite())?;
                self.columns_of(of)
                    .ok()?
                    .into_iter()
                    .map(|own| own.0)
                    .collect()
            }
        };
        let field = |field| {
            ast::Expr::CompoundIdentifier(vec![record.clone(), ast::Ident::with_quote('"', field)])
        };
        Some(fields.into_iter().map(field).collect())
    }

    /// The values of a row of VALUES, with each `record.*` spread.
    pub(super) fn spread_all<'e>(&mut self, row: &'e [ast::Expr]) -> Result<Cow<'e, [ast::Expr]>> {
        let is_star = |e: &ast::Expr| {
            matches!(e, ast::Expr::QualifiedWildcard(..)) || expanded_record(e).is_some()
        };
        if !row.iter().any(is_star) {
            return Ok(Cow::Borrowed(row));
        }
        let mut values = Vec::new();
        for value in row {
            if let Some(record) = expanded_record(value) {
                let field = |(name, _)| ast::Expr::CompoundFieldAccess {
                    root: Box::new(ast::Expr::Nested(Box::new(record.clone()))),
                    access_chain: vec![ast::AccessExpr::Dot(ast::Expr::Identifier(
                        ast::Ident::with_quote::<String>('"', name),
                    ))],
                };
                values.extend(self.all_fields(record)?.into_iter().map(field));
            } else if let ast::Expr::QualifiedWildcard(name, _) = value
                && let Some(fields) = self.spread_star(name)?
            {
                values.extend(fields);
            } else {
                values.push(value.clone());
            }
        }
        Ok(Cow::Owned(values))
    }

    /// For `name.*` in VALUES: the fields of a record variable, or the columns of a table.
    fn spread_star(&mut self, name: &ast::ObjectName) -> Result<Option<Vec<ast::Expr>>> {
        // CREATE VIEW spreads each star. One that is left in stored text means the whole row.
        if self.in_view {
            return Ok(None);
        }
        if let Some(fields) = self.spread(name) {
            return Ok(Some(fields));
        }
        let (_, alias) = kernel_sql_syntax::object_name(name)?;
        let Some(columns) = self.columns_of_alias(&alias)? else {
            return Ok(None);
        };
        let mut names = HashSet::new();
        if !columns.iter().all(|(column, _)| names.insert(column)) {
            let what = format!("{alias}.* in VALUES with two columns of one name");
            return Err(Error::unsupported(what).hint("give the columns different names"));
        }
        let qualified = |(column, _): &(String, Typed)| {
            ast::Expr::CompoundIdentifier(vec![identifier(&alias), identifier(column)])
        };
        let columns = Vec::from_iter(columns.iter().map(qualified));
        self.note_values_star(name, &columns);
        Ok(Some(columns))
    }

    /// 42702 for `name.*` where the name is a record's too.
    pub(super) fn check_is_no_record(&self, name: &str) -> Result<()> {
        match self.names.get(name) {
            Some(Name::Row(_)) => Err(either(&format!("{name}.*"))),
            _ => Ok(()),
        }
    }
}

fn either(name: &str) -> Error {
    Error::new(
        sqlstate::AMBIGUOUS_COLUMN,
        format!("column reference \"{name}\" is ambiguous"),
    )
    .detail("It could refer to either a PL/pgSQL variable or a table column.")
}
