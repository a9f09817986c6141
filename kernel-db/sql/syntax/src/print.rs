//! Prints syntax trees in PostgreSQL's syntax. sqlparser's own printout contains the marks.

use crate::parser::parse_query;
pub use crate::rewrite::query::standard_text;

/// True if the printout of a tree contains marks.
pub fn has_marks(printed: &str) -> bool {
    printed.contains('\0')
}

/// The printed query of a view or a policy in PostgreSQL's syntax, without the marks. A stored
/// text may have them, and [`parse_query`] reads both forms.
pub fn query_text(printed: String) -> String {
    if !has_marks(&printed) {
        return printed;
    }
    let standard = standard_text(printed.clone());
    // A query must never change its meaning, so text that parses differently keeps its marks.
    let is_same = parse_query(&standard).is_ok_and(|query| query.to_string() == printed);
    if is_same { standard } else { printed }
}
