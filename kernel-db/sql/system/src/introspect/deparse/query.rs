//! The query of a view. One SELECT over tables, views and joins with ON is laid out as PostgreSQL
//! does it. Any other query is printed as it is stored.

use sqlparser::ast::{
    self, Distinct, Expr, GroupByExpr, JoinConstraint, JoinOperator, LimitClause, OrderByKind,
    SelectItem, SetExpr, TableFactor,
};

use super::super::model::Class;
use super::{Printer, bare, literal};
use kernel_sql_engine::catalog::{Catalog, ColumnDef, Relation, View};
use kernel_sql_syntax::print::{has_marks, standard_text};
use kernel_sql_syntax::{ident, object_name};
use kernel_sql_types::DataType;
use kernel_sql_types::quote::quoted_identifier;

pub(in super::super) fn view(catalog: &Catalog, view: &View, pretty: bool) -> String {
    // The layout does not know the parser's marks.
    let is_plain = parse(view).is_some_and(|query| !has_marks(&query.to_string()));
    let text = is_plain.then(|| laid_out(catalog, view, pretty));
    let text = text
        .flatten()
        .unwrap_or_else(|| standard_text(stored(view)));
    format!(" {text};")
}

/// The stored query. A column that was named by the view's column list, or renamed, needs a list.
fn stored(view: &View) -> String {
    let names = view.columns.iter().map(|c| quoted_identifier(&c.name));
    let names = names.collect::<Vec<_>>().join(", ");
    match has_own_names(view) {
        true => view.query.clone(),
        false => format!("SELECT {names} FROM ({}) AS query({names})", view.query),
    }
}

fn has_own_names(view: &View) -> bool {
    let Some(query) = parse(view) else {
        return true;
    };
    let mut body = &*query.body;
    while let SetExpr::SetOperation { left, .. } = body {
        body = left;
    }
    let SetExpr::Select(select) = body else {
        return false;
    };
    let is_named = |(item, column): (&SelectItem, &ColumnDef)| match item {
        SelectItem::ExprWithAlias { alias, .. } => ident(alias) == column.name,
        SelectItem::UnnamedExpr(Expr::Function(call)) => {
            object_name(&call.name).is_ok_and(|(_, name)| name == column.name)
        }
        SelectItem::UnnamedExpr(e) => column_name(e).as_ref() == Some(&column.name),
        _ => false,
    };
    select.projection.iter().zip(&view.columns).all(is_named)
}

fn parse(view: &View) -> Option<Box<ast::Query>> {
    kernel_sql_syntax::parser::parse_query(&view.query).ok()
}

fn column_name(e: &Expr) -> Option<String> {
    match bare(e) {
        Expr::Identifier(name) => Some(ident(name)),
        Expr::CompoundIdentifier(parts) => parts.last().map(ident),
        _ => None,
    }
}

/// Joins associate to the left, so parentheses around the leading ones mean nothing.
fn flatten(item: &mut ast::TableWithJoins) {
    while let TableFactor::NestedJoin {
        table_with_joins,
        alias: None,
    } = &item.relation
    {
        let mut inner = ast::TableWithJoins::clone(table_with_joins);
        inner.joins.append(&mut item.joins);
        *item = inner;
    }
}

fn laid_out(catalog: &Catalog, view: &View, pretty: bool) -> Option<String> {
    let mut query = parse(view)?;
    if let SetExpr::Select(select) = &mut *query.body {
        select.from.iter_mut().for_each(flatten);
    }
    let SetExpr::Select(select) = &*query.body else {
        return None;
    };
    let has_more = query.with.is_some() || query.fetch.is_some() || !query.locks.is_empty();
    if has_more || !select.named_window.is_empty() {
        return None;
    }
    let mut printer = Printer::over(catalog, None, pretty);
    for item in &select.from {
        for factor in [&item.relation]
            .into_iter()
            .chain(item.joins.iter().map(|j| &j.relation))
        {
            let (class, alias) = relation(catalog, factor)?;
            let columns = match class.relation {
                Relation::Table(table) => &table.columns[..],
                Relation::View(view) => &view.columns[..],
                _ => return None,
            };
            let alias = alias.unwrap_or_else(|| class.name.to_string());
            printer.relations.push((Some(alias), columns));
        }
    }
    if !select.from.is_empty() {
        let items: Vec<String> = select.from.iter().map(ToString::to_string).collect();
        printer.from = format!("FROM {}", items.join(", "));
    }
    let outputs: Vec<_> = select
        .projection
        .iter()
        .map(|item| match item {
            SelectItem::UnnamedExpr(expr) => Some((expr, column_name(expr))),
            SelectItem::ExprWithAlias { expr, alias } => Some((expr, Some(ident(alias)))),
            _ => None,
        })
        .collect::<Option<_>>()?;
    let select = Select {
        printer,
        select,
        outputs,
    };
    Some(select.head(view)? + &select.from()? + &select.conditions()? + &select.tail(&query)?)
}

/// The relation of a plain FROM item, and its alias.
fn relation<'a>(catalog: &'a Catalog, factor: &TableFactor) -> Option<(Class<'a>, Option<String>)> {
    let TableFactor::Table {
        name,
        alias,
        args: None,
        sample: None,
        ..
    } = factor
    else {
        return None;
    };
    if alias.as_ref().is_some_and(|a| !a.columns.is_empty()) {
        return None;
    }
    let (schema, name) = object_name(name).ok()?;
    let class = Class::of(
        catalog,
        catalog.readable_relation(schema.as_deref(), &name)?,
    );
    Some((class, alias.as_ref().map(|alias| ident(&alias.name))))
}

struct Select<'a> {
    printer: Printer<'a>,
    select: &'a ast::Select,
    /// The expressions of the select list, and the names by which ORDER BY may refer to them.
    outputs: Vec<(&'a Expr, Option<String>)>,
}

impl Select<'_> {
    fn head(&self, view: &View) -> Option<String> {
        let distinct = match &self.select.distinct {
            None => "",
            Some(Distinct::Distinct) => "DISTINCT ",
            Some(_) => return None,
        };
        let item = |((e, _), column): (&(&Expr, _), &ColumnDef)| {
            let text = match literal::is_untyped(bare(e)) {
                true => self
                    .printer
                    .cast(e, DataType::Unknown, column.data_type, None),
                false => self.printer.expr(e),
            };
            match column_name(e).as_ref() == Some(&column.name) {
                true => text.text,
                false => format!("{} AS {}", text.text, quoted_identifier(&column.name)),
            }
        };
        let items: Vec<String> = self.outputs.iter().zip(&view.columns).map(item).collect();
        Some(format!("SELECT {distinct}{}", items.join(",\n    ")))
    }

    fn factor(&self, factor: &TableFactor) -> Option<String> {
        let (class, alias) = relation(self.printer.catalog, factor)?;
        let name = class.shown_name(self.printer.catalog);
        Some(match alias.filter(|alias| alias != class.name) {
            Some(alias) => format!("{name} {}", quoted_identifier(&alias)),
            None => name,
        })
    }

    fn joined(&self, item: &ast::TableWithJoins) -> Option<String> {
        use JoinOperator::{CrossJoin, FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
        let mut text = self.factor(&item.relation)?;
        let enclose = |text: String| match self.printer.pretty {
            true => text,
            false => format!("({text})"),
        };
        for join in &item.joins {
            let (words, constraint) = match &join.join_operator {
                Join(constraint) | Inner(constraint) => ("JOIN", constraint),
                Left(constraint) | LeftOuter(constraint) => ("LEFT JOIN", constraint),
                Right(constraint) | RightOuter(constraint) => ("RIGHT JOIN", constraint),
                FullOuter(constraint) => ("FULL JOIN", constraint),
                CrossJoin(constraint) => ("CROSS JOIN", constraint),
                _ => return None,
            };
            let on = match constraint {
                JoinConstraint::On(e) => format!(" ON {}", enclose(self.printer.expr(e).text)),
                JoinConstraint::None => String::new(),
                _ => return None,
            };
            let right = self.factor(&join.relation)?;
            text = enclose(format!("{text}\n     {words} {right}{on}"));
        }
        Some(text)
    }

    fn from(&self) -> Option<String> {
        let items = self.select.from.iter().map(|item| self.joined(item));
        let items: Vec<String> = items.collect::<Option<_>>()?;
        Some(match items.is_empty() {
            true => String::new(),
            false => format!("\n   FROM {}", items.join(",\n    ")),
        })
    }

    /// An item of GROUP BY or ORDER BY, which may name an output column or give its number.
    fn key(&self, e: &Expr, prefers_output: bool) -> Option<String> {
        let output = match (e, literal::number(e)) {
            (_, Some(number)) => Some(
                self.outputs
                    .get(number.parse::<usize>().ok()?.checked_sub(1)?)?,
            ),
            (Expr::Identifier(name), _) => {
                let name = ident(name);
                let is_output = prefers_output || self.printer.column(&name).is_none();
                let found = self
                    .outputs
                    .iter()
                    .find(|(_, own)| own.as_ref() == Some(&name));
                if found.is_none() && self.printer.column(&name).is_none() {
                    return None;
                }
                found.filter(|_| is_output)
            }
            (Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_), _) => return None,
            _ => None,
        };
        let e = bare(output.map_or(e, |(e, _)| *e));
        let text = self.printer.expr(e).text;
        match e {
            Expr::Value(_) => None,
            _ if column_name(e).is_some() => Some(text),
            _ => Some(format!("({text})")),
        }
    }

    fn conditions(&self) -> Option<String> {
        let mut text = String::new();
        if let Some(condition) = &self.select.selection {
            text += &format!("\n  WHERE {}", self.printer.expr(condition).text);
        }
        let GroupByExpr::Expressions(keys, _) = &self.select.group_by else {
            return None;
        };
        if !keys.is_empty() {
            let keys = keys.iter().map(|key| self.key(key, false));
            text += &format!(
                "\n  GROUP BY {}",
                keys.collect::<Option<Vec<_>>>()?.join(", ")
            );
        }
        if let Some(condition) = &self.select.having {
            text += &format!("\n HAVING {}", self.printer.expr(condition).text);
        }
        Some(text)
    }

    fn tail(&self, query: &ast::Query) -> Option<String> {
        let mut text = String::new();
        if let Some(order) = &query.order_by {
            let OrderByKind::Expressions(keys) = &order.kind else {
                return None;
            };
            let keys = keys.iter().map(|key| {
                let order = match (
                    key.options.sort == Some(ast::OrderBySort::Desc),
                    key.options.nulls_first,
                ) {
                    (false, Some(true)) => " NULLS FIRST",
                    (false, _) => "",
                    (true, Some(false)) => " DESC NULLS LAST",
                    (true, _) => " DESC",
                };
                Some(self.key(&key.expr, true)? + order)
            });
            text += &format!(
                "\n  ORDER BY {}",
                keys.collect::<Option<Vec<_>>>()?.join(", ")
            );
        }
        match &query.limit_clause {
            None => {}
            Some(LimitClause::LimitOffset { limit, offset, .. }) => {
                let offset = offset.as_ref().map(|offset| &offset.value);
                for (word, count) in [("OFFSET", offset), ("LIMIT", limit.as_ref())] {
                    text.extend(count.map(|e| format!("\n {word} {}", self.printer.expr(e).text)));
                }
            }
            Some(_) => return None,
        }
        Some(text)
    }
}
