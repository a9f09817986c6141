//! Nothing lost, nothing doubled, nothing half.

use std::collections::BTreeMap;

use super::{Lists, Outcome, Transaction};

/// Compares what was acknowledged, refused and of unknown outcome with what is there.
pub fn complete(transactions: &[Transaction], end: &Lists) -> Result<(), String> {
    let mut held: BTreeMap<u64, u64> = BTreeMap::new();
    for (list, elements) in end {
        for element in elements {
            if held.insert(*element, *list).is_some() {
                return Err(format!(
                    "{element} is there twice, the second time in list {list}"
                ));
            }
        }
    }
    for transaction in transactions {
        let appended = transaction.appended().count();
        let there = transaction.appended();
        let there = there
            .filter(|(list, element)| held.remove(element) == Some(*list))
            .count();
        let wrong = match transaction.outcome {
            Outcome::Acknowledged if there < appended => "was acknowledged and is lost",
            Outcome::Refused if there > 0 => "was refused and is there",
            Outcome::Unknown if there > 0 && there < appended => "is there by halves",
            _ => continue,
        };
        return Err(format!(
            "{wrong} ({there} of {appended} elements): {transaction:?}"
        ));
    }
    match held.first_key_value() {
        Some((element, list)) => Err(format!(
            "list {list} holds {element}, which nobody put there"
        )),
        None => Ok(()),
    }
}
