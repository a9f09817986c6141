//! Binds the SQL text that a table's definition holds: checks, index expressions and predicates,
//! and generation expressions.

use std::collections::HashMap;
use std::sync::Arc;

use sqlparser::ast;

use super::printing::{Printing, print_by_default};
use super::scope::Scope;
use super::{Binder, Typed};
use crate::catalog::{Catalog, ColumnDef, Dependencies, Index, IndexState, Table, TriggerEvent};
use crate::functions::Volatility;
use crate::plan::{
    Assignment, BoundTrigger, ComputedIndex, Expr, Link, RowRules, Side, actions_stay_local,
};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser;

/// What a statement does to the rows of its table.
#[derive(Clone, Copy)]
pub(super) enum Writes<'a> {
    /// Inserts rows, and updates these columns on a conflict.
    Insert(&'a [Assignment]),
    Update(&'a [Assignment]),
    Delete,
}

impl Binder<'_> {
    /// The rules for a statement, with the foreign keys that it can affect.
    pub(super) fn rules(&mut self, table: &Arc<Table>, writes: Writes<'_>) -> Result<RowRules> {
        let mut rules = match writes {
            Writes::Delete => self.index_rules(table)?,
            Writes::Insert(_) | Writes::Update(_) => self.table_rules(table)?,
        };
        let assigned = match writes {
            Writes::Insert(assigned) | Writes::Update(assigned) => assigned,
            Writes::Delete => &[],
        };
        let events: &[TriggerEvent] = match writes {
            Writes::Insert([]) => &[TriggerEvent::Insert],
            Writes::Insert(_) => &[TriggerEvent::Insert, TriggerEvent::Update],
            Writes::Update(_) => &[TriggerEvent::Update],
            Writes::Delete => &[TriggerEvent::Delete],
        };
        for event in events {
            let is_assigned = |column| rules.changes(assigned, column);
            let triggers = BoundTrigger::all(self.catalog, table, *event, is_assigned)?;
            rules.triggers.extend(triggers);
        }
        // A BEFORE trigger may change any column.
        let is_rewritten = rules.has_before_row_trigger();
        let changes =
            |side: &Side| is_rewritten || side.columns.iter().any(|c| rules.changes(assigned, *c));
        let deletes = matches!(writes, Writes::Delete);
        let (mut parents, mut children) = (Vec::new(), Vec::new());
        if !deletes {
            parents = Link::outgoing(self.catalog, table)?;
            parents.retain(|link| matches!(writes, Writes::Insert(_)) || changes(&link.child));
        }
        let mut keys = table
            .indexes
            .iter()
            .filter(|index| index.unique)
            .flat_map(|i| &i.columns);
        let changes_key = table
            .primary_key
            .iter()
            .any(|c| rules.changes(assigned, *c))
            || keys.any(|key| key.position().is_some_and(|c| rules.changes(assigned, c)));
        if deletes || changes_key || is_rewritten && !assigned.is_empty() {
            children = Link::incoming(self.catalog, table)?;
            children.retain(|link| deletes || changes(&link.parent));
        }
        rules.reaches_far = !actions_stay_local(self.catalog, &children, deletes)?
            || is_rewritten && parents.iter().any(|link| !link.is_colocated());
        (rules.parents, rules.children, rules.changes_key) = (parents, children, changes_key);
        Ok(rules)
    }

    fn index_rules(&mut self, table: &Arc<Table>) -> Result<RowRules> {
        let mut rules = RowRules::of(table);
        for index in table.indexes.iter().filter(|index| !index.is_plain()) {
            rules.computed.push(self.computed_index(table, index)?);
        }
        Ok(rules)
    }

    fn table_rules(&mut self, table: &Arc<Table>) -> Result<RowRules> {
        let mut rules = self.index_rules(table)?;
        if self.catalog.writes_verbatim(table) {
            rules.modifiers.clear();
        }
        rules.payer = self.catalog.storage_payer(table);
        rules.checks = super::domain_rules(self.catalog, table)?;
        for check in &table.checks {
            let bound = self.check(table, &check.expr)?;
            rules.checks.push((check.name.clone(), bound));
        }
        for (position, column) in table.columns.iter().enumerate() {
            if let Some(text) = &column.generated {
                self.printing = Printing::default();
                let bound = self.stored(table, text)?;
                let mut value = self.assign_column(bound, column)?;
                if self.printing.bytes || self.printing.intervals {
                    print_by_default(&mut value);
                }
                rules.generated.push(Assignment::new(position, value));
            }
        }
        Ok(rules)
    }

    /// The computed indexes of `table` that a query may read.
    pub(super) fn readable_indexes(&self, table: &Table) -> Vec<ComputedIndex> {
        let ready = table
            .indexes
            .iter()
            .filter(|index| index.state == IndexState::Ready);
        // A binder of its own keeps the indexes' functions out of what the statement uses.
        let bind =
            |index| alone(self.catalog, |binder| binder.readable_index(table, index)).ok()?;
        ready
            .filter(|index| !index.is_plain())
            .filter_map(bind)
            .collect()
    }

    /// None if the statement would compute a value otherwise than the index's writers did.
    fn readable_index(&mut self, table: &Table, index: &Index) -> Result<Option<ComputedIndex>> {
        let (computed, read) =
            Dependencies::record(self.catalog, || self.computed_index(table, index));
        let computed = computed?;
        let is_default = self.catalog.scope().has_default_output;
        let printing = &self.printing;
        let differs = printing.zone || (printing.bytes || printing.intervals) && !is_default;
        Ok((!differs && index.is_read(&read, printing)).then_some(computed))
    }

    pub(super) fn computed_index(&mut self, table: &Table, index: &Index) -> Result<ComputedIndex> {
        let mut keys = Vec::with_capacity(index.columns.len());
        for key in &index.columns {
            keys.push(match &key.expression {
                Some(text) => {
                    let bound = self.stored(table, text)?;
                    let bound = self.settle(bound)?;
                    (bound.expr, bound.data_type)
                }
                None => (
                    Expr::Column(key.column),
                    table.columns[key.column].data_type,
                ),
            });
        }
        let predicate = match &index.predicate {
            _ if !index.is_written() => Some(Expr::Const(Value::Bool(false))),
            Some(text) => {
                let bound = self.stored(table, text)?;
                Some(self.condition(bound, "WHERE")?)
            }
            None => None,
        };
        let id = index.id;
        Ok(ComputedIndex {
            id,
            keys,
            predicate,
        })
    }

    /// SQL text of the catalogue as a condition over a table's columns.
    pub(super) fn check(&mut self, table: &Table, text: &str) -> Result<Expr> {
        let bound = self.stored(table, text)?;
        self.condition(bound, "CHECK")
    }

    fn stored(&mut self, table: &Table, text: &str) -> Result<Typed> {
        let expr = parser::parse_expression(text)?;
        self.as_stored(|binder| binder.over_table(table, &table.name, &expr))
    }

    /// Binds an expression that sees the columns of `table` and no query around it.
    pub(super) fn over_table(
        &mut self,
        table: &Table,
        alias: &str,
        expr: &ast::Expr,
    ) -> Result<Typed> {
        let outer = (
            std::mem::take(&mut self.scopes),
            self.text.take(),
            std::mem::take(&mut self.aggregates),
            // Variables of the procedure that writes have nothing to do with it.
            std::mem::replace(&mut self.columns_win, true),
        );
        let target = Self::target_scope(table, alias.to_string(), 0);
        self.scopes.push(Scope::of(target));
        let bound = self.expr(expr);
        (self.scopes, self.text, self.aggregates, self.columns_win) = outer;
        bound
    }

    /// The value of a column that a statement omits. The executor computes a generated one.
    pub(super) fn column_default(&mut self, column: &ColumnDef) -> Result<Expr> {
        let catalog = self.catalog;
        let Some(text) = catalog.default_of(column) else {
            return Ok(Expr::Const(Value::Null));
        };
        let bind = |own: &mut Self| own.default_value(text, column.data_type, column.max_len);
        match column.identity {
            // An identity column needs no privilege on its sequence.
            Some(_) => self.unchecked(bind),
            None => bind(self).and_then(|value| self.in_column(value, column)),
        }
    }
}

pub(super) fn alone<T>(
    catalog: &Arc<Catalog>,
    bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    bind(&mut Binder::new(
        catalog,
        Vec::new(),
        &HashMap::new(),
        Vec::new(),
    ))
}

/// The rules of a table without its foreign keys.
pub fn table_rules(catalog: &Arc<Catalog>, table: &Arc<Table>) -> Result<RowRules> {
    alone(catalog, |binder| binder.table_rules(table))
}

/// The rules for a referential action, which deletes rows or else updates the columns of `child`.
pub fn action_rules(catalog: &Arc<Catalog>, child: &Side, deletes: bool) -> Result<RowRules> {
    let table = &child.table;
    let mut rules = match deletes {
        true => alone(catalog, |binder| binder.index_rules(table))?,
        false => table_rules(catalog, table)?,
    };
    if !deletes {
        rules.parents = Link::outgoing(catalog, table)?;
    }
    rules.children = Link::incoming(catalog, table)?;
    let event = if deletes {
        TriggerEvent::Delete
    } else {
        TriggerEvent::Update
    };
    rules.triggers = BoundTrigger::all(catalog, table, event, |c| child.columns.contains(&c))?;
    Ok(rules)
}

/// The defaults of a foreign key's columns.
pub fn column_defaults(catalog: &Arc<Catalog>, side: &Side) -> Result<Vec<Expr>> {
    alone(catalog, |binder| {
        let columns = side.columns.iter().map(|c| &side.table.columns[*c]);
        columns.map(|c| binder.column_default(c)).collect()
    })
}

/// An expression of a table's definition, bound over the table's columns.
pub struct Definition {
    pub expr: Expr,
    pub data_type: DataType,
    /// The oids of the functions and sequences that it names.
    pub uses: Vec<u32>,
    /// The settings that its casts to strings depend on.
    pub printing: Printing,
}

/// Binds `text` over `table`, as a value for `column` if one is given. `place` names the clause.
pub fn bind_definition(
    catalog: &Arc<Catalog>,
    table: &Table,
    text: &str,
    column: Option<&ColumnDef>,
    place: &str,
) -> Result<Definition> {
    alone(catalog, |binder| {
        let bound = binder.over_table(table, &table.name, &parser::parse_expression(text)?)?;
        let bound = match column {
            Some(column) => Typed::new(binder.assign_column(bound, column)?, column.data_type),
            None => binder.settle(bound)?,
        };
        Ok(Definition {
            expr: super::lasting(bound.expr, place)?,
            data_type: bound.data_type,
            uses: std::mem::take(&mut binder.uses),
            printing: binder.printing,
        })
    })
}

/// Binds the default of `column`.
pub fn bind_default(catalog: &Arc<Catalog>, column: &ColumnDef) -> Result<Definition> {
    let Some(text) = catalog.default_of(column) else {
        return bind_definition(catalog, &Table::default(), "NULL", Some(column), "");
    };
    let place = "DEFAULT expression";
    let bound = bind_definition(catalog, &Table::default(), text, Some(column), place);
    bound.map_err(|error| match error.sqlstate() {
        sqlstate::UNDEFINED_COLUMN => Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "cannot use column reference in DEFAULT expression",
        ),
        _ => error,
    })
}

impl Definition {
    /// True if the value depends on the row alone.
    pub fn is_immutable(&self) -> bool {
        without_calls(&self.expr, |volatility| volatility == Volatility::Immutable).is_pure()
    }

    /// True if two evaluations in one statement may differ.
    pub fn is_volatile(&self) -> bool {
        without_calls(&self.expr, |volatility| volatility != Volatility::Volatile).is_volatile()
    }
}

/// A copy of `expr` without columns, and without the calls of user functions that are `harmless`.
fn without_calls(expr: &Expr, harmless: fn(Volatility) -> bool) -> Expr {
    fn remove(expr: &mut Expr, harmless: fn(Volatility) -> bool) {
        expr.children_mut(&mut |child| remove(child, harmless));
        match expr {
            Expr::Column(_) => *expr = Expr::TRUE,
            Expr::Routine(call) if harmless(call.def.options.volatility) => {
                *expr = Expr::And(std::mem::take(&mut call.args));
            }
            _ => {}
        }
    }
    let mut copy = expr.clone();
    remove(&mut copy, harmless);
    copy
}
