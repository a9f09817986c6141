//! MERGE, as the parts of one statement. The first part joins source and target and chooses each
//! row's WHEN clause. Each action is then an UPDATE, DELETE or INSERT that reads these rows.

use sqlparser::ast::{
    self, BinaryOperator, Expr, Ident, MergeAction, MergeClauseKind, MergeUpdateKind, SelectItem,
    SetExpr, Statement, TableFactor, TableWithJoins,
};
use sqlparser::parser::Parser;

use super::Binder;
use super::closed::Closed;
use super::recursive::{Cte, CteOf};
use super::scope::unchecked_column;
use super::with_writes::BoundStatement;
use crate::catalog::{Privileges, Relation, Table};
use crate::plan::{Part, Plan};
use crate::prepare::Kind;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::overriding;
use kernel_sql_syntax::parser::DIALECT;
use kernel_sql_syntax::{ident, object_name};

/// The name of the joined rows. They have the source's columns, then `CLAUSE` and the target's key.
const JOINED: &str = "\0merge";
/// The number of the WHEN MATCHED clause that applies; `UNMATCHED` for a row without a match.
const CLAUSE: &str = "\0clause";
const UNMATCHED: usize = 0;

/// One MERGE while it is bound.
struct Merge<'m> {
    written: &'m ast::Merge,
    table: &'m Table,
    target: Ident,
    source: Ident,
}

impl Binder<'_> {
    /// `parts` are those of the statement's WITH clause.
    pub(super) fn merge(
        &mut self,
        written: &ast::Merge,
        mut parts: Vec<Part>,
    ) -> Result<BoundStatement> {
        check_clauses(written)?;
        let TableFactor::Table {
            name, args: None, ..
        } = &written.table
        else {
            return Err(Error::syntax("MERGE takes a table as its target"));
        };
        let table = self.target(name)?;
        if self.is_restricted(self.catalog.current_role(), &table)? {
            return Err(
                Error::unsupported("MERGE into a table with row-level security")
                    .hint("use INSERT ... ON CONFLICT"),
            );
        }
        if self.withholds(&table) {
            let error =
                Error::unsupported("MERGE with a purpose into a table with personal columns");
            return Err(error.hint("use INSERT ... ON CONFLICT, or RESET dbos.purpose"));
        }
        let merge = Merge {
            written,
            table: &table,
            target: name_of(&written.table)?,
            source: name_of(&written.source)?,
        };
        let (source_names, closed) = self.partly_closed(&written.source)?.unzip();
        let query = self.query(&merge.joined(source_names)?)?;
        let columns: Vec<_> = query
            .columns
            .iter()
            .map(|c| (c.name.clone(), c.data_type))
            .collect();
        let clause = columns.len() - table.primary_key.len() - 1;
        let id = self.next_working;
        self.next_working += 1;
        parts.push(Part::new(
            Some(("merge".to_string(), id)),
            Plan::Query(query),
        ));
        let name = JOINED.to_string();
        let of = CteOf::Written {
            id,
            columns,
            closed: closed.unwrap_or_default(),
        };
        self.ctes.push(Cte { name, of });
        let mut actions = Vec::new();
        for (number, clause) in (1..).zip(&written.clauses) {
            if let MergeAction::Insert(insert) = &clause.action {
                self.require_inserted(&table, insert)?;
            }
            if let Some(statement) = merge.action(number, &clause.action)? {
                actions.push(Part::new(None, self.write(&statement)?.1));
            }
        }
        // Parts that nothing reads run from last to first.
        parts.extend(actions.into_iter().rev());
        let mut with = self.in_run_order(parts);
        with.merge = Some((id, clause));
        Ok((Kind::Update, Plan::With(with), Vec::new()))
    }

    /// The column names of a source that the role may read only in part, and the closed ones.
    fn partly_closed(&self, source: &TableFactor) -> Result<Option<(Vec<String>, Closed)>> {
        let TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        } = source
        else {
            return Ok(None);
        };
        let (schema, plain) = object_name(name)?;
        if self.names_with_query(source)
            || self.transition_table(schema.as_deref(), &plain).is_some()
        {
            return Ok(None);
        }
        let relation = self.catalog.readable_relation(schema.as_deref(), &plain);
        let closed = self.closed_for_reader(relation);
        let columns = match relation {
            _ if closed.is_empty() => return Ok(None),
            Some(Relation::Table(table)) => table.visible_columns(),
            Some(Relation::View(view)) => &view.columns,
            _ => return Ok(None),
        };
        let mut names = Vec::from_iter(columns.iter().map(|column| column.name.clone()));
        for (name, new) in names.iter_mut().zip(alias.iter().flat_map(|a| &a.columns)) {
            *name = ident(&new.name);
        }
        let closed = closed.projected(0..names.len());
        Ok(Some((names, closed)))
    }

    /// An INSERT action also needs the privilege on a column whose value is DEFAULT.
    fn require_inserted(&self, table: &Table, action: &ast::MergeInsertExpr) -> Result<()> {
        let ast::MergeInsertKind::Values(values) = &action.kind else {
            return Ok(());
        };
        if table.meta.column_acls.is_empty() || values.rows.is_empty() {
            return Ok(());
        }
        let (_, named) = overriding(&action.columns);
        let positions = if named.is_empty() {
            let all = 0..table.visible_columns().len();
            all.take(values.rows[0].len()).collect()
        } else {
            let positions = named.iter().map(|name| self.written_column(table, name));
            positions.collect::<Result<Vec<_>>>()?
        };
        let writer = self.catalog.current_role();
        self.require_written(writer, table, Privileges::INSERT, positions)
    }
}

impl Merge<'_> {
    /// With `source_names`, the source's columns are read without a check, which their uses get.
    fn joined(&self, source_names: Option<Vec<String>>) -> Result<ast::Query> {
        let mut query = select(self.written.source.clone())?;
        let SetExpr::Select(select) = query.body.as_mut() else {
            return Err(Error::internal("a template is no SELECT"));
        };
        select.from[0].joins.push(ast::Join {
            relation: self.written.table.clone(),
            global: false,
            join_operator: ast::JoinOperator::Left(ast::JoinConstraint::On(
                (*self.written.on).clone(),
            )),
        });
        let all =
            ast::SelectItemQualifiedWildcardKind::ObjectName(vec![self.source.clone()].into());
        select.projection = vec![SelectItem::QualifiedWildcard(
            all,
            ast::WildcardAdditionalOptions::default(),
        )];
        if let Some(names) = source_names {
            let item = |(position, name): (usize, &String)| SelectItem::ExprWithAlias {
                expr: column(&self.source, unchecked_column(position)),
                alias: quoted(name),
            };
            select.projection = names.iter().enumerate().map(item).collect();
        }
        let keys = self.keys();
        let unmatched = keys.first().map(|(key, _)| ast::CaseWhen {
            condition: Expr::IsNull(Box::new(key.clone())),
            result: integer(UNMATCHED),
        });
        let clause = (
            self.choice(MergeClauseKind::Matched, unmatched),
            quoted(CLAUSE),
        );
        let hidden = std::iter::once(clause).chain(keys);
        select
            .projection
            .extend(hidden.map(|(expr, alias)| SelectItem::ExprWithAlias { expr, alias }));
        Ok(query)
    }

    /// The columns of the target's primary key, each with its name among the joined rows.
    fn keys(&self) -> Vec<(Expr, Ident)> {
        let key = |place: &usize| {
            (
                column(&self.target, unchecked_column(*place)),
                quoted(&format!("\0key {place}")),
            )
        };
        self.table.primary_key.iter().map(key).collect()
    }

    /// The number of the first clause of this kind whose condition holds; NULL for DO NOTHING.
    fn choice(&self, kind: MergeClauseKind, first: Option<ast::CaseWhen>) -> Expr {
        let clauses = (1..).zip(&self.written.clauses);
        let when = |(number, clause): (usize, &ast::MergeClause)| ast::CaseWhen {
            condition: clause
                .predicate
                .clone()
                .unwrap_or(Expr::value(ast::Value::Boolean(true))),
            result: match clause.action {
                MergeAction::DoNothing { .. } => Expr::value(ast::Value::Null),
                _ => integer(number),
            },
        };
        let whens = clauses
            .filter(|(_, clause)| clause.clause_kind == kind)
            .map(when);
        Expr::Case {
            case_token: ast::helpers::attached_token::AttachedToken::empty(),
            end_token: ast::helpers::attached_token::AttachedToken::empty(),
            operand: None,
            conditions: first.into_iter().chain(whens).collect(),
            else_result: None,
        }
    }

    /// The statement of the clause with this number; none for DO NOTHING.
    fn action(&self, number: usize, action: &MergeAction) -> Result<Option<Statement>> {
        let mut statement = template(match action {
            MergeAction::DoNothing { .. } => return Ok(None),
            MergeAction::Update(_) => "UPDATE t SET c = 0",
            MergeAction::Delete { .. } => "DELETE FROM t",
            MergeAction::Insert(_) => "INSERT INTO t SELECT 0",
        })?;
        let is_clause = |number| equal(column(&self.source, quoted(CLAUSE)), integer(number));
        let keys = self.keys().into_iter();
        let keys = keys.map(|(key, name)| equal(key, column(&self.source, name)));
        let matched = Some(keys.fold(is_clause(number), and));
        let (target, rows) = (alone(self.written.table.clone()), self.rows()?);
        match (&mut statement, action) {
            (
                Statement::Update(update),
                MergeAction::Update(ast::MergeUpdateExpr {
                    kind: MergeUpdateKind::Set(assignments),
                    ..
                }),
            ) => {
                (update.table, update.selection) = (target, matched);
                update.assignments.clone_from(assignments);
                update.from = Some(ast::UpdateTableFromKind::AfterSet(vec![alone(rows)]));
            }
            (Statement::Delete(delete), _) => {
                delete.from = ast::FromTable::WithFromKeyword(vec![target]);
                (delete.using, delete.selection) = (Some(vec![alone(rows)]), matched);
            }
            (Statement::Insert(insert), MergeAction::Insert(written)) => {
                // These conditions and values do not see the target.
                let chosen = equal(
                    self.choice(MergeClauseKind::NotMatched, None),
                    integer(number),
                );
                let (columns, values) = self.inserted(written)?;
                let mut query = select(rows)?;
                if let (SetExpr::Select(select), TableFactor::Table { name, .. }) =
                    (query.body.as_mut(), target.relation)
                {
                    select.projection = values.into_iter().map(SelectItem::UnnamedExpr).collect();
                    select.selection = Some(and(is_clause(UNMATCHED), chosen));
                    insert.table = ast::TableObject::TableName(name);
                }
                (insert.columns, insert.source) = (columns, Some(Box::new(query)));
            }
            _ => return Err(Error::internal("a template is another statement")),
        }
        Ok(Some(statement))
    }

    /// The joined rows under the source's name.
    fn rows(&self) -> Result<TableFactor> {
        let mut parser = Parser::new(&DIALECT)
            .try_with_sql("t AS a")
            .map_err(bad_template)?;
        let mut rows = parser.parse_table_factor().map_err(bad_template)?;
        if let TableFactor::Table {
            name,
            alias: Some(alias),
            ..
        } = &mut rows
        {
            *name = vec![quoted(JOINED)].into();
            alias.name = self.source.clone();
        }
        Ok(rows)
    }

    /// The columns and values of an INSERT action, without those that are DEFAULT. An OVERRIDING
    /// clause stays in front of the columns.
    fn inserted(&self, action: &ast::MergeInsertExpr) -> Result<(Vec<ast::ObjectName>, Vec<Expr>)> {
        let values = match &action.kind {
            ast::MergeInsertKind::Values(values) if values.rows.len() == 1 => &values.rows[0],
            _ => {
                return Err(Error::syntax("INSERT in MERGE takes one row of VALUES"));
            }
        };
        let (_, named) = overriding(&action.columns);
        let clause = &action.columns[..action.columns.len() - named.len()];
        let mut columns = named.to_vec();
        if columns.is_empty() {
            let all = self.table.visible_columns().iter().take(values.len());
            columns = all
                .map(|column| vec![quoted(&column.name)].into())
                .collect();
        }
        if columns.len() != values.len() {
            let message = "INSERT has different numbers of target columns and expressions";
            return Err(Error::syntax(message));
        }
        let is_default = |e: &Expr| matches!(e, Expr::Identifier(id) if id.quote_style.is_none() && id.value.eq_ignore_ascii_case("default"));
        let pairs = columns.into_iter().zip(values.iter().cloned());
        let (columns, values): (Vec<_>, _) = pairs.filter(|(_, value)| !is_default(value)).unzip();
        Ok(([clause, &columns].concat(), values))
    }
}

/// 42601 for what is not PostgreSQL 15's syntax, and for a clause that no row can reach.
fn check_clauses(merge: &ast::Merge) -> Result<()> {
    let mut closed = Vec::new();
    for clause in &merge.clauses {
        if closed.contains(&clause.clause_kind) {
            let message = "unreachable WHEN clause specified after unconditional WHEN clause";
            return Err(Error::syntax(message));
        }
        closed.extend(clause.predicate.is_none().then_some(clause.clause_kind));
    }
    let is_standard = |clause: &ast::MergeClause| {
        matches!(
            clause.clause_kind,
            MergeClauseKind::Matched | MergeClauseKind::NotMatched
        ) && match &clause.action {
            MergeAction::Update(u) => {
                matches!(u.kind, MergeUpdateKind::Set(_))
                    && u.update_predicate.is_none()
                    && u.delete_predicate.is_none()
            }
            MergeAction::Insert(insert) => insert.insert_predicate.is_none(),
            MergeAction::Delete { .. } | MergeAction::DoNothing { .. } => true,
        }
    };
    let clauses = &merge.clauses;
    if !merge.into
        || merge.output.is_some()
        || clauses.is_empty()
        || !clauses.iter().all(is_standard)
    {
        return Err(Error::syntax(
            "this form of MERGE is not valid PostgreSQL 15 syntax",
        ));
    }
    Ok(())
}

/// The name that qualifies the columns of a relation.
fn name_of(relation: &TableFactor) -> Result<Ident> {
    let (alias, name) = match relation {
        TableFactor::Table { alias, name, .. } => {
            (alias, name.0.last().and_then(|part| part.as_ident()))
        }
        TableFactor::Derived { alias, .. }
        | TableFactor::UNNEST { alias, .. }
        | TableFactor::NestedJoin { alias, .. } => (alias, None),
        _ => (&None, None),
    };
    let found = alias.as_ref().map(|alias| &alias.name).or(name).cloned();
    found.ok_or_else(|| {
        Error::unsupported("a source of MERGE without a name").hint("give it an alias")
    })
}

/// A statement whose parts are replaced. The syntax tree has no constructors.
fn template(sql: &str) -> Result<Statement> {
    let mut parser = Parser::new(&DIALECT)
        .try_with_sql(sql)
        .map_err(bad_template)?;
    parser.parse_statement().map_err(bad_template)
}

fn bad_template(error: sqlparser::parser::ParserError) -> Error {
    Error::internal(error.to_string())
}

/// A SELECT from one relation.
fn select(relation: TableFactor) -> Result<ast::Query> {
    let Statement::Query(mut query) = template("SELECT 0")? else {
        return Err(Error::internal("a template is no query"));
    };
    if let SetExpr::Select(select) = query.body.as_mut() {
        select.from = vec![alone(relation)];
    }
    Ok(*query)
}

fn alone(relation: TableFactor) -> TableWithJoins {
    let joins = Vec::new();
    TableWithJoins { relation, joins }
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

fn column(table: &Ident, name: Ident) -> Expr {
    Expr::CompoundIdentifier(vec![table.clone(), name])
}

fn integer(value: usize) -> Expr {
    Expr::value(ast::Value::Number(value.to_string(), false))
}

fn equal(left: Expr, right: Expr) -> Expr {
    binary(left, BinaryOperator::Eq, right)
}

fn and(left: Expr, right: Expr) -> Expr {
    binary(left, BinaryOperator::And, right)
}

fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    let (left, right) = (Box::new(left), Box::new(right));
    Expr::BinaryOp { left, op, right }
}
