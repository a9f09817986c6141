//! Hosts, URLs, e-mail addresses and paths of files.

use kernel_sql_types::text_search::is_space;

use super::{Found, Kind, Parser};

fn starts_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

impl Parser<'_> {
    /// A token that starts with labels of ASCII letters and digits. A host ends with the last label
    /// that follows a dot and consists of two or more letters.
    pub(super) fn host(&mut self) -> Option<Found> {
        if self.start < self.no_host_before {
            return None;
        }
        let label = |from| self.run(from, |c| c.is_ascii_alphanumeric());
        let (mut end, mut host_end) = (label(self.start)?, None);
        while let Some(next) = self.after(end, b".-_").and_then(label) {
            let is_domain =
                next - end > 2 && self.end_of(end + 1, |c| c.is_ascii_alphabetic()) == next;
            if is_domain && self.byte(end) == b'.' {
                host_end = Some(next);
            }
            end = next;
        }
        let found = self.email(end).or_else(|| Some(self.url(host_end?)));
        if found.is_none() {
            self.no_host_before = end;
        }
        found
    }

    /// Adds the port and the path to a host, if there are any.
    fn url(&mut self, name_end: usize) -> Found {
        let port_end = self.after(name_end, b":").and_then(|at| self.digits(at));
        let host = (Kind::Host, port_end.unwrap_or(name_end));
        let is_allowed = |c: char| c.is_ascii_graphic() && !"\"<>\\^`{|}".contains(c);
        let path = self.after(host.1, b"/").filter(|_| !self.wants_host);
        let Some(end) = path.and_then(|at| self.run(at, is_allowed)) else {
            return host;
        };
        self.url_parts = vec![(Kind::Path, end), host];
        (Kind::Url, end)
    }

    pub(super) fn email(&self, name_end: usize) -> Option<Found> {
        let at = self.after(name_end, b"@")?;
        if self.wants_host || !self.byte(at).is_ascii_alphanumeric() {
            return None;
        }
        let mut rest = Parser::new(&self.text[at..]);
        rest.wants_host = true;
        let host = rest.next().filter(|token| token.kind == Kind::Host)?;
        Some((Kind::Email, at + host.text.len()))
    }

    /// The longest path that continues at `at`, which is the token's start or the end of a name.
    pub(super) fn path(&mut self, mut at: usize) -> Option<Found> {
        if at < self.no_path_before {
            return None;
        }
        let mut end = None;
        loop {
            let is_first = at == self.start;
            let starts_segment = is_first || self.byte(at - 1) == b'/';
            at = match (self.byte(at), self.byte(at + 1)) {
                (b'/', _) if is_first || !starts_segment => at + 1,
                (b'.' | b'~', b'/') if starts_segment => at + 1,
                (b'~', next) if starts_segment && starts_name(next) => at + 1,
                (b'.', next) if !is_first && starts_name(next) => at + 1,
                (b'.', b'.') if starts_segment && self.ends_segment(at + 2) => *end.insert(at + 2),
                (first, _) if starts_name(first) => {
                    *end.insert(self.end_of(at, |c| c.is_ascii_alphanumeric() || "_-".contains(c)))
                }
                _ => break,
            };
        }
        if end.is_none() {
            self.no_path_before = at;
        }
        Some((Kind::Path, end?))
    }

    fn ends_segment(&self, at: usize) -> bool {
        self.text[at..]
            .chars()
            .next()
            .is_none_or(|c| c == '/' || is_space(c))
    }
}
