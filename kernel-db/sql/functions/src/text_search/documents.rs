//! Turns texts and JSON values into vectors.

use kernel_base::error::{Error, Result};
use kernel_base::transaction::Budget;
use kernel_sql_types::Value;
use kernel_sql_types::json::{Node, scan};
use kernel_sql_types::text_search::{Config, POSITIONS_MAX, Position, VectorBuilder};

use super::language::Language;
use super::{admit, configured};
use crate::{Args, FnCtx};

struct Document {
    language: &'static Language,
    builder: VectorBuilder,
    position: u32,
}

impl Document {
    fn new(language: &'static Language) -> Self {
        Self {
            language,
            builder: VectorBuilder::default(),
            position: 0,
        }
    }

    /// Returns whether the text has a lexeme.
    fn add(&mut self, text: &str, budget: &mut Budget) -> Result<bool> {
        let mut has_lexeme = false;
        for word in self.language.words(text) {
            budget.step(1)?;
            self.position += 1;
            let Some(lexeme) = word else { continue };
            has_lexeme = true;
            // PostgreSQL keeps one position fewer for a document than for a literal.
            let positions = self.builder.entry(lexeme)?;
            if positions.len() < POSITIONS_MAX - 1 {
                positions.push(Position::new(self.position, 0));
            }
        }
        Ok(has_lexeme)
    }
}

/// The vector of several texts, whose positions follow each other.
pub(super) fn vector_of(config: Config, texts: &[&str], budget: &mut Budget) -> Result<Value> {
    let mut document = Document::new(Language::of(config)?);
    for text in texts {
        document.add(admit(text, budget)?, budget)?;
    }
    document.builder.finish()
}

pub(super) fn of_text(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (config, args) = configured(args, context)?;
    vector_of(config, &[args.text(0)?], context.budget)
}

pub(super) fn of_json(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let (config, args) = configured(args, context)?;
    let wanted = match args.get(1) {
        Some(filter) => wanted_pieces(json_text(filter))?,
        None => vec![Piece::String],
    };
    let mut document = Document::new(Language::of(config)?);
    let json = admit(json_text(&args[0]), context.budget)?;
    for (piece, text) in pieces(json).filter(|own| wanted.contains(&own.0)) {
        let text = match piece {
            Piece::Key | Piece::String => scan::unquote(text)?,
            _ => text.into(),
        };
        // The gap keeps a phrase from matching across two values.
        if document.add(&text, context.budget)? {
            document.position += 1;
        }
    }
    document.builder.finish()
}

pub(super) fn json_text(value: &Value) -> &str {
    match value {
        Value::Json(text) | Value::Jsonb(text) => text,
        _ => "null",
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Piece {
    Key,
    String,
    Number,
    Boolean,
    /// Null, or one character of punctuation or white space.
    Other,
}

/// Cuts valid JSON into its tokens.
pub(super) fn pieces(mut rest: &str) -> impl Iterator<Item = (Piece, &str)> {
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        let length = match first {
            '"' | '-' | '0'..='9' | 'a'..='z' => scan::next_child(&mut { rest })?.len(),
            _ => first.len_utf8(),
        };
        let text;
        (text, rest) = rest.split_at(length);
        let piece = match first {
            '"' if rest.trim_start().starts_with(':') => Piece::Key,
            '"' => Piece::String,
            '-' | '0'..='9' => Piece::Number,
            't' | 'f' => Piece::Boolean,
            _ => Piece::Other,
        };
        Some((piece, text))
    })
}

fn wanted_pieces(filter: &str) -> Result<Vec<Piece>> {
    let wrong = || {
        Error::invalid_parameter(format!("wrong flag in flag array: {filter}"))
            .hint(r#"use "string", "numeric", "boolean", "key" or "all""#)
    };
    let flags = match Node::parse(filter)? {
        Node::Array(flags) => flags,
        flag => vec![flag],
    };
    let mut wanted = Vec::new();
    for flag in flags {
        let Node::String(name) = flag else {
            return Err(wrong());
        };
        match &*name.to_ascii_lowercase() {
            "all" => wanted.extend([Piece::Key, Piece::String, Piece::Number, Piece::Boolean]),
            "key" => wanted.push(Piece::Key),
            "string" => wanted.push(Piece::String),
            "numeric" => wanted.push(Piece::Number),
            "boolean" => wanted.push(Piece::Boolean),
            _ => return Err(wrong()),
        }
    }
    wanted.sort_unstable();
    wanted.dedup();
    Ok(wanted)
}
