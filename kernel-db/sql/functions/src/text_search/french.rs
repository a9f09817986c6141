//! French words with `ë` or `ï`.
//!
//! PostgreSQL has Snowball 2, which reads these letters as a silent consonant and a plain vowel, so
//! that `héroïque` loses `-ique`. The crate has the earlier rules, so this module respells the word.

use rust_stemmers::Stemmer;

const VOWELS: &str = "aeiouyâàëéêèïîôûù";

pub(super) fn stem(stemmer: &Stemmer, word: &str) -> String {
    let mut spelled = String::new();
    for (at, c) in word.char_indices() {
        let rest = &word[at + c.len_utf8()..];
        let follows_vowel = spelled.ends_with(|last| VOWELS.contains(last));
        match c {
            'ë' => spelled.push_str("He"),
            'ï' if is_verb_ending(stemmer, rest) => spelled.push_str("Hï"),
            'ï' => spelled.push_str("Hi"),
            // Snowball writes a vowel that acts as a consonant in upper case.
            'i' | 'u' | 'y'
                if (follows_vowel || c == 'y')
                    && rest.starts_with(|next| VOWELS.contains(next)) =>
            {
                spelled.push(c.to_ascii_uppercase());
            }
            'y' if follows_vowel => spelled.push('Y'),
            'u' if spelled.ends_with('q') => spelled.push('U'),
            _ => spelled.push(c),
        }
    }
    stemmer
        .stem(&spelled)
        .replace("He", "ë")
        .replace("Hi", "ï")
        .replace('H', "")
}

/// Whether `i` and `rest` are an ending that only verbs like `finir` have. `haïr` keeps those.
fn is_verb_ending(stemmer: &Stemmer, rest: &str) -> bool {
    !matches!(rest, "ez" | "ssement" | "ssements")
        && !rest.contains('ï')
        && stemmer.stem(&format!("fini{rest}")) == "fin"
}
