//! Statements about databases, schemas, views and temporary objects, and those that apply to every
//! kind of object: COMMENT, RENAME, SET SCHEMA and OWNER.

mod attributes;
pub(super) mod parse;

use sqlparser::ast::{self, ObjectName};

use super::access::RoleSpec;

/// Drops the connection's temporary objects.
pub const DISCARD_TEMP: &str = "DISCARD TEMP";

/// An internal statement that the connection runs before each commit, if it has tables with an ON
/// COMMIT action.
pub const COMMIT_ACTIONS: &str = "DISCARD TEMP ON COMMIT";

#[derive(Debug)]
pub enum Statement {
    CreateDatabase {
        name: String,
        /// Lower-case name and value; none for DEFAULT.
        options: Vec<(String, Option<String>)>,
    },
    DropDatabase {
        name: String,
        if_exists: bool,
        force: bool,
    },
    CreateSchema {
        /// None: named after its owner.
        name: Option<String>,
        owner: RoleSpec,
        if_not_exists: bool,
    },
    CreateView(CreateView),
    CreateMaterialized {
        view: CreateView,
        if_not_exists: bool,
        with_data: bool,
    },
    Refresh(Refresh),
    Drop {
        kind: Kind,
        targets: Vec<Target>,
        if_exists: bool,
        cascade: bool,
    },
    Alter {
        target: Target,
        if_exists: bool,
        action: Action,
    },
    Comment {
        target: Target,
        text: Option<String>,
    },
    DiscardTemp,
    CommitActions,
    /// A form that is recognised in order to be refused with 0A000.
    Unsupported(String),
}

#[derive(Debug)]
pub struct CreateView {
    pub name: ObjectName,
    pub or_replace: bool,
    pub temporary: bool,
    pub columns: Vec<String>,
    pub query: Box<ast::Query>,
}

/// REFRESH MATERIALIZED VIEW.
#[derive(Debug)]
pub struct Refresh {
    pub target: Target,
    pub concurrently: bool,
    pub with_data: bool,
}

#[derive(Debug)]
pub enum Action {
    Rename(String),
    RenameColumn(String, String),
    SetSchema(String),
    Owner(RoleSpec),
    /// SET of a database, a function or a role.
    Set(String, SettingValue),
    /// None: RESET ALL.
    Reset(Option<String>),
    /// The clauses of ALTER FUNCTION, in their order.
    Attributes(Vec<Attribute>),
}

/// A clause of ALTER FUNCTION that CREATE FUNCTION has too.
#[derive(Debug)]
pub enum Attribute {
    Volatility(ast::FunctionBehavior),
    Strict(bool),
    SecurityDefiner(bool),
    Leakproof(bool),
    Parallel(ast::FunctionParallel),
    Cost(f64),
    Rows(f64),
    /// [`Action::Set`] or [`Action::Reset`].
    Setting(Action),
}

#[derive(Debug)]
pub enum SettingValue {
    List(Vec<String>),
    FromCurrent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Database,
    Schema,
    Table,
    View,
    MaterializedView,
    Sequence,
    Index,
    Function,
    Procedure,
    /// A function, a procedure or an aggregate.
    Routine,
    Aggregate,
    Type,
    Domain,
    Column,
    Constraint,
    Trigger,
}

impl Kind {
    pub const ALL: [Self; 16] = [
        Self::Database,
        Self::Schema,
        Self::Table,
        Self::View,
        Self::MaterializedView,
        Self::Sequence,
        Self::Index,
        Self::Function,
        Self::Procedure,
        Self::Routine,
        Self::Aggregate,
        Self::Type,
        Self::Domain,
        Self::Column,
        Self::Constraint,
        Self::Trigger,
    ];

    pub fn is_routine(self) -> bool {
        matches!(
            self,
            Self::Function | Self::Procedure | Self::Routine | Self::Aggregate
        )
    }

    /// The keyword, in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Database => "database",
            Self::Schema => "schema",
            Self::Table => "table",
            Self::View => "view",
            Self::MaterializedView => "materialized view",
            Self::Sequence => "sequence",
            Self::Index => "index",
            Self::Function => "function",
            Self::Procedure => "procedure",
            Self::Routine => "routine",
            Self::Type => "type",
            Self::Aggregate => "aggregate",
            Self::Domain => "domain",
            Self::Column => "column",
            Self::Constraint => "constraint",
            Self::Trigger => "trigger",
        }
    }
}

#[derive(Debug)]
pub struct Target {
    pub kind: Kind,
    /// The dotted name, never empty. A column or a constraint comes after its relation.
    pub parts: Vec<String>,
    /// A function's argument types, if they are given.
    pub args: Option<Vec<ast::DataType>>,
    /// One of the arguments has a mode, such as IN. `args` then has only the inputs.
    pub has_modes: bool,
}

impl Target {
    pub fn name(&self) -> &str {
        self.parts.last().map_or("", String::as_str)
    }
}
