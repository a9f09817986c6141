//! Syntax tree of a procedure. SQL inside it is kept as text.

/// A piece of SQL: an expression or a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    pub text: String,
    /// Byte offset in the body.
    pub at: usize,
}

/// A possibly qualified name, each part in lower case unless it was quoted.
pub type Name = Vec<String>;

#[derive(Clone, Debug)]
pub struct Block {
    pub label: Option<String>,
    /// Of the outermost one: `#variable_conflict use_column`.
    pub columns_win: bool,
    /// Of the outermost one: the body contains DDL, EXECUTE or a cursor.
    pub is_dynamic: bool,
    pub declarations: Vec<Declaration>,
    pub body: Vec<Statement>,
    pub handlers: Vec<Handler>,
}

#[derive(Clone, Debug)]
pub struct Declaration {
    pub name: String,
    pub kind: DeclarationKind,
}

#[derive(Clone, Debug)]
pub enum DeclarationKind {
    Variable {
        of: TypeName,
        constant: bool,
        not_null: bool,
        default: Option<Fragment>,
    },
    /// `name ALIAS FOR other`.
    Alias(Name),
    /// `name CURSOR FOR query`.
    Cursor(BoundCursor),
}

#[derive(Clone, Debug)]
pub struct BoundCursor {
    pub parameters: Vec<(String, TypeName)>,
    pub query: Fragment,
    /// False for NO SCROLL.
    pub scrolls: bool,
}

/// An argument of a bound cursor, with its name if it has one.
pub type CursorArgument = (Option<String>, Fragment);

#[derive(Clone, Debug)]
pub enum CursorAction {
    OpenBound(Vec<CursorArgument>),
    Open {
        query: CursorQuery,
        scrolls: bool,
    },
    /// FETCH, or without targets MOVE.
    Fetch {
        motion: Motion,
        count: Fragment,
        targets: Option<Vec<Name>>,
    },
    Close,
    /// `FOR record IN cursor`.
    Loop {
        label: Option<String>,
        record: String,
        arguments: Vec<CursorArgument>,
        body: Vec<Statement>,
    },
}

#[derive(Clone, Debug)]
pub enum CursorQuery {
    Static(Fragment),
    Dynamic(Execute),
}

/// What the count of a FETCH or a MOVE means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Motion {
    /// The number of one row. A negative one counts from the end.
    Absolute,
    /// The distance to one row.
    Relative,
    /// So many of the next rows.
    Forward,
    Backward,
}

#[derive(Clone, Debug)]
pub enum TypeName {
    /// SQL's name of a type.
    Sql(Fragment),
    Record,
    /// `variable%TYPE` or `table.column%TYPE`.
    SameAs(Name),
    /// `table%ROWTYPE`.
    RowOf(Name),
}

/// `WHEN conditions THEN statements` of an exception clause.
#[derive(Clone, Debug)]
pub struct Handler {
    pub conditions: Vec<Condition>,
    pub body: Vec<Statement>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    Others,
    /// A SQLSTATE, or the first two characters of a class and "000".
    State(String),
}

#[derive(Clone, Debug)]
pub struct Statement {
    pub kind: StatementKind,
    /// Its bytes in the body.
    pub span: std::ops::Range<usize>,
}

/// Where result rows go.
#[derive(Clone, Debug)]
pub struct Into {
    pub strict: bool,
    pub targets: Vec<Name>,
}

#[derive(Clone, Debug)]
pub enum StatementKind {
    Block(Block),
    Assign {
        target: Name,
        value: Fragment,
    },
    /// `target[subscript]... := value`.
    AssignElement {
        target: Name,
        subscripts: Vec<Fragment>,
        value: Fragment,
    },
    Execute(Box<Execute>),
    Foreach(Box<Foreach>),
    If {
        arms: Vec<(Fragment, Vec<Statement>)>,
        otherwise: Vec<Statement>,
    },
    /// With an operand each arm is a list of values, without one a condition.
    Case {
        operand: Option<Fragment>,
        arms: Vec<(Fragment, Vec<Statement>)>,
        otherwise: Option<Vec<Statement>>,
    },
    Loop {
        label: Option<String>,
        body: Vec<Statement>,
    },
    While {
        label: Option<String>,
        condition: Fragment,
        body: Vec<Statement>,
    },
    ForRange(Box<ForRange>),
    ForQuery {
        label: Option<String>,
        targets: Vec<Name>,
        query: Fragment,
        body: Vec<Statement>,
    },
    Leave {
        again: bool,
        label: Option<String>,
        when: Option<Fragment>,
    },
    Return(Option<Fragment>),
    ReturnNext(Option<Fragment>),
    ReturnQuery(Fragment),
    Raise(Box<Raise>),
    Assert {
        condition: Fragment,
        message: Option<Fragment>,
    },
    Sql {
        text: Fragment,
        into: Option<Into>,
    },
    Perform(Fragment),
    /// The whole statement.
    Call(Fragment),
    Cursor(Name, Box<CursorAction>),
    Diagnostics {
        stacked: bool,
        items: Vec<(Name, String)>,
    },
    Null,
}

#[derive(Clone, Debug)]
pub struct Execute {
    pub command: Fragment,
    pub using: Vec<Fragment>,
    pub result: ExecuteFor,
}

/// What becomes of the rows of an EXECUTE.
#[derive(Clone, Debug)]
pub enum ExecuteFor {
    Effect,
    Into(Into),
    Loop {
        label: Option<String>,
        targets: Vec<Name>,
        body: Vec<Statement>,
    },
    Return,
}

#[derive(Clone, Debug)]
pub struct Foreach {
    pub label: Option<String>,
    pub targets: Vec<Name>,
    /// The dimensions of each part; 0 for elements.
    pub slice: usize,
    pub array: Fragment,
    pub body: Vec<Statement>,
}

#[derive(Clone, Debug)]
pub struct ForRange {
    pub label: Option<String>,
    pub variable: String,
    pub reverse: bool,
    pub from: Fragment,
    pub to: Fragment,
    pub by: Option<Fragment>,
    pub body: Vec<Statement>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// DEBUG and LOG: not sent to clients by default, so dropped.
    Quiet,
    Info,
    Notice,
    Warning,
    Exception,
}

/// RAISE.
#[derive(Clone, Debug)]
pub struct Raise {
    pub level: Level,
    /// Format string; none for RAISE condition and for a bare RAISE.
    pub format: Option<String>,
    pub arguments: Vec<Fragment>,
    /// From RAISE condition_name or RAISE SQLSTATE '...'.
    pub state: Option<String>,
    /// The condition as it was named: the message if there is no other.
    pub name: Option<String>,
    /// USING option = expression.
    pub using: Vec<(String, Fragment)>,
    /// A bare RAISE in a handler: raise again what it handles.
    pub again: bool,
}
