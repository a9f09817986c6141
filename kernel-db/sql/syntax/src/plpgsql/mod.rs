//! The grammar of PL/pgSQL. The SQL inside a body stays text, which the engine parses when it
//! compiles the function.

pub mod ast;
pub mod conditions;
mod escapes;
mod lexer;
mod parser;

pub use lexer::syntax_error;
pub use parser::parse;
