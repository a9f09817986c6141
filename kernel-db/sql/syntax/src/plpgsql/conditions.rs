//! Names of error conditions, as RAISE and EXCEPTION WHEN write them.

/// The SQLSTATE of a condition's name.
pub fn state(name: &str) -> Option<&'static str> {
    let mut lines = include_str!("conditions.txt").lines();
    lines.find_map(|line| {
        line.strip_prefix(name)?
            .strip_prefix(' ')
            .filter(|own| is_state(own))
    })
}

/// True for five digits and capital letters.
pub fn is_state(text: &str) -> bool {
    text.len() == 5
        && text
            .bytes()
            .all(|b| b.is_ascii_digit() || b.is_ascii_uppercase())
}
