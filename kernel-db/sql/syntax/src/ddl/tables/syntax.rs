//! The syntax trees of statements about tables, indexes and sequences.

use sqlparser::ast::{DataType, Expr, Query};

use crate::ddl::options::{
    Deferral, Identity, IndexMethod, OnCommit, ReferentialAction, TriggerEvent, TriggerState,
};

#[derive(Debug)]
pub enum Statement {
    CreateTable(CreateTable),
    CreateIndex(CreateIndex),
    CreateSequence(CreateSequence),
    CreateTrigger(Box<CreateTrigger>),
    DropTrigger(DropTrigger),
    RenameTrigger {
        name: String,
        table: Name,
        new: String,
    },
    Alter(Alter),
    Drop(DropRelations),
    Truncate(Truncate),
    SetConstraints {
        /// None for ALL.
        names: Option<Vec<Name>>,
        deferred: bool,
    },
    /// A statement whose names are qualified by these databases.
    InDatabases(Vec<String>, Box<Statement>),
}

impl Statement {
    pub(crate) fn query(&self) -> Option<&Query> {
        match self {
            Self::CreateTable(create) => create.query.as_ref().map(|source| &*source.query),
            Self::InDatabases(_, inner) => inner.query(),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Name {
    pub schema: Option<String>,
    pub name: String,
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.schema {
            Some(schema) => write!(f, "{schema}.{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    Table,
    Index,
    Sequence,
}

impl RelationKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Index => "index",
            Self::Sequence => "sequence",
        }
    }
}

#[derive(Debug, Default)]
pub struct CreateTable {
    pub name: Name,
    pub if_not_exists: bool,
    pub temporary: bool,
    pub unlogged: bool,
    pub elements: Vec<Element>,
    pub options: Vec<String>,
    pub on_commit: Option<OnCommit>,
    pub query: Option<TableQuery>,
}

/// The query of CREATE TABLE AS.
#[derive(Debug)]
pub struct TableQuery {
    pub columns: Vec<String>,
    pub query: Box<Query>,
    pub with_data: bool,
}

#[derive(Debug)]
pub enum Element {
    Column(Box<ColumnSpec>),
    Constraint(Box<ConstraintSpec>),
    Like(Name, Including),
}

/// What LIKE copies besides names, types and NOT NULL.
#[derive(Clone, Copy, Debug, Default)]
pub struct Including {
    pub comments: bool,
    pub constraints: bool,
    pub defaults: bool,
    pub generated: bool,
    pub identity: bool,
    pub indexes: bool,
}

#[derive(Debug)]
pub struct ColumnSpec {
    pub name: String,
    pub data_type: DataType,
    pub has_c_collation: bool,
    /// True for NOT NULL, false for NULL.
    pub not_null: Option<bool>,
    pub value: Option<ValueSource>,
    pub constraints: Vec<ConstraintSpec>,
}

/// Where a column's value comes from when an INSERT omits it.
#[derive(Debug)]
pub enum ValueSource {
    Default(Expr),
    Identity(Identity, SequenceOptions),
    Generated(Expr),
}

#[derive(Debug)]
pub struct ConstraintSpec {
    pub name: Option<String>,
    pub kind: ConstraintKind,
    pub deferral: Deferral,
    pub not_valid: bool,
}

#[derive(Debug)]
pub enum ConstraintKind {
    Check(Box<Expr>),
    Key(KeySpec),
    /// EXCLUDE with `=` for each key.
    Exclusion(Box<CreateIndex>),
    ForeignKey(ForeignKeySpec),
}

/// PRIMARY KEY or UNIQUE.
#[derive(Debug, Default)]
pub struct KeySpec {
    pub primary: bool,
    pub columns: Vec<String>,
    pub include: Vec<String>,
    pub nulls_not_distinct: bool,
    pub options: Vec<String>,
    pub using_index: Option<String>,
}

#[derive(Debug, Default)]
pub struct ForeignKeySpec {
    pub columns: Vec<String>,
    pub parent: Name,
    /// Empty for the primary key.
    pub parent_columns: Vec<String>,
    pub match_full: bool,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
    pub delete_sets: Vec<String>,
}

#[derive(Debug, Default)]
pub struct CreateIndex {
    pub concurrently: bool,
    pub name: Option<String>,
    pub if_not_exists: bool,
    pub table: Name,
    pub unique: bool,
    pub method: IndexMethod,
    pub keys: Vec<IndexKey>,
    pub include: Vec<String>,
    pub nulls_not_distinct: bool,
    pub options: Vec<String>,
    pub predicate: Option<Box<Expr>>,
}

#[derive(Debug)]
pub struct IndexKey {
    pub expr: Expr,
    pub operator_class: Option<String>,
    /// The parameters of the class, as `name=value`.
    pub class_options: Vec<String>,
    pub desc: Option<bool>,
    pub nulls_first: Option<bool>,
}

#[derive(Debug)]
pub struct CreateSequence {
    pub name: Name,
    pub if_not_exists: bool,
    pub temporary: bool,
    pub options: SequenceOptions,
}

/// The options that a statement gives. An inner `None` asks for the option's default.
#[derive(Debug, Default)]
pub struct SequenceOptions {
    pub data_type: Option<DataType>,
    pub increment: Option<i64>,
    pub min: Option<Option<i64>>,
    pub max: Option<Option<i64>>,
    pub start: Option<i64>,
    pub restart: Option<Option<i64>>,
    pub cache: Option<i64>,
    pub cycle: Option<bool>,
    /// A table and its column.
    pub owned_by: Option<Option<(Name, String)>>,
    /// SEQUENCE NAME of an identity column.
    pub name: Option<Name>,
}

/// ALTER TABLE, INDEX or SEQUENCE.
#[derive(Debug)]
pub struct Alter {
    pub kind: RelationKind,
    pub name: Name,
    pub if_exists: bool,
    pub change: Alteration,
}

#[derive(Debug)]
pub enum Alteration {
    Rename(String),
    SetSchema(String),
    RenameColumn(String, String),
    RenameConstraint(String, String),
    Sequence(Box<SequenceOptions>),
    Actions(Vec<Action>),
}

#[derive(Debug)]
pub enum Action {
    AddColumn {
        column: Box<ColumnSpec>,
        if_not_exists: bool,
    },
    DropColumn(Removal),
    AlterColumn(String, Box<ColumnAction>),
    AddConstraint(Box<ConstraintSpec>),
    DropConstraint(Removal),
    ValidateConstraint(String),
    AlterConstraint(String, Deferral),
    SetOptions(Vec<String>),
    ResetOptions(Vec<String>),
    SetUnlogged(bool),
    EnableRowSecurity(bool),
    ForceRowSecurity(bool),
    SwitchTriggers(Triggers, TriggerState),
    /// OWNER TO of an index, or beside other actions. `namespace` has the other forms.
    Owner,
    /// A setting that has no counterpart here.
    Nothing,
}

#[derive(Debug)]
pub struct Removal {
    pub name: String,
    pub if_exists: bool,
    pub cascade: bool,
}

#[derive(Debug)]
pub enum ColumnAction {
    SetType {
        data_type: DataType,
        has_c_collation: bool,
        using: Option<Expr>,
    },
    SetDefault(Expr),
    DropDefault,
    SetNotNull,
    DropNotNull,
    AddIdentity(Identity, SequenceOptions),
    SetIdentity(Option<Identity>, SequenceOptions),
    DropIdentity {
        if_exists: bool,
    },
    DropExpression {
        if_exists: bool,
    },
    /// SET STATISTICS and SET STORAGE.
    Nothing,
}

#[derive(Debug)]
pub struct DropRelations {
    pub kind: RelationKind,
    pub if_exists: bool,
    pub names: Vec<Name>,
    pub cascade: bool,
}

#[derive(Debug)]
pub struct Truncate {
    pub names: Vec<Name>,
    pub restart_identity: bool,
    pub cascade: bool,
}

#[derive(Debug)]
pub struct CreateTrigger {
    pub or_replace: bool,
    pub name: String,
    /// BEFORE or INSTEAD OF.
    pub is_before: bool,
    pub is_instead: bool,
    pub is_per_row: bool,
    pub events: Vec<TriggerEvent>,
    pub table: Name,
    /// Of UPDATE OF.
    pub columns: Vec<String>,
    pub condition: Option<Expr>,
    /// Of REFERENCING.
    pub old_table: Option<String>,
    pub new_table: Option<String>,
    pub function: Name,
    pub arguments: Vec<String>,
}

#[derive(Debug)]
pub struct DropTrigger {
    pub if_exists: bool,
    pub name: String,
    pub table: Name,
}

/// The triggers that ENABLE TRIGGER or DISABLE TRIGGER names.
#[derive(Debug)]
pub enum Triggers {
    Named(String),
    User,
    /// Includes the foreign keys from and to the table, which PostgreSQL implements as triggers.
    All,
}
