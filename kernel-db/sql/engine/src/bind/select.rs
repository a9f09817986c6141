//! SELECT: its list, grouping and ordering.

use sqlparser::ast::{self, SelectItem};

use super::named_windows::NamedWindows;
use super::names::column_name;
use super::outer_rows::may_have_outer_join;
use super::record_fields::expanded_record;
use super::scope::Scope;
use super::select_plan::Bound;
use super::set_call::Allowed;
use super::{Aggregates, Binder, Typed};
use crate::DataType;
use crate::plan::{Expr, Query, SortKey};
use crate::prepare::Column;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::{ident, object_name};
use kernel_sql_types::letters::Collation;

/// Columns of one result.
pub const COLUMNS_MAX: usize = 1_664;

/// The type and the modifier that an entry of a select list goes into.
pub(super) type Target = (DataType, Option<u32>);

/// A select list before grouping and sorting.
pub(super) struct Selected {
    pub project: Vec<Expr>,
    pub columns: Vec<Column>,
}

impl Binder<'_> {
    pub(super) fn select(
        &mut self,
        select: &ast::Select,
        order: &[ast::OrderByExpr],
        limited: bool,
    ) -> Result<Query> {
        if select.into.is_some() {
            return Err(Error::unsupported("SELECT INTO").hint("use INSERT INTO ... SELECT"));
        }
        if select.projection.is_empty() && select.from.is_empty() {
            return Err(match select.distinct {
                None | Some(ast::Distinct::All) => {
                    Error::unsupported("an empty select list without FROM")
                }
                Some(_) => Error::syntax("SELECT DISTINCT needs a select list"),
            });
        }
        if select.qualify.is_some() {
            return Err(Error::unsupported("QUALIFY").hint("put the SELECT into FROM"));
        }
        // Of this SELECT, and of none that it holds.
        let types = std::mem::take(&mut self.target_types);
        self.scopes.push(Scope {
            aggregates: Some(self.aggregates.len()),
            ..Scope::default()
        });
        self.aggregates.push(Aggregates {
            named_windows: NamedWindows::new(&select.named_window),
            ..Aggregates::default()
        });
        let bound = self.select_in_scope(select, order, limited, &types);
        let c_columns = self.scopes.pop().map(|scope| scope.c_results);
        self.aggregates.pop();
        bound.map(|query| Query { c_columns, ..query })
    }

    /// With the name of a place where no aggregates are allowed, or none; gives the one before.
    pub(super) fn forbid(&mut self, place: Option<&'static str>) -> Option<&'static str> {
        let level = self.aggregates.last_mut()?;
        std::mem::replace(&mut level.forbidden, place)
    }

    fn select_in_scope(
        &mut self,
        select: &ast::Select,
        order: &[ast::OrderByExpr],
        limited: bool,
        types: &[Target],
    ) -> Result<Query> {
        if may_have_outer_join(&select.from) {
            let scope = self.scope()?;
            scope.note_row_names(select);
            order.iter().for_each(|key| scope.note_row_names(key));
        }
        self.forbid(Some("FROM"));
        let mut from = self.from(&select.from)?;
        self.forbid(Some("WHERE"));
        if let Some(selection) = &select.selection {
            let bound = self.expr(selection)?;
            let condition = self.condition(bound, "WHERE");
            let condition =
                condition.map_err(|e| self.at(e, super::position::start_of(selection)))?;
            from.conditions.extend(condition.conjuncts());
        }
        self.forbid(None);
        self.allow_set_calls(Allowed::InList);
        let mut selected = self.select_list(&select.projection, types)?;
        self.allow_set_calls(Allowed::InKeys);
        self.forbid(Some("GROUP BY"));
        let group_by = self.group_by(select, &selected)?;
        for (entry, _) in group_by.fixed_entries() {
            // A literal that becomes a key can no longer take its type from the statement around it.
            let column = &mut selected.columns[entry];
            let key = Typed::new(selected.project[entry].clone(), column.data_type);
            column.data_type = self.settle(key)?.data_type;
        }
        self.forbid(None);
        self.forbid_windows(Some("window functions are not allowed in HAVING"));
        let having = match &select.having {
            Some(having) => {
                let bound = self.without_set_call(|b| b.expr(having))?;
                Some(self.condition(bound, "HAVING")?)
            }
            None => None,
        };
        self.forbid_windows(None);
        let distinct = matches!(select.distinct, Some(ast::Distinct::Distinct));
        if distinct {
            (0..selected.columns.len()).try_for_each(|at| selected.check_comparable(at))?;
        }
        let sort = self.sort_keys(order, &mut selected, distinct)?;
        let distinct_on = match &select.distinct {
            Some(ast::Distinct::On(list)) => self.distinct_on(list, &mut selected, &sort)?,
            _ => Vec::new(),
        };
        self.window_definitions()?;
        let bound = Bound {
            from,
            selected,
            group_by,
            having,
            distinct,
            distinct_on,
            sort,
        };
        let planned = self.plan_select(bound, limited);
        planned.map_err(|error| self.at_ungrouped(error, select))
    }

    /// Types of the whole row of FROM.
    pub(super) fn row_types(&mut self) -> Result<Vec<DataType>> {
        let columns = self.scope()?.tables.iter().flat_map(|t| &t.columns);
        Ok(columns.map(|(_, data_type)| *data_type).collect())
    }

    /// `types`: what unknown literals and parameters become, by their place; they may stay unknown.
    fn select_list(&mut self, items: &[SelectItem], types: &[Target]) -> Result<Selected> {
        let mut selected = Selected {
            project: Vec::new(),
            columns: Vec::new(),
        };
        for item in items {
            self.note_star(item);
            self.collation = Collation::Default;
            match item {
                SelectItem::Wildcard(_) => {
                    if self.scope()?.tables.is_empty() {
                        return Err(Error::syntax(
                            "SELECT * with no tables specified is not valid",
                        ));
                    }
                    let columns = self.wildcard(None)?;
                    self.add_columns(&mut selected, columns)?;
                }
                SelectItem::QualifiedWildcard(
                    ast::SelectItemQualifiedWildcardKind::ObjectName(name),
                    _,
                ) => {
                    if let Some(fields) = self.spread(name) {
                        for field in &fields {
                            let bound = self.expr(field)?;
                            self.add_column(&mut selected, bound, column_name(field), types)?;
                        }
                        continue;
                    }
                    let (_, table) = object_name(name)?;
                    let columns = self.wildcard(Some(&table));
                    let columns =
                        columns.map_err(|e| self.at(e, kernel_sql_syntax::name_span(name)))?;
                    self.add_columns(&mut selected, columns)?;
                }
                SelectItem::UnnamedExpr(e) => {
                    if !self.authority.is_stored {
                        super::interval::refuse_unit_as_alias(e)?;
                    }
                    if let Some(record) = expanded_record(e) {
                        for (name, field) in self.all_fields(record)? {
                            self.add_column(&mut selected, field, name, types)?;
                        }
                        continue;
                    }
                    let bound = self.expr(e)?;
                    self.add_column(&mut selected, bound, column_name(e), types)?;
                }
                SelectItem::ExprWithAlias { expr, alias } => {
                    let bound = self.expr(expr)?;
                    self.add_column(&mut selected, bound, ident(alias), types)?;
                }
                other => return Err(Error::unsupported(format!("select item {other}"))),
            }
        }
        if selected.columns.len() > COLUMNS_MAX {
            return Err(Error::new(
                sqlstate::TOO_MANY_COLUMNS,
                format!("target lists can have at most {COLUMNS_MAX} entries"),
            ));
        }
        Ok(selected)
    }

    /// Adds the columns of a `*`.
    fn add_columns(&mut self, selected: &mut Selected, columns: Selected) -> Result<()> {
        for (expr, at) in columns.project.iter().zip(selected.columns.len()..) {
            if self.is_c_column(expr) {
                self.scope()?.c_results.push(at);
            }
        }
        selected.append(columns);
        Ok(())
    }

    fn add_column(
        &mut self,
        selected: &mut Selected,
        bound: Typed,
        name: String,
        types: &[Target],
    ) -> Result<()> {
        let bound = match types.get(selected.columns.len()) {
            Some((DataType::Unknown, _)) => bound,
            Some(&(to, modifier)) if bound.data_type == DataType::Unknown => {
                let literal = super::coerce::with_fields(bound, to, modifier)?;
                Typed::new(self.assign(literal, to, None)?, to)
            }
            _ => self.settle(bound)?,
        };
        if std::mem::take(&mut self.collation).is_c() {
            self.scope()?.c_results.push(selected.columns.len());
        }
        selected.project.push(bound.expr);
        selected.columns.push(Column {
            name,
            data_type: bound.data_type,
        });
        Ok(())
    }

    /// RETURNING: like a select list over the current scope.
    pub(super) fn returning(
        &mut self,
        items: Option<&[SelectItem]>,
    ) -> Result<(Option<Vec<Expr>>, Vec<Column>)> {
        let Some(items) = items else {
            return Ok((None, Vec::new()));
        };
        let selected = self.select_list(items, &[])?;
        Ok((Some(selected.project), selected.columns))
    }

    /// The columns of `*`, or of `table.*`.
    fn wildcard(&mut self, table: Option<&str>) -> Result<Selected> {
        let named = if let Some(alias) = table {
            let Some(named) = self.columns_of_alias(alias)? else {
                let message = format!("missing FROM-clause entry for table \"{alias}\"");
                return Err(Error::new(sqlstate::UNDEFINED_TABLE, message));
            };
            self.check_is_no_record(alias)?;
            named
        } else {
            let scope = self.scope()?;
            let visible = scope.columns.iter().filter(|c| c.visible);
            scope
                .closed
                .require_open(visible.clone().map(|c| c.place))?;
            visible.map(|c| (c.name.clone(), c.value(0))).collect()
        };
        let split = |(name, Typed { expr, data_type })| (expr, Column { name, data_type });
        let (project, columns) = named.into_iter().map(split).unzip();
        Ok(Selected { project, columns })
    }

    /// Sort keys as places of the projected row; expressions that are not selected become hidden columns.
    fn sort_keys(
        &mut self,
        order: &[ast::OrderByExpr],
        selected: &mut Selected,
        distinct: bool,
    ) -> Result<Vec<SortKey>> {
        let mut sort = Vec::with_capacity(order.len());
        for key in order {
            let position = match self.sort_position(&key.expr, selected)? {
                Some(position) => position,
                None => {
                    let bound = self.expr(&key.expr)?;
                    let expr = self.key(bound)?;
                    let place = selected.place_of(expr);
                    if distinct && place >= selected.columns.len() {
                        return Err(Error::new(
                            sqlstate::INVALID_COLUMN_REFERENCE,
                            "for SELECT DISTINCT, ORDER BY expressions must appear in select list",
                        ));
                    }
                    place
                }
            };
            selected.check_comparable(position)?;
            sort.push(sort_key(position, &key.options));
        }
        Ok(sort)
    }

    /// DISTINCT ON: places of its expressions, which ORDER BY must begin with.
    fn distinct_on(
        &mut self,
        list: &[ast::Expr],
        selected: &mut Selected,
        sort: &[SortKey],
    ) -> Result<Vec<usize>> {
        let mut places: Vec<usize> = Vec::with_capacity(list.len());
        for e in list {
            let place = match self.sort_position(e, selected)? {
                Some(place) => place,
                None => {
                    let bound = self.expr(e)?;
                    let expr = self.key(bound)?;
                    selected.place_of(expr)
                }
            };
            selected.check_comparable(place)?;
            if !places.contains(&place) {
                places.push(place);
            }
        }
        let mut leading: Vec<usize> = Vec::new();
        for key in sort {
            let new = !leading.contains(&key.column);
            if new && !places.contains(&key.column) && leading.len() < places.len() {
                return Err(Error::new(
                    sqlstate::INVALID_COLUMN_REFERENCE,
                    "SELECT DISTINCT ON expressions must match initial ORDER BY expressions",
                ));
            }
            if new {
                leading.push(key.column);
            }
        }
        Ok(places)
    }

    /// A value that rows are sorted or grouped by.
    pub(super) fn key(&mut self, bound: Typed) -> Result<Expr> {
        let bound = self.settle(bound)?;
        check_comparable(bound.data_type).map(|()| bound.expr)
    }

    /// A position or the name of an output column.
    fn sort_position(&mut self, e: &ast::Expr, selected: &Selected) -> Result<Option<usize>> {
        if let ast::Expr::Identifier(id) = e {
            let name = ident(id);
            let mut matching = selected
                .columns
                .iter()
                .enumerate()
                .filter(|(_, c)| c.name == name);
            let first = matching.next().map(|(i, _)| i);
            if let (Some(first), Some((second, _))) = (first, matching.next())
                && selected.project[first] != selected.project[second]
            {
                return Err(self.at(
                    Error::new(
                        sqlstate::AMBIGUOUS_COLUMN,
                        format!("ORDER BY \"{name}\" is ambiguous"),
                    ),
                    id.span,
                ));
            }
            return Ok(first);
        }
        ordinal(e, selected.columns.len()).map_err(|error| self.at(error, ast::Spanned::span(e)))
    }
}

/// 42883 for a type without equality and order, such as json.
pub(super) fn check_comparable(data_type: DataType) -> Result<()> {
    if data_type.is_ordered() {
        return Ok(());
    }
    let message = format!("could not identify an equality operator for type {data_type}");
    Err(Error::new(sqlstate::UNDEFINED_FUNCTION, message))
}

impl Selected {
    pub(super) fn check_comparable(&self, place: usize) -> Result<()> {
        let column = self.columns.get(place);
        column.map_or(Ok(()), |column| check_comparable(column.data_type))
    }

    fn append(&mut self, other: Selected) {
        self.project.extend(other.project);
        self.columns.extend(other.columns);
    }

    /// Where the expression is, as a hidden column if it is not selected.
    fn place_of(&mut self, expr: Expr) -> usize {
        let found = self.project.iter().position(|other| *other == expr);
        found.unwrap_or_else(|| {
            self.project.push(expr);
            self.project.len() - 1
        })
    }
}

/// `ORDER BY 2`: the place of a column, from 0.
pub(super) fn ordinal(e: &ast::Expr, columns: usize) -> Result<Option<usize>> {
    let ast::Expr::Value(ast::ValueWithSpan {
        value: ast::Value::Number(digits, _),
        ..
    }) = e
    else {
        return Ok(None);
    };
    match digits.parse::<usize>() {
        Ok(n) if (1..=columns).contains(&n) => Ok(Some(n - 1)),
        _ => Err(Error::new(
            sqlstate::INVALID_COLUMN_REFERENCE,
            format!("ORDER BY position {digits} is not in select list"),
        )),
    }
}

pub(super) fn sort_key(column: usize, options: &ast::OrderByOptions) -> SortKey {
    let desc = options.sort == Some(ast::OrderBySort::Desc);
    SortKey {
        column,
        desc,
        nulls_first: options.nulls_first.unwrap_or(desc),
    }
}
