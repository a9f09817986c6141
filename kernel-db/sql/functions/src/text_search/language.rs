//! What a configuration does with a token: it ignores it, drops a stop word, or makes a lexeme.

use std::collections::HashSet;
use std::sync::LazyLock;

use kernel_base::error::{Error, Result};
use kernel_sql_types::text_search::{Config, LEXEME_BYTES_MAX};
use rust_stemmers::{Algorithm, Stemmer};

use super::letters::lower;
use super::parser::{Kind, Parser, Token};

/// A longer word is not stemmed.
const STEMMED_BYTES_MAX: usize = 1000;

struct Dictionary {
    algorithm: Algorithm,
    stop_words: HashSet<&'static str>,
}

impl Dictionary {
    fn named(name: &str) -> Option<Self> {
        let algorithm = match name {
            "arabic" => Algorithm::Arabic,
            "danish" => Algorithm::Danish,
            "dutch" => Algorithm::Dutch,
            "english" => Algorithm::English,
            "french" => Algorithm::French,
            "german" => Algorithm::German,
            "greek" => Algorithm::Greek,
            "hungarian" => Algorithm::Hungarian,
            "italian" => Algorithm::Italian,
            "norwegian" => Algorithm::Norwegian,
            "portuguese" => Algorithm::Portuguese,
            "romanian" => Algorithm::Romanian,
            "russian" => Algorithm::Russian,
            "spanish" => Algorithm::Spanish,
            "swedish" => Algorithm::Swedish,
            "tamil" => Algorithm::Tamil,
            "turkish" => Algorithm::Turkish,
            _ => return None,
        };
        let mut lists = include_str!("stop_words.txt").split("\n\n");
        let list = lists.find_map(|list| list.strip_prefix(name)?.strip_prefix(':'));
        let stop_words = list.unwrap_or_default().split_whitespace().collect();
        Some(Self {
            algorithm,
            stop_words,
        })
    }

    fn stem(&self, word: String) -> Option<String> {
        if self.stop_words.contains(&*word) {
            return None;
        }
        let stemmer = Stemmer::create(self.algorithm);
        let stem = match self.algorithm {
            Algorithm::French if word.contains(['ë', 'ï']) => {
                super::french::stem(&stemmer, &word)
            }
            // Snowball 2 added this step.
            Algorithm::Russian => stemmer.stem(&word.replace('ё', "е")).into_owned(),
            _ => stemmer.stem(&word).into_owned(),
        };
        Some(if stem.is_empty() { word } else { stem })
    }
}

/// The dictionaries of one configuration. `simple` has none.
pub(super) struct Language {
    config: Config,
    ascii: Option<Dictionary>,
    other: Option<Dictionary>,
}

impl Language {
    pub fn of(config: Config) -> Result<&'static Self> {
        static ALL: LazyLock<Vec<Language>> = LazyLock::new(|| {
            let language = |(config, name)| Language {
                config,
                ascii: Dictionary::named(if name == "russian" { "english" } else { name }),
                other: Dictionary::named(name),
            };
            Config::all().map(language).collect()
        });
        ALL.iter().find(|own| own.config == config).ok_or_else(|| {
            let message = format!(
                "text search configuration with OID {} does not exist",
                config.0
            );
            Error::new(sqlstate::UNDEFINED_OBJECT, message)
        })
    }

    /// The lexeme of a token that has a position. None for a stop word.
    pub fn lexeme(&self, token: Token<'_>) -> Option<String> {
        let (word, dictionary) = if token.text.is_ascii() {
            (token.text.to_ascii_lowercase(), &self.ascii)
        } else {
            (token.text.chars().map(lower).collect(), &self.other)
        };
        let is_stemmed = matches!(token.kind, Kind::Word | Kind::Hyphenated)
            && token.text.len() <= STEMMED_BYTES_MAX
            && !word.contains(|c: char| c.is_ascii_digit());
        match dictionary {
            Some(dictionary) if is_stemmed => dictionary.stem(word),
            _ => Some(word),
        }
    }

    /// One item for each position of a document: its lexeme, or None for a stop word.
    pub fn words(&self, text: &str) -> impl Iterator<Item = Option<String>> {
        tokens(text)
            .filter(has_position)
            .map(|token| self.lexeme(token))
    }
}

/// The tokens of a document, without those that are too long for a lexeme.
pub(super) fn tokens(text: &str) -> impl Iterator<Item = Token<'_>> {
    Parser::new(text).filter(|token| token.text.len() <= LEXEME_BYTES_MAX)
}

pub(super) fn has_position(token: &Token<'_>) -> bool {
    !matches!(
        token.kind,
        Kind::Blank | Kind::Tag | Kind::Entity | Kind::Protocol
    )
}
