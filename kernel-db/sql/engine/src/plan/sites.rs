//! Walks a plan for the partitions it touches: every table access and every routine call is a site.

use std::sync::Arc;

use super::expr::{Expr, RoutineCall};
use super::route::{Routing, Site};
use super::rows_call::RowsFunction;
use super::visibility::Callee;
use super::write::{Assignment, Insert, InsertSource, RowRules};
use super::{BoundTrigger, ConflictAction, Plan, Query, QueryBody, SiteKeys, Source, Step};
use crate::catalog::{Catalog, Flag, FunctionDef, Index, Table};
use crate::functions::{Lookup, Volatility};
use crate::variants::Decisive;

/// The indexes in which every row has an entry that may be in another partition. The executor
/// leaves the row's partition by itself when a row enters a partial one.
fn scattered_indexes(table: &Table) -> impl Iterator<Item = &Index> {
    table
        .indexes
        .iter()
        .filter(|index| table.is_global(index) && index.predicate.is_none())
}

fn table_is_scattered(table: &Table) -> bool {
    scattered_indexes(table).next().is_some()
}

/// The largest key expression that is derived from a function. Nested functions could double it.
const KEY_NODES_MAX: usize = 128;

pub struct Found<'a> {
    catalog: &'a Arc<Catalog>,
    sites: Vec<Site>,
    writes: bool,
    /// A function of the user's, or a volatile one, is called.
    pub calls: bool,
    /// The functions and triggers that may use tables.
    pub(crate) callees: Vec<Callee>,
    /// Ids of the tables that the plan itself reads or writes.
    pub tables: Vec<u32>,
    /// Ids of the `Source::Working` rows that it reads.
    pub working: Vec<usize>,
    pub decisive: Vec<Decisive>,
    /// Collected only if it is set before the walk.
    pub params: Option<super::ParamUses>,
    /// What is known of each query level's places, outermost first.
    levels: Vec<Vec<(usize, Expr)>>,
}

impl<'a> Found<'a> {
    pub fn new(catalog: &'a Arc<Catalog>) -> Self {
        Self {
            catalog,
            sites: Vec::new(),
            writes: false,
            calls: false,
            callees: Vec::new(),
            tables: Vec::new(),
            working: Vec::new(),
            decisive: Vec::new(),
            params: None,
            levels: Vec::new(),
        }
    }

    pub fn finish(self) -> (Routing, bool) {
        (Routing::from_sites(self.sites), self.writes)
    }

    pub fn plan(&mut self, plan: &Plan) {
        match plan {
            Plan::Query(query) | Plan::Do(query, _) => self.query(query),
            Plan::With(with) => {
                self.writes = true;
                with.parts.iter().for_each(|part| self.plan(&part.plan));
            }
            Plan::Insert(insert) => self.insert(insert),
            Plan::Update(update) => {
                self.levels.push(update.known.clone());
                self.steps(&update.steps);
                update.filter.iter().for_each(|e| self.expr(e));
                update.assignments.iter().for_each(|a| self.expr(&a.value));
                update.returning.iter().flatten().for_each(|e| self.expr(e));
                self.rules(&update.rules);
                self.assigned(&update.rules, &update.assignments);
                self.changed_view(&update.rules, &update.assignments);
                self.levels.pop();
            }
            Plan::Delete(delete) => {
                if table_is_scattered(&delete.rules.table) {
                    self.sites.push(Site::Unknown);
                }
                self.rules(&delete.rules);
                self.levels.push(delete.known.clone());
                self.steps(&delete.steps);
                delete.filter.iter().for_each(|e| self.expr(e));
                delete.returning.iter().flatten().for_each(|e| self.expr(e));
                self.changed_view(&delete.rules, &[]);
                self.levels.pop();
            }
            Plan::Explain(_) | Plan::Nothing => {}
        }
    }

    pub fn query(&mut self, query: &Query) {
        self.writes |= !query.locks.is_empty();
        match &query.body {
            QueryBody::SetOperation { left, right, .. } => {
                self.query(left);
                self.query(right);
                self.limits(query);
            }
            QueryBody::Recursive(recursive) => {
                self.query(&recursive.base);
                self.query(&recursive.step);
                self.limits(query);
            }
            body => {
                self.levels.push(query.known_below());
                if let QueryBody::Select { steps, .. } = body {
                    self.step_sites(steps);
                }
                query.expressions_below(&mut |e| self.expr(e));
                self.levels.pop();
                self.levels.push(query.known_above());
                query.expressions_above(&mut |e| self.expr(e));
                self.levels.pop();
            }
        }
    }

    /// LIMIT and OFFSET behind more than one select list.
    fn limits(&mut self, query: &Query) {
        self.levels.push(Vec::new());
        query.expressions_above(&mut |e| self.expr(e));
        self.levels.pop();
    }

    pub(super) fn steps(&mut self, steps: &[Step]) {
        self.step_sites(steps);
        for step in steps {
            step.expressions(&mut |e| self.expr(e));
        }
    }

    fn step_sites(&mut self, steps: &[Step]) {
        for step in steps {
            match &step.source {
                Source::Table { table, .. } => {
                    self.tables.push(table.id);
                    Decisive::collect(step, &mut self.decisive);
                    let site = table.home.map_or_else(|| self.step_site(step), Site::Home);
                    self.sites.push(site);
                    self.guard(step);
                }
                Source::Query(query) => self.query(query),
                Source::Working { id, .. } => self.working.push(*id),
                Source::System { .. } | Source::Functions { .. } => {}
            }
        }
    }

    /// A guard sees the table's row alone, so it gets a level of its own.
    fn guard(&mut self, step: &Step) {
        let Some(guard) = step.guard() else {
            return;
        };
        let known = (0..step.width).filter_map(|column| {
            Some((column, self.resolve(&Expr::Column(step.offset + column))?))
        });
        self.levels.push(known.collect());
        self.expr(guard);
        self.levels.pop();
    }

    fn step_site(&self, step: &Step) -> Site {
        let keys = match &step.site {
            None if step.has_computed_keys() => return Site::Computed,
            None => return Site::Unknown,
            Some(SiteKeys::Elements(array)) => {
                return self.resolve(array).map_or(Site::Unknown, Site::Elements);
            }
            Some(SiteKeys::AnyOf(keys)) => keys,
        };
        let resolved: Option<Vec<Expr>> = keys.iter().map(|e| self.resolve(e)).collect();
        match resolved {
            Some(mut keys) if keys.len() == 1 => keys.pop().map_or(Site::Unknown, Site::Key),
            Some(keys) => Site::AnyOf(keys),
            None => Site::Unknown,
        }
    }

    fn rules(&mut self, rules: &RowRules) {
        rules.expressions().for_each(|e| self.expr(e));
        if rules.reaches_far {
            self.sites.push(Site::Unknown);
        }
        for trigger in rules
            .triggers
            .iter()
            .filter(|own| !own.call.trigger.is_instead)
        {
            // A BEFORE trigger may move the row, and the next trigger follows it.
            if self.trigger(trigger) && rules.has_before_row_trigger() {
                self.sites.push(Site::Computed);
            }
        }
    }

    /// Returns true if the trigger routes by the partition key of NEW or OLD, which adds no site.
    pub fn trigger(&mut self, trigger: &BoundTrigger) -> bool {
        let mut follows_row = false;
        for def in trigger.condition.iter().chain([&trigger.function]) {
            match self.procedure(def) {
                Some(Some(param)) if trigger.call.is_partition_key(param) => follows_row = true,
                Some(_) => self.sites.push(Site::Unknown),
                None => {}
            }
        }
        follows_row
    }

    /// Walks the INSTEAD OF triggers. Returns the parameter that the first one routes by: a field
    /// of NEW or, behind those, of OLD. A later trigger gets a row that an earlier one has returned.
    fn view_key(&mut self, rules: &RowRules) -> Option<usize> {
        let instead = rules
            .triggers
            .iter()
            .filter(|own| own.call.trigger.is_instead);
        let mut key = None;
        for (index, trigger) in instead.enumerate() {
            match self.procedure(&trigger.function) {
                Some(Some(param)) if index == 0 && trigger.call.has_field(param) => {
                    key = Some(param);
                }
                Some(_) => self.sites.push(Site::Unknown),
                None => {}
            }
        }
        key
    }

    /// The partition that the triggers of an UPDATE or a DELETE on a view reach.
    fn changed_view(&mut self, rules: &RowRules, assignments: &[Assignment]) {
        let Some(param) = self.view_key(rules) else {
            return;
        };
        let sets = |own: &&Assignment| own.columns().any(|column| column == param);
        match assignments.iter().find(sets) {
            Some(assignment) => self.key_site(&assignment.value),
            None => self.key_site(&Expr::Column(param % rules.types.len())),
        }
    }

    /// The partitions that an update reaches besides its row's: those of the moved row, of its
    /// global index entries, and of its new parents.
    fn assigned(&mut self, rules: &RowRules, assignments: &[Assignment]) {
        let table = &rules.table;
        let changes = |column: usize| rules.changes(assignments, column);
        let moves_entry = scattered_indexes(table).any(|index| {
            let mut inputs = table.primary_key.clone();
            inputs.extend(index.columns.iter().filter_map(|key| key.position()));
            if let Some(computed) = rules.computed(index) {
                let keys = computed.keys.iter().map(|(key, _)| key);
                keys.for_each(|e| e.columns(&mut |c| inputs.push(c)));
            }
            inputs.into_iter().any(changes)
        });
        if moves_entry {
            self.sites.push(Site::Unknown);
        }
        let parents = rules.parents.iter().filter(|link| !link.is_colocated());
        let parents = parents.filter(|link| link.child.columns.iter().any(|c| changes(*c)));
        let moved = table.partition_column().filter(|c| changes(*c));
        for column in parents
            .map(|link| link.routing_column())
            .chain(moved.map(Some))
        {
            let sets = |a: &&Assignment| Some(a.column) == column && a.fields.is_empty();
            match assignments
                .iter()
                .find(sets)
                .filter(|_| !is_generated(rules, column))
            {
                Some(assignment) => self.key_site(&assignment.value),
                None => self.sites.push(Site::Unknown),
            }
        }
    }

    fn insert(&mut self, insert: &Insert) {
        let rules = &insert.rules;
        self.tables.push(rules.table.id);
        self.sites.extend(rules.table.home.map(Site::Home));
        // The columns that are the partition keys of the row and of its parents.
        let own = rules
            .table
            .partition_column()
            .filter(|_| !rules.table.hidden_row_id);
        let parents = rules.parents.iter().filter(|link| !link.is_colocated());
        let mut keys = Vec::from_iter(self.view_key(rules));
        for column in parents
            .map(|link| link.routing_column())
            .chain(own.map(Some))
        {
            match column.filter(|_| !is_generated(rules, column)) {
                Some(column) => keys.push(column),
                None => self.sites.push(Site::Unknown),
            }
        }
        match &insert.source {
            InsertSource::Values(rows) => {
                for row in rows {
                    row.iter().for_each(|e| self.expr(e));
                    keys.iter().for_each(|key| self.key_site(&row[*key]));
                }
            }
            InsertSource::Query { query, columns } => {
                self.query(query);
                columns.iter().for_each(|e| self.expr(e));
                for key in keys {
                    if Some(key) == own && insert.has_unnested_keys() {
                        self.sites.push(Site::Computed);
                    } else {
                        self.selected_key(query, &columns[key]);
                    }
                }
            }
        }
        let known = self.last_key(own.filter(|_| !is_generated(rules, own)));
        if let Some(conflict) = &insert.conflict
            && let ConflictAction::Update {
                assignments,
                filter,
            } = &conflict.action
        {
            assignments.iter().for_each(|a| self.expr(&a.value));
            filter.iter().for_each(|e| self.expr(e));
            self.assigned(rules, assignments);
        }
        if table_is_scattered(&insert.rules.table) {
            self.sites.push(Site::Unknown);
        }
        self.levels.push(known);
        self.rules(rules);
        self.levels.pop();
        insert.returning.iter().flatten().for_each(|e| self.expr(e));
    }

    /// What an insert's policies know of its partition key `column`: the site that was added last.
    /// The key of each row is a site already, so that of the last row can stand for all.
    fn last_key(&self, column: Option<usize>) -> Vec<(usize, Expr)> {
        match (column, self.sites.last()) {
            (Some(column), Some(Site::Key(key))) => vec![(column, key.clone())],
            _ => Vec::new(),
        }
    }

    /// The partition key of INSERT ... SELECT: what the query's column is known to be.
    fn selected_key(&mut self, query: &Query, column: &Expr) {
        let QueryBody::Select { project, .. } = &query.body else {
            return self.sites.push(Site::Unknown);
        };
        match strip(column) {
            Expr::Column(c) => {
                self.levels.push(query.known_above());
                let selected = project.get(*c).cloned();
                match selected {
                    Some(selected) => self.key_site(&selected),
                    None => self.sites.push(Site::Unknown),
                }
                self.levels.pop();
            }
            other => {
                let other = other.clone();
                self.key_site(&other);
            }
        }
    }

    fn key_site(&mut self, expr: &Expr) {
        let site = self.resolve(expr).map_or(Site::Unknown, Site::Key);
        self.sites.push(site);
    }

    /// An expression over constants and parameters that `expr` is equal to.
    fn resolve(&self, expr: &Expr) -> Option<Expr> {
        let mut expr = strip(expr).clone();
        let mut level = self.levels.len();
        // Each round follows one column to what it is known to be; chains are no longer than the levels are many.
        for _ in 0..=self.levels.len() * 2 {
            let column = match &expr {
                Expr::Column(c) => *c,
                Expr::Outer { depth, column } => {
                    level = level.checked_sub(*depth)?;
                    *column
                }
                pure if pure.is_pure() => return Some(expr),
                _ => return None,
            };
            let known = self.levels.get(level.checked_sub(1)?)?;
            let (_, value) = known.iter().find(|(c, _)| *c == column)?;
            expr = strip(value).clone();
        }
        None
    }

    pub fn expr(&mut self, expr: &Expr) {
        if let Some(params) = &mut self.params {
            params.note(expr);
        }
        match expr {
            Expr::Subquery { query, .. } => self.query(query),
            Expr::Routine(call) => self.routine(call),
            Expr::NextVal(_) => self.sequence_site(),
            Expr::Lookup { lookup, args } => self.lookup(*lookup, args),
            Expr::Function { function, .. } => {
                // A read that sleeps must use a snapshot, or it would hold locks meanwhile.
                let is_clock =
                    function.name.starts_with("pg_sleep") || function.name == "clock_timestamp";
                self.calls |= function.volatility == Volatility::Volatile && !is_clock;
            }
            _ => {}
        }
        expr.children(&mut |e| self.expr(e));
    }

    fn lookup(&mut self, lookup: Lookup, args: &[Expr]) {
        match lookup {
            _ if lookup.computes_sequence(args) => {
                self.writes = true;
                self.sites.push(Site::Computed);
            }
            _ if lookup.changes_sequence() => self.sequence_site(),
            Lookup::Notify | Lookup::Notifications => {
                self.calls = true;
                self.writes |= lookup == Lookup::Notify;
                self.slot_site(kernel_base::notifications::SLOT);
            }
            _ if lookup.is_transaction_lock() => {
                self.writes = true;
                self.key_site(&args[0]);
            }
            _ if lookup.changes_branch() => {
                self.writes = true;
                self.sites.push(Site::Computed);
                Flag::DYNAMIC.note();
            }
            _ if lookup.is_advisory() => {
                self.writes = true;
                Flag::DYNAMIC.note();
            }
            _ => {}
        }
    }

    fn sequence_site(&mut self) {
        self.writes = true;
        let database = self.catalog.own_database();
        self.slot_site(database.and_then(|database| database.home).unwrap_or(0));
    }

    fn slot_site(&mut self, slot: kernel_base::transaction::Slot) {
        let key = crate::Value::Int8(slot.into());
        self.sites.push(Site::Key(Expr::Const(key)));
    }

    fn routine(&mut self, call: &RoutineCall) {
        let Some(param) = self.procedure(&call.def) else {
            return;
        };
        match param.and_then(|i| call.args.get(i)) {
            Some(_) if call.computes(param) => self.sites.push(Site::Computed),
            Some(arg) => self.key_site(arg),
            None => self
                .sites
                .push(self.key_of_body(call).map_or(Site::Unknown, Site::Key)),
        }
    }

    /// The partition key of a function's only access, with the call's arguments put in.
    fn key_of_body(&self, call: &RoutineCall) -> Option<Expr> {
        if call.def.compiling() || !call.def.options.settings.is_empty() {
            return None;
        }
        let compiled = call.def.compiled(self.catalog).ok()?;
        let mut key = compiled.partition_key()?.clone();
        let (mut is_known, mut nodes) = (true, 0);
        substitute(&mut key, &call.args, &mut is_known);
        key.walk(&mut |_| nodes += 1);
        (is_known && nodes <= KEY_NODES_MAX).then_some(key)
    }

    /// None if the function needs no partition key. Otherwise the parameter that is its key, if any.
    fn procedure(&mut self, def: &FunctionDef) -> Option<Option<usize>> {
        self.calls = true;
        if def.compiling() {
            // A recursive call: nothing is known of it yet.
            self.writes = true;
            self.callee(def, true);
            return Some(None);
        }
        // If it does not compile, the call will fail; where it does so does not matter.
        let compiled = def.compiled(self.catalog).ok()?;
        self.writes |= compiled.writes();
        if compiled.writes() || compiled.may_leave() || !compiled.touches_no_table() {
            self.callee(def, compiled.writes());
        }
        if compiled.may_leave() {
            self.sites.push(Site::Computed);
        }
        if let Some(slots) = compiled.home_slots() {
            self.sites.extend(slots.iter().copied().map(Site::Home));
            return None;
        }
        (!compiled.touches_no_table()).then(|| compiled.partition_param())
    }

    fn callee(&mut self, def: &FunctionDef, writes: bool) {
        if !self.callees.iter().any(|known| known.stands_for(def)) {
            self.callees.push(Callee::new(def, writes, self.catalog));
        }
    }
}

impl Insert {
    /// True if the partition keys are elements of an array, as in `SELECT ... FROM unnest(...)`. The
    /// executor then stays in a partition for as long as the rows belong to it.
    pub(crate) fn has_unnested_keys(&self) -> bool {
        let InsertSource::Query { query, columns } = &self.source else {
            return false;
        };
        let QueryBody::Select { steps, project, .. } = &query.body else {
            return false;
        };
        let [
            Step {
                source: Source::Functions { calls, .. },
                ..
            },
        ] = &steps[..]
        else {
            return false;
        };
        let is_unnest = |function: &RowsFunction| matches!(function, RowsFunction::BuiltIn(function) if function.name == "unnest");
        let table = &self.rules.table;
        let key = table
            .partition_column()
            .filter(|_| !table.hidden_row_id && !table.is_view);
        let selected = key.and_then(|key| match strip(&columns[key]) {
            Expr::Column(column) => project.get(*column),
            _ => None,
        });
        // A subquery makes the executor look for conflicts before it takes the rows one by one.
        !self.subqueries
            && !is_generated(&self.rules, key)
            && selected.is_some_and(|key| matches!(strip(key), Expr::Column(_)))
            && calls.iter().all(|call| is_unnest(&call.function))
    }
}

/// Replaces the parameters of `expr`. `is_known` becomes false if an argument depends on a row.
fn substitute(expr: &mut Expr, args: &[Expr], is_known: &mut bool) {
    let Expr::Param(i) = *expr else {
        return expr.children_mut(&mut |e| substitute(e, args, is_known));
    };
    match args.get(i).filter(|arg| arg.is_pure()) {
        Some(arg) => *expr = arg.clone(),
        None => *is_known = false,
    }
}

fn is_generated(rules: &RowRules, column: Option<usize>) -> bool {
    rules.generated.iter().any(|g| Some(g.column) == column)
}

/// Without casts between integers: they keep the slot.
fn strip(expr: &Expr) -> &Expr {
    match expr {
        Expr::Cast {
            expr: inner,
            keeps_slot: true,
            ..
        } => strip(inner),
        _ => expr,
    }
}
