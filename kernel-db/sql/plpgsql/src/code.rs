//! What a procedure compiles to: a tree of statements over the slots of one frame.

use super::compile::{LateBody, LateProgram};
use super::field::Field;
use super::scope::Variable;
use kernel_base::error::Error;
use kernel_sql_engine::plan::HomeSlots;
use kernel_sql_engine::prepare::{Prepared, PreparedExpr};
use kernel_sql_syntax::plpgsql::ast::{Condition, Level, Motion};
use kernel_sql_types::{DataType, Value};

/// Number of a loop or labelled block that EXIT and CONTINUE can name.
pub type Target = usize;

/// A compiled procedure.
#[derive(Debug)]
pub struct Program {
    pub name: String,
    /// Frame at the start, without arguments: these take the first slots.
    pub frame: Vec<Value>,
    pub inputs: usize,
    pub found: usize,
    pub result: ResultShape,
    pub body: Vec<Code>,
    /// In the place of `body`, for a procedure that is compiled as it runs.
    pub late: Option<Box<LateProgram>>,
    pub partition_param: Option<usize>,
    pub home_slots: HomeSlots,
    pub may_leave: bool,
    pub touches_tables: bool,
    pub writes: bool,
}

/// How a procedure's result is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResultShape {
    Void,
    Scalar(DataType),
    /// OUT parameters.
    Out(Vec<usize>),
    Set,
}

/// An expression whose value is converted to a slot's type where SQL has no cast for it, through its text.
#[derive(Debug)]
pub struct Value1 {
    pub expr: PreparedExpr,
    pub convert: Option<DataType>,
}

/// A slot that is assigned to.
#[derive(Clone, Debug)]
pub struct Place {
    pub slot: usize,
    pub convert: Option<DataType>,
    /// The modifier of its type.
    pub max_len: Option<u32>,
    /// Name of a variable that refuses NULL.
    pub not_null: Option<String>,
    pub typing: Option<std::sync::Arc<Typing>>,
}

impl Place {
    /// A slot that takes its values as they are.
    pub fn plain(slot: usize) -> Self {
        Self {
            slot,
            convert: None,
            max_len: None,
            not_null: None,
            typing: None,
        }
    }
}

/// Where the columns of a row go.
#[derive(Debug)]
pub enum RowTarget {
    /// Variables that take one column each, one after another.
    List(Vec<Place>),
    /// A variable of type `record`. Its mark gets the number of the shape.
    Record {
        slots: Vec<usize>,
        mark: usize,
        shape: usize,
    },
    /// A variable with the row type of a table.
    Row { fields: Vec<Place>, mark: usize },
    /// A variable that holds a composite value in one slot.
    Composite {
        fields: Vec<Place>,
        variable: Place,
        empty: kernel_sql_types::record::Record,
    },
}

impl RowTarget {
    #[inline]
    pub fn width(&self) -> usize {
        match self {
            Self::Record { slots, .. } => slots.len(),
            Self::List(fields) | Self::Row { fields, .. } | Self::Composite { fields, .. } => {
                fields.len()
            }
        }
    }
}

/// What a store needs if the target has a domain, or is a field of a row or of a composite variable.
#[derive(Debug)]
pub struct Typing {
    pub check: kernel_sql_engine::plan::DomainCheck,
    /// The field's index, the variable or field that contains it, and the value that replaces a NULL there.
    pub within: Option<(usize, Place, kernel_sql_types::record::Record)>,
    /// The mark of the row variable that the store makes other than NULL.
    pub row_mark: Option<usize>,
}

#[derive(Debug)]
pub enum Code {
    Block(Box<BlockCode>),
    Assign(Place, Value1),
    AssignRow(Value1, Box<RowTarget>),
    /// One statement, compiled for each shape that the record with this mark can have.
    ByShape {
        mark: usize,
        variants: Vec<(usize, Vec<Code>)>,
    },
    AssignElement(Box<ElementCode>),
    /// With the slot that holds the name of the cursor.
    Cursor(usize, Box<CursorCode>),
    Execute(Box<ExecuteCode>),
    Foreach(Box<ForeachCode>),
    Late(Box<LateBody>),
    If {
        arms: Vec<(PreparedExpr, Vec<Code>)>,
        otherwise: Vec<Code>,
    },
    Case {
        operand: Option<(usize, PreparedExpr)>,
        arms: Vec<(PreparedExpr, Vec<Code>)>,
        otherwise: Option<Vec<Code>>,
    },
    Loop {
        target: Target,
        condition: Option<PreparedExpr>,
        body: Vec<Code>,
    },
    ForRange(Box<ForRangeCode>),
    ForQuery {
        target: Target,
        query: Prepared,
        into: RowTarget,
        body: Vec<Code>,
    },
    Leave {
        again: bool,
        target: Target,
        when: Option<PreparedExpr>,
    },
    Return(Option<Value1>),
    /// RETURN of a row that does not fit the result. Unless it is NULL, the call ends with the error.
    ReturnMismatch(Value1, Error),
    ReturnNext(NextRow),
    ReturnQuery(Prepared),
    Raise(Box<RaiseCode>),
    Assert {
        condition: PreparedExpr,
        message: Option<PreparedExpr>,
    },
    Sql {
        statement: Prepared,
        into: Option<IntoCode>,
    },
    Diagnostics(Vec<(Place, Item)>),
    /// A statement that does not fit the schema.
    Fail(Error),
    /// A statement that a replay shows.
    Traced(Box<(kernel_sql_engine::exec::replay::Site, Code)>),
}

#[derive(Debug)]
pub struct ElementCode {
    pub place: Place,
    pub element: DataType,
    pub subscripts: Vec<Value1>,
    pub value: Value1,
}

#[derive(Debug)]
pub struct ExecuteCode {
    pub command: PreparedExpr,
    pub using: Vec<PreparedExpr>,
    pub destination: Destination,
}

#[derive(Debug)]
pub enum CursorCode {
    Open(OpenCode),
    Fetch {
        motion: Motion,
        count: Value1,
        targets: Option<Vec<Variable>>,
    },
    Close,
    Loop {
        open: OpenCode,
        record: Variable,
        target: Target,
        body: Vec<Code>,
    },
}

#[derive(Debug)]
pub struct OpenCode {
    /// The values of a bound cursor's parameters.
    pub arguments: Vec<(Place, Value1)>,
    pub query: CursorSource,
    pub scrolls: bool,
}

#[derive(Debug)]
pub enum CursorSource {
    Static(std::sync::Arc<Prepared>, Vec<Field>),
    Dynamic(Box<ExecuteCode>),
}

/// Where the rows of an EXECUTE go.
#[derive(Debug)]
pub enum Destination {
    Nowhere,
    Into {
        strict: bool,
        targets: Vec<Variable>,
    },
    Loop {
        targets: Vec<Variable>,
        target: Target,
        body: Vec<Code>,
    },
    Result,
}

#[derive(Debug)]
pub struct ForeachCode {
    pub target: Target,
    /// One for the element, or one for each of its fields.
    pub places: RowTarget,
    pub spreads: bool,
    pub slice: usize,
    pub array: PreparedExpr,
    pub element: DataType,
    pub body: Vec<Code>,
}

/// One row of the result.
#[derive(Debug)]
pub enum NextRow {
    Value(Value1),
    Slots(Vec<usize>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Item {
    RowCount,
    State,
    Message,
    Detail,
    Hint,
    Schema,
    Table,
    Column,
    Constraint,
}

#[derive(Debug)]
pub struct IntoCode {
    pub strict: bool,
    /// More than one row is an error even without STRICT: INSERT, UPDATE, DELETE.
    pub single: bool,
    pub places: RowTarget,
}

#[derive(Debug)]
pub struct BlockCode {
    pub target: Target,
    /// Declared variables in order: initial value, NULL without one.
    pub variables: Vec<(Place, Option<Value1>)>,
    pub body: Vec<Code>,
    pub handlers: Vec<HandlerCode>,
    /// Slots of SQLSTATE and SQLERRM in the handlers.
    pub state: usize,
    pub message: usize,
}

#[derive(Debug)]
pub struct HandlerCode {
    pub conditions: Vec<Condition>,
    pub body: Vec<Code>,
}

#[derive(Debug)]
pub struct ForRangeCode {
    pub target: Target,
    pub slot: usize,
    pub reverse: bool,
    pub from: Value1,
    pub to: Value1,
    pub by: Option<Value1>,
    pub body: Vec<Code>,
}

#[derive(Debug)]
pub struct RaiseCode {
    pub level: Level,
    pub format: Option<String>,
    pub arguments: Vec<PreparedExpr>,
    pub state: Option<String>,
    pub name: Option<String>,
    pub using: Vec<(UsingOption, PreparedExpr)>,
    pub again: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsingOption {
    Message,
    Detail,
    Hint,
    Errcode,
    Table,
    Column,
    Constraint,
    /// DATATYPE and SCHEMA: fields the kernel's errors do not carry.
    Other,
}
