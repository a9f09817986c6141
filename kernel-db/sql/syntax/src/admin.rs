//! The statements with which the command line administers a cluster.
//!
//! Each has one fixed form, whose arguments are parameters. The node runs it as a transaction of its
//! own, for a superuser.

use crate::words::Words;
use kernel_sql_types::admin::Step;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admin {
    /// A step of a backup, a restore, a snapshot, a purge or a check.
    Step(Step),
    Repartition(Repartition),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repartition {
    /// Takes the number of partitions and the pace.
    Begin,
    Status,
    Cancel,
}

const REPARTITION: [(&str, Repartition); 3] = [
    ("REPARTITION TO $1 PACE $2", Repartition::Begin),
    ("REPARTITION STATUS", Repartition::Status),
    ("REPARTITION CANCEL", Repartition::Cancel),
];

/// The statement that begins with the upper-case word `first`, if it is one of these.
pub(crate) fn parse(first: &str, words: &mut Words<'_>) -> Option<Admin> {
    if !matches!(
        first,
        "BACKUP" | "CHECK" | "PURGE" | "REPARTITION" | "RESTORE" | "SNAPSHOT"
    ) {
        return None;
    }
    let steps = Step::ALL.map(|step| (step.text(), Admin::Step(step)));
    let others = REPARTITION.map(|(form, statement)| (form, Admin::Repartition(statement)));
    steps.into_iter().chain(others).find_map(|(form, admin)| {
        let mut form = Words::new(form);
        form.eat(first).then_some(())?;
        *words = after(form, *words)?;
        Some(admin)
    })
}

/// The rest of `words`, if they begin with the tokens of `form`.
fn after<'a>(mut form: Words<'_>, mut words: Words<'a>) -> Option<Words<'a>> {
    while let Some(expected) = form.next_with_parameters() {
        let found = words.next_with_parameters()?;
        found.eq_ignore_ascii_case(expected).then_some(())?;
    }
    Some(words)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Statement, parse};

    #[test]
    fn case_spacing_and_comments_do_not_matter() {
        let steps = Step::ALL.map(|step| (step.text(), Admin::Step(step)));
        let others = REPARTITION.map(|(form, statement)| (form, Admin::Repartition(statement)));
        for (form, admin) in steps.into_iter().chain(others) {
            let loose = form
                .to_lowercase()
                .replace(", ", ",")
                .replace(' ', "\n/* a */ ");
            for text in [form, &format!("-- b\n {loose} ;")] {
                assert_eq!(parse(text).unwrap(), Statement::Admin(admin), "{text}");
            }
        }
    }

    #[test]
    fn other_forms_are_syntax_errors() {
        for text in [
            "REPARTITION",
            "REPARTITION STATUS x",
            "BACKUP HOLD $ 1",
            "BACKUP HOLD $12",
        ] {
            let error = crate::check_syntax(text).unwrap_err();
            assert_eq!(error.sqlstate(), "42601", "{text}");
        }
    }
}
