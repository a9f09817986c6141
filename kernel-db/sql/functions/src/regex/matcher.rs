//! One pattern for many texts.

use std::rc::Rc;

use regex::CaptureLocations;

use super::pattern::Pattern;
use super::unmarked;
use kernel_base::error::Result;

/// Looks its pattern up once, and allocates nothing for a match.
pub struct Matcher<'p> {
    pattern: &'p str,
    ignore_case: bool,
    /// For texts beyond ASCII, and for those within it. Each is compiled at its first text.
    compiled: [Option<Rc<Pattern>>; 2],
    locations: [Option<CaptureLocations>; 2],
}

impl<'p> Matcher<'p> {
    /// `pattern` may have the binder's mark.
    pub fn new(pattern: &'p str, ignore_case: bool) -> Self {
        Self {
            pattern,
            ignore_case,
            compiled: [None, None],
            locations: [None, None],
        }
    }

    fn pattern_for(&mut self, text: &str) -> Result<(&Pattern, &mut Option<CaptureLocations>)> {
        let variant = usize::from(text.is_ascii());
        let compiled = match &mut self.compiled[variant] {
            Some(compiled) => compiled,
            missing => {
                let (pattern, mut options) = unmarked(text, self.pattern);
                options.ignore_case |= self.ignore_case;
                missing.insert(Pattern::compile(pattern, options)?)
            }
        };
        Ok((compiled, &mut self.locations[variant]))
    }

    pub fn is_match(&mut self, text: &str) -> Result<bool> {
        Ok(self.pattern_for(text)?.0.is_match(text))
    }

    /// The first group of the first match, or the whole match if the pattern has no group.
    pub fn substring<'t>(&mut self, text: &'t str) -> Result<Option<&'t str>> {
        let (pattern, locations) = self.pattern_for(text)?;
        let locations = locations.get_or_insert_with(|| pattern.locations());
        Ok(pattern.first_part(text, locations)?.map(|part| &text[part]))
    }
}
