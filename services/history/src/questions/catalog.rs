//! The list of the questions.

use crate::archive::segment::ACCESSES;
use crate::archive::sql;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Form {
    View,
    Table,
    /// A function that returns one value.
    Scalar,
}

#[derive(Debug)]
pub struct Question {
    pub name: &'static str,
    pub form: Form,
    /// A parameter's name decides its type and its default.
    pub parameters: &'static [&'static str],
    pub columns: &'static str,
    pub sql: &'static str,
}

impl Question {
    pub fn named(name: &str) -> Option<&'static Self> {
        QUESTIONS.iter().find(|question| question.name == name)
    }

    /// False if it reads no events, or reads the waiting ones from the kernel.
    pub fn needs_drain(&self) -> bool {
        !matches!(self.name, "node" | "table_as_of" | "file_as_of")
    }

    /// DataFusion's table functions have no schema.
    pub fn function(&self) -> String {
        format!("provenance_{}", self.name)
    }

    pub fn signature(&self) -> String {
        format!("provenance.{}({})", self.name, self.parameters.join(", "))
    }
}

macro_rules! questions {
    ($($form:ident $name:ident($($parameter:ident),*) -> $columns:expr;)*) => {
        pub const QUESTIONS: &[Question] = &[$(Question {
            name: stringify!($name),
            form: Form::$form,
            parameters: &[$(stringify!($parameter)),*],
            columns: $columns,
            sql: sql!(concat!("questions/", stringify!($name))),
        }),*];
    };
}

pub const EDGES: &str = "depth int4, source text, target text, at timestamptz, kind text";
pub const REACHED: &str = "node text, depth int4, at timestamptz";
pub const ROWS: &str = "key text, content text";
const SCORES: &str = "object text, score float8";

questions! {
    View accesses() -> ACCESSES;
    Table accesses_between(since, until) -> ACCESSES;
    Scalar node(subject) -> "node text";
    Table who(node, since) -> "actor text, user_name text, action text, object text, \
        transactions int8, first_at timestamptz, last_at timestamptz";
    // 1
    View writers() -> "object text, block int8, writes int8, first_writer text, \
        first_at timestamptz, last_writer text, last_at timestamptz";
    Table most_changed(since, until, top) -> "object text, changes int8, writers int8";
    // 2
    Table deliveries(until) -> "at timestamptz, sender text, receiver text, message text";
    Table conversations(since, until) -> "sender text, receiver text, messages int8, \
        first_at timestamptz, last_at timestamptz";
    Table fell_silent(silent_since, since) -> "one text, other text, last_at timestamptz";
    // 3
    Table placements(since, until) -> "job text, task_index int8, attempt int4, user_name text, \
        host text, started_at timestamptz, finished_at timestamptz";
    Table reachable(suspect, since, max_depth) -> REACHED;
    // 4 and 5
    Table downstream(node, within, since, max_depth) -> EDGES;
    Table upstream(node, within, since, max_depth) -> EDGES;
    // 6
    Table table_as_of(name, moment, key_part) -> ROWS;
    Scalar file_as_of(user_name, path, moment) -> "file_as_of bytea";
    Table changes(node, after) -> "at timestamptz, transaction_id int8, actor text, kind text, \
        table_name text, key text, old_row text, new_row text";
    // 7
    Table leak(origin, destination, within, since, max_depth) -> EDGES;
    // 8
    Table default_score() -> SCORES;
    View score() -> SCORES;
    Table ranking(top) -> "rank int8, object text, score float8";
    // 9
    Table check_rights(node, holder, within, since, max_depth) -> "ancestor text, depth int4, \
        is_allowed bool";
    // 10
    Table pipelines() -> "job text, name text, state text, finished_at timestamptz";
    Scalar finished(pipeline, day) -> "finished bool";
    Table made_by(node, since) -> "depth int4, actor text, pipeline text, at timestamptz";
}
