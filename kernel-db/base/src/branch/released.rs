//! The records of branches that were created while every branch had an expiry.

use super::registry::{NEVER, Record};

const DAY_US: i64 = 86_400_000_000;

/// Such a branch got 7 days by default, and that of a review 30 days plus the task's time limit.
pub(super) fn without_default_expiry(mut record: Record) -> Record {
    let lifetime_us = record.expires_us.saturating_sub(record.created_us);
    let is_of_review = record.name.starts_with("job-") && lifetime_us >= 30 * DAY_US;
    if !record.is_expiry_chosen && (lifetime_us == 7 * DAY_US || is_of_review) {
        record.expires_us = NEVER;
    }
    record
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;

    #[test]
    fn only_a_default_expiry_ends() {
        for (name, days, is_expiry_chosen, expected) in [
            ("trial", 7, false, NEVER),
            ("job-0-1-0-1-abcdef", 30, false, NEVER),
            ("trial", 30, false, 30 * DAY_US),
            ("trial", 7, true, 7 * DAY_US),
        ] {
            let stored = Record {
                name: name.into(),
                expires_us: days * DAY_US,
                is_expiry_chosen,
                ..Record::default()
            };
            let read = Record::from_bytes(&stored.encode_to_vec()).unwrap();
            assert_eq!(read.expires_us, expected, "{name} {days}");
        }
    }
}
