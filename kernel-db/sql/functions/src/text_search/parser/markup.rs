//! Tags, comments and entities of XML and HTML. Each function returns the offset of the end.

use kernel_sql_types::text_search::is_space;

use super::{Parser, is_alphanumeric};

impl Parser<'_> {
    fn name(&self, from: usize) -> Option<usize> {
        let starts = matches!(self.byte(from), b'a'..=b'z' | b'A'..=b'Z' | b':' | b'_');
        starts.then(|| self.end_of(from, |c| is_alphanumeric(c) || ":_.-".contains(c)))
    }

    pub(super) fn entity(&self) -> Option<usize> {
        let at = self.start + 1;
        let end = match (self.byte(at), self.byte(at + 1)) {
            (b'#', b'x' | b'X') => self.run(at + 2, |c| c.is_ascii_hexdigit()),
            (b'#', _) => self.digits(at + 1),
            _ => self.name(at),
        };
        self.after(end?, b";")
    }

    pub(super) fn tag(&mut self) -> Option<usize> {
        let at = self.start + 1;
        let end = match self.text.as_bytes()[at..] {
            [b'!', b'-', b'-', ..] => return self.comment(at + 3),
            [b'!', b'd' | b'D', ..] | [b'?', b'x', ..] => return self.attributes(at + 2),
            [b'/', first, ..] if first.is_ascii_alphabetic() => self.name(at + 1)?,
            _ => self.name(at)?,
        };
        if !self.text[end..].starts_with(|c| c == '>' || is_space(c)) {
            return self.after(self.after(end, b"/")?, b">");
        }
        let name = self.text[at..end].trim_start_matches('/');
        if name.eq_ignore_ascii_case("script") || name.eq_ignore_ascii_case("style") {
            self.is_in_script = self.byte(at) != b'/';
        }
        self.attributes(end)
    }

    fn comment(&mut self, from: usize) -> Option<usize> {
        if self.has_no_comment_end {
            return None;
        }
        let length = self.text[from..].find("-->");
        self.has_no_comment_end = length.is_none();
        Some(from + length? + 3)
    }

    fn attributes(&self, from: usize) -> Option<usize> {
        let (mut rest, mut quote) = (self.text[from..].char_indices(), None);
        loop {
            let (offset, c) = rest.next()?;
            match (quote, c) {
                (Some(_), '\\') => _ = rest.next(),
                (Some(open), _) => quote = quote.filter(|_| c != open),
                (None, '>') => return Some(from + offset + 1),
                (None, '"' | '\'') => quote = Some(c),
                _ if c.is_ascii_alphanumeric() || is_space(c) || "=-_#/:.&?%~".contains(c) => {}
                _ => return None,
            }
        }
    }
}
