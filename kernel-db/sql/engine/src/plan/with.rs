//! Statements whose WITH clause writes.

use super::Plan;

/// The statements of WITH that write, and the main statement, in the order in which they run.
#[derive(Debug)]
pub struct With {
    pub parts: Vec<Part>,
    /// Of MERGE, which has a main statement for each action: the id of the joined rows, and their
    /// column with the number of the WHEN MATCHED clause. The target's key follows that column.
    pub merge: Option<(usize, usize)>,
}

#[derive(Debug)]
pub struct Part {
    /// The name of a WITH query, and the id under which `Source::Working` finds its RETURNING
    /// rows. None for the main statement.
    pub cte: Option<(String, usize)>,
    pub plan: Plan,
    /// Ids of the tables that later parts read or write.
    pub used_later: Vec<u32>,
}

impl Part {
    pub fn new(cte: Option<(String, usize)>, plan: Plan) -> Self {
        let used_later = Vec::new();
        Self {
            cte,
            plan,
            used_later,
        }
    }
}

impl With {
    pub fn main(&self) -> Option<&Plan> {
        let main = self.parts.iter().find(|part| part.cte.is_none());
        main.map(|part| &part.plan)
    }
}
