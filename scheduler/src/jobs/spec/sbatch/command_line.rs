//! Reads the command line of one of Slurm's commands, by the rules of getopt.

use std::collections::BTreeMap;

/// Each text is a list of words with spaces between them.
#[derive(Clone, Copy)]
pub struct Syntax {
    /// The long names of the options that take a value.
    pub valued: &'static [&'static str],
    /// Those that take none, or only one that follows `=`.
    pub flags: &'static [&'static str],
    /// Other spellings, as in `J=job-name`. The first that fits counts.
    pub aliases: &'static [&'static str],
    /// All words from the first operand on are a command.
    pub has_command: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// All values of each option, by its long name. A flag has an empty one.
    pub values: BTreeMap<String, Vec<String>>,
    pub operands: Vec<String>,
}

fn words(lists: &'static [&'static str]) -> impl Iterator<Item = &'static str> {
    lists.iter().flat_map(|list| list.split_whitespace())
}

impl Syntax {
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        words(self.valued)
            .chain(words(self.flags))
            .chain(["help", "usage", "version", "verbose"])
    }

    fn alias(&self, spelling: &str) -> Option<&'static str> {
        let mut pairs = words(self.aliases).chain(["V=version", "v=verbose"]);
        pairs.find_map(|pair| pair.strip_prefix(spelling)?.strip_prefix('='))
    }

    fn long_name(&self, given: &str) -> Result<&'static str, String> {
        let matches = std::collections::BTreeSet::from_iter(
            self.names().filter(|name| name.starts_with(given)),
        );
        let exact = matches
            .get(given)
            .copied()
            .or(self.alias(given).filter(|_| given.len() > 1));
        match (exact, matches.first()) {
            (Some(name), _) => Ok(name),
            (None, Some(name)) if matches.len() == 1 => Ok(name),
            (None, Some(_)) => Err(format!("option '--{given}' is ambiguous")),
            (None, None) => Err(format!("unrecognized option '--{given}'")),
        }
    }

    pub fn read(&self, arguments: &[String]) -> Result<Options, String> {
        let (mut options, mut rest) = (
            Options::default(),
            Vec::from_iter(arguments.iter().rev().cloned()),
        );
        let is_valued = |name: &str| words(self.valued).any(|own| own == name);
        while let Some(word) = rest.pop().filter(|word| word != "--") {
            let (name, mut value) = if let Some(long) = word.strip_prefix("--") {
                let (given, value) = long.split_once('=').unzip();
                (
                    self.long_name(given.unwrap_or(long))?,
                    value.map(str::to_owned),
                )
            } else if let Some((letter, more)) = word
                .strip_prefix('-')
                .and_then(|own| own.split_at_checked(1))
            {
                let name = self
                    .alias(letter)
                    .ok_or_else(|| format!("invalid option -- '{letter}'"))?;
                let is_value =
                    is_valued(name) || more.starts_with(|own: char| own.is_ascii_digit());
                rest.extend((!more.is_empty() && !is_value).then(|| format!("-{more}")));
                (
                    name,
                    (!more.is_empty() && is_value).then(|| more.to_owned()),
                )
            } else {
                options.operands.push(word);
                if self.has_command {
                    break;
                }
                continue;
            };
            if value.is_none() && is_valued(name) {
                value = Some(
                    rest.pop()
                        .ok_or_else(|| format!("option '--{name}' requires an argument"))?,
                );
            }
            options.set(name, value.unwrap_or_default());
        }
        options.operands.extend(rest.into_iter().rev());
        Ok(options)
    }
}

impl Options {
    pub fn set(&mut self, name: &str, value: impl Into<String>) {
        for rivals in [
            &["requeue", "no-requeue"][..],
            &["mem", "mem-per-cpu", "mem-per-gpu"],
        ] {
            self.values
                .retain(|other, _| !rivals.contains(&name) || !rivals.contains(&&**other));
        }
        self.values
            .entry(name.into())
            .or_default()
            .push(value.into());
    }

    /// The last value.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name)?.last().map(String::as_str)
    }

    pub fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// The items of all values, which are lists with commas.
    pub fn list(&self, name: &str) -> Option<Vec<&str>> {
        Some(
            self.values
                .get(name)?
                .iter()
                .flat_map(|own| own.split(','))
                .filter(|own| !own.is_empty())
                .collect(),
        )
    }

    /// A number from 1 to 65535.
    pub fn count(&self, name: &str) -> Result<Option<u64>, String> {
        let read = |text: &str| {
            let number = text.parse::<u16>().ok().filter(|number| *number > 0);
            number
                .map(u64::from)
                .ok_or_else(|| format!("Invalid numeric value \"{text}\" for --{name}."))
        };
        self.get(name).map(read).transpose()
    }

    /// The least and the most nodes.
    pub fn nodes(&self) -> Result<Option<(u64, u64)>, String> {
        let read = |text: &str| {
            let (low, high) = text.split_once('-').unwrap_or((text, text));
            let both = low
                .parse()
                .ok()
                .zip(high.parse().ok())
                .filter(|(low, high)| (1..=256).contains(low) && low <= high);
            both.ok_or_else(|| {
                format!("Node count specification invalid: {text}; a job has 1 to 256 nodes")
            })
        };
        self.get("nodes").map(read).transpose()
    }

    /// Lets `later` override these options.
    pub fn then(mut self, later: &Self) -> Self {
        for (name, values) in &later.values {
            values.iter().for_each(|value| self.set(name, value));
        }
        self.operands.clone_from(&later.operands);
        self
    }
}
