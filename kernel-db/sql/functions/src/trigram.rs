//! The extension pg_trgm: how similar two texts are, by their groups of three characters.
//!
//! A word is a run of letters and digits. Its trigrams are those of its lower case, with two spaces
//! before it and one after it.

use std::collections::HashMap;

use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_base::meter::reserve_large;
use kernel_base::transaction::Budget;
use kernel_sql_types::DataType::{Bool, Float4, Text};
use kernel_sql_types::text_search::checksum;
use kernel_sql_types::{Value, array, settings};

use crate::overload::{Overload, TEXT_ARRAY, f};
use crate::text_search::admit;
use crate::text_search::letters::{is_alphanumeric, lower};
use crate::{Args, FnCtx, mismatch};
use Measure::{StrictWord, Whole, Word};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("show_trgm", &[Text], TEXT_ARRAY, show),
    f("show_limit", &[], Float4, show_limit).stable(),
    f("set_limit", &[Float4], Float4, set_limit).volatile(),
    f("similarity", &[Text, Text], Float4, |a, c| Whole.of(a, 0, c).map(Value::Float4)),
    f("word_similarity", &[Text, Text], Float4, |a, c| Word.of(a, 0, c).map(Value::Float4)),
    f("strict_word_similarity", &[Text, Text], Float4, |a, c| StrictWord.of(a, 0, c).map(Value::Float4)),
    f("%", &[Text, Text], Bool, |a, c| Whole.is_similar(a, 0, c)).stable(),
    f("<%", &[Text, Text], Bool, |a, c| Word.is_similar(a, 0, c)).stable(),
    f("%>", &[Text, Text], Bool, |a, c| Word.is_similar(a, 1, c)).stable(),
    f("<<%", &[Text, Text], Bool, |a, c| StrictWord.is_similar(a, 0, c)).stable(),
    f("%>>", &[Text, Text], Bool, |a, c| StrictWord.is_similar(a, 1, c)).stable(),
    f("<->", &[Text, Text], Float4, |a, c| Whole.distance(a, 0, c)),
    f("<<->", &[Text, Text], Float4, |a, c| Word.distance(a, 0, c)),
    f("<->>", &[Text, Text], Float4, |a, c| Word.distance(a, 1, c)),
    f("<<<->", &[Text, Text], Float4, |a, c| StrictWord.distance(a, 0, c)),
    f("<->>>", &[Text, Text], Float4, |a, c| StrictWord.distance(a, 1, c)),
];

/// The memory that a comparison may need for each byte of its texts.
const MEMORY_PER_BYTE: usize = 32;
const TRIGRAMS_PER_STEP: usize = 32;

/// The trigrams of a text, sorted and distinct.
pub fn trigrams(text: &str) -> Vec<[char; 3]> {
    let mut all: Vec<_> = in_order(text).collect();
    all.sort_unstable();
    all.dedup();
    all
}

fn in_order(text: &str) -> impl Iterator<Item = [char; 3]> {
    let words = text
        .split(|c| !is_alphanumeric(c))
        .filter(|word| !word.is_empty());
    words.flat_map(|word| {
        word.chars()
            .map(lower)
            .chain([' '])
            .scan([' '; 3], |last, c| {
                *last = [last[1], last[2], c];
                Some(*last)
            })
    })
}

fn argument<'a>(args: &'a [Value], at: usize, context: &mut FnCtx<'_>) -> Result<&'a str> {
    let text = admit(args.text(at)?, context.budget)?;
    reserve_large(text.len() * MEMORY_PER_BYTE)?;
    Ok(text)
}

/// What a pattern is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// The whole text.
    Whole,
    /// The most similar run of the text's trigrams.
    Word,
    /// The most similar run of whole words.
    StrictWord,
}

impl Measure {
    fn setting(self) -> &'static str {
        match self {
            Whole => "pg_trgm.similarity_threshold",
            Word => "pg_trgm.word_similarity_threshold",
            StrictWord => "pg_trgm.strict_word_similarity_threshold",
        }
    }

    /// The least similarity for which the measure's operator is true in a session.
    pub(crate) fn threshold(self, context: Option<&Context>) -> f64 {
        let read = |context| settings::shown(context, self.setting())?.parse().ok();
        // An older release has stored any text under these names.
        read(context).or_else(|| read(None)).unwrap_or(1.0)
    }

    /// One argument is the pattern, and the other one is the text.
    fn of(self, args: &[Value], pattern_at: usize, context: &mut FnCtx<'_>) -> Result<f32> {
        let pattern = trigrams(argument(args, pattern_at, context)?);
        let text = argument(args, 1 - pattern_at, context)?;
        if self != Whole {
            return best_run(&pattern, text, self == StrictWord, context.budget);
        }
        let mut overlap = Overlap::default();
        for own in trigrams(text) {
            overlap.count(pattern.binary_search(&own).is_ok(), 1);
        }
        Ok(overlap.similarity(pattern.len()))
    }

    fn is_similar(
        self,
        args: &[Value],
        pattern_at: usize,
        context: &mut FnCtx<'_>,
    ) -> Result<Value> {
        let similarity = f64::from(self.of(args, pattern_at, context)?);
        Ok((similarity >= self.threshold(context.context())).into())
    }

    fn distance(self, args: &[Value], pattern_at: usize, context: &mut FnCtx<'_>) -> Result<Value> {
        Ok(Value::Float4(1.0 - self.of(args, pattern_at, context)?))
    }
}

/// The numbers of distinct trigrams of a text that the pattern has, and that it lacks.
#[derive(Clone, Copy, Default)]
struct Overlap {
    shared: i32,
    extra: i32,
}

impl Overlap {
    fn count(&mut self, is_shared: bool, change: i32) {
        if is_shared {
            self.shared += change
        } else {
            self.extra += change
        }
    }

    fn similarity(self, pattern_size: usize) -> f32 {
        self.shared as f32 / (pattern_size as i32 + self.extra).max(1) as f32
    }
}

/// A trigram of the text in [`best_run`].
struct Slot {
    is_shared: bool,
    may_start: bool,
    /// The run has the same trigram again later.
    is_repeated: bool,
}

/// Slides a run over the text. At each possible end, the start moves forward to where the run is
/// most similar. It never moves back, so the result is PostgreSQL's and not always the optimum.
fn best_run(
    pattern: &[[char; 3]],
    text: &str,
    is_strict: bool,
    budget: &mut Budget,
) -> Result<f32> {
    let (mut slots, mut latest) = (Vec::<Slot>::new(), HashMap::new());
    let (mut start, mut run, mut best) = (0, Overlap::default(), 0.0_f32);
    for trigram in in_order(text) {
        let is_shared = pattern.binary_search(&trigram).is_ok();
        match latest.insert(trigram, slots.len()) {
            Some(earlier) if earlier >= start => slots[earlier].is_repeated = true,
            _ => run.count(is_shared, 1),
        }
        slots.push(Slot {
            is_shared,
            may_start: !is_strict || trigram[1] == ' ',
            is_repeated: false,
        });
        let may_end = if is_strict {
            trigram[2] == ' '
        } else {
            is_shared
        };
        if !may_end || run.shared == 0 {
            continue;
        }
        budget.step(((slots.len() - start) / TRIGRAMS_PER_STEP) as u64)?;
        let mut shorter = run;
        for (at, slot) in slots.iter().enumerate().skip(start) {
            if slot.may_start && shorter.similarity(pattern.len()) > run.similarity(pattern.len()) {
                (start, run) = (at, shorter);
            }
            shorter.count(slot.is_shared, -i32::from(!slot.is_repeated));
            if shorter.shared == 0 {
                break;
            }
        }
        best = best.max(run.similarity(pattern.len()));
    }
    Ok(best)
}

/// PostgreSQL shows three bytes of a checksum for a trigram that is not ASCII.
fn show(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let abbreviate = |trigram: [char; 3]| {
        let text = String::from_iter(trigram);
        text.as_bytes().try_into().unwrap_or_else(|_| {
            let [a, b, c, _] = checksum(text.as_bytes()).to_le_bytes();
            [a, b, c]
        })
    };
    let mut all: Vec<[u8; 3]> = trigrams(argument(args, 0, context)?)
        .into_iter()
        .map(abbreviate)
        .collect();
    all.sort_unstable_by_key(|bytes| bytes.map(u8::cast_signed));
    all.dedup();
    let shown = |bytes @ [a, b, c]: [u8; 3]| {
        if bytes
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || *byte == b' ')
        {
            Value::text(String::from_utf8_lossy(&bytes))
        } else {
            Value::text(format!("0x{a:02x}{b:02x}{c:02x}"))
        }
    };
    array::value(Text, all.into_iter().map(shown).collect())
}

fn show_limit(_: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Float4(Whole.threshold(context.context()) as f32))
}

fn set_limit(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let [Value::Float4(limit)] = args else {
        return Err(mismatch(args));
    };
    let assignment = [
        Whole.setting().into(),
        Value::text(limit.to_string()),
        false.into(),
    ];
    crate::resolve_function("set_config", &[Text, Text, Bool])?.call(&assignment, context)?;
    show_limit(args, context)
}
