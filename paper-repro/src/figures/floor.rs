//! What a machine allows: the time of a server that only logs, beside the time that a check needs.

use super::rounded;

/// Operations per second.
pub struct Rates {
    /// Of the server that only logs.
    pub floor: f64,
    /// The lowest that passes the check.
    pub needed: f64,
    pub ours: f64,
}

impl Rates {
    /// Follows a sentence about the floor. `operation` is the subject, such as "A round".
    pub fn sentence(&self, operation: &str) -> String {
        let [floor, needed, ours] =
            [self.floor, self.needed, self.ours].map(|rate| rounded(1e6 / rate));
        let bound = if self.floor >= self.needed {
            "and may take"
        } else {
            "but would need"
        };
        format!(
            "{operation} takes {floor} µs there, {bound} {needed} µs to pass. DBOS takes {ours} µs."
        )
    }
}
