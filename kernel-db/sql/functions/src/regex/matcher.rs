//! One pattern for many texts.

use std::rc::Rc;

use super::pattern::Pattern;
use super::unmarked;
use kernel_base::error::Result;

/// Looks its pattern up once.
pub struct Matcher<'p> {
    pattern: &'p str,
    ignore_case: bool,
    /// For texts beyond ASCII, and for those within it. Each is compiled at its first text.
    compiled: [Option<Rc<Pattern>>; 2],
}

impl<'p> Matcher<'p> {
    /// `pattern` may have the binder's mark.
    pub fn new(pattern: &'p str, ignore_case: bool) -> Self {
        Self {
            pattern,
            ignore_case,
            compiled: [None, None],
        }
    }

    fn pattern_for(&mut self, text: &str) -> Result<&Pattern> {
        let is_ascii = text.is_ascii();
        let compiled = match &mut self.compiled[usize::from(is_ascii)] {
            Some(compiled) => compiled,
            missing => {
                let (pattern, mut options) = unmarked(is_ascii, self.pattern);
                options.ignore_case |= self.ignore_case;
                missing.insert(Pattern::compile(pattern, options)?)
            }
        };
        Ok(compiled)
    }

    pub fn is_match(&mut self, text: &str) -> Result<bool> {
        Ok(self.pattern_for(text)?.is_match(text))
    }

    /// The first group of the first match, or the whole match if the pattern has no group.
    pub fn substring<'t>(&mut self, text: &'t str) -> Result<Option<&'t str>> {
        let part = self.pattern_for(text)?.first_part(text)?;
        Ok(part.map(|part| &text[part]))
    }
}
