//! The format strings of `squeue` and `sinfo`, and Slurm's forms of times and sizes.

use chrono::{DateTime, Local};
use cli_console::exit::tell;
use dbos_text::escape;
use scheduler::jobs::spec::sbatch::Options;

pub const WIDTH_MAX: usize = 4096;

/// A command's fields, separated by spaces. Each is `LETTER:name:TITLE`, and may lack the letter.
pub struct Fields(pub &'static str);

#[derive(Default)]
pub struct Column {
    /// Empty for mere text.
    pub name: &'static str,
    title: &'static str,
    /// 0 for as wide as the value.
    width: usize,
    is_right: bool,
    suffix: String,
}

/// Reads `.10` or `10`, and returns the rest.
fn layout(text: &str) -> (Column, &str) {
    let (is_right, text) = (text.starts_with('.'), text.trim_start_matches(['.', '-']));
    let rest = text.trim_start_matches(|own: char| own.is_ascii_digit());
    let width = text[..text.len() - rest.len()]
        .parse()
        .unwrap_or(0)
        .min(WIDTH_MAX);
    (
        Column {
            width,
            is_right,
            ..Column::default()
        },
        rest,
    )
}

impl Fields {
    /// The name and the title of a letter or a name.
    pub fn find(&self, key: &str) -> Option<(&'static str, &'static str)> {
        self.0.split_whitespace().find_map(|field| {
            let (letter, rest) = field.split_once(':')?;
            rest.split_once(':')
                .filter(|own| letter == key && !key.is_empty() || own.0.eq_ignore_ascii_case(key))
        })
    }

    /// The columns of `--Format`, `--format` or `default`. As in Slurm, an unknown field is no failure.
    pub fn columns(&self, command: &str, options: &Options, default: &str) -> Vec<Column> {
        let column = |key: &str, layout: Column, suffix: &str| match self.find(key) {
            Some((name, title)) => Column {
                name,
                title,
                suffix: suffix.into(),
                ..layout
            },
            None => {
                tell(format!(
                    "{command}: error: Invalid format specification: {key}"
                ));
                Column {
                    suffix: if options.has("Format") {
                        String::new()
                    } else {
                        format!("%{key}{suffix}")
                    },
                    ..Column::default()
                }
            }
        };
        if let Some(items) = options.list("Format") {
            let one = |item: &str| {
                let (name, rest) = item.split_once(':').unwrap_or((item, "20"));
                let (layout, suffix) = layout(rest);
                column(name, layout, suffix)
            };
            return items.into_iter().map(one).collect();
        }
        let stored = super::variable(&format!("{}_FORMAT", command.to_uppercase()));
        let mut parts = options
            .get("format")
            .or(stored.as_deref())
            .unwrap_or(default)
            .split('%');
        let first = Column {
            suffix: parts.next().unwrap_or_default().into(),
            ..Column::default()
        };
        let others = parts
            .filter(|part| !part.is_empty())
            .map(layout)
            .map(|(layout, rest)| {
                let (letter, suffix) = rest.split_at(rest.chars().next().map_or(0, char::len_utf8));
                column(letter, layout, suffix)
            });
        [first].into_iter().chain(others).collect()
    }
}

/// A value as text: no control character, and no separator of its line.
pub fn plain(value: &str, separator: &str) -> String {
    let text = escape::line(value);
    match separator.trim() {
        "" => text,
        own => text.replace(
            own,
            &String::from_iter(own.bytes().map(|byte| format!("\\x{byte:02x}"))),
        ),
    }
}

/// True for a field whose text a user chooses.
pub fn is_free_text(name: &str) -> bool {
    [
        "name", "jobname", "comment", "account", "qos", "user", "username", "workdir", "command",
        "stdout", "stderr",
    ]
    .contains(&name)
}

pub fn print_line(columns: &[Column], value: impl Fn(&Column) -> String) {
    let cell = |column: &Column| {
        let mut text = if column.name.is_empty() {
            String::new()
        } else {
            plain(&value(column), "")
        };
        for other in columns
            .iter()
            .filter(|own| is_free_text(column.name) && ["|", ",", ";"].contains(&own.suffix.trim()))
        {
            text = plain(&text, &other.suffix);
        }
        // A duration that is cut would be another one.
        let is_whole =
            column.name.starts_with("time") && text.contains(':') && text.len() > column.width;
        match (
            if is_whole { 0 } else { column.width },
            column.is_right,
            &column.suffix,
        ) {
            (0, _, suffix) => text + suffix,
            (width, true, suffix) => format!("{text:>width$.width$}{suffix}"),
            (width, false, suffix) => format!("{text:<width$.width$}{suffix}"),
        }
    };
    println!("{}", String::from_iter(columns.iter().map(cell)));
}

pub fn print_header(columns: &[Column], options: &Options) {
    if !options.has("noheader") {
        if options.has("long") {
            println!("{}", Local::now().format("%a %b %d %T %Y"));
        }
        print_line(columns, |column| column.title.into());
    }
}

/// `1-02:03:04`, or `00:03:04`, which `squeue` shortens to `3:04`.
pub fn duration(seconds: f64, is_short: bool) -> String {
    let all = seconds as u64;
    match (all / 86_400, all / 3600 % 24, all / 60 % 60, all % 60) {
        (0, 0, minutes, rest) if is_short => format!("{minutes}:{rest:02}"),
        (0, hours, minutes, rest) if is_short => format!("{hours}:{minutes:02}:{rest:02}"),
        (0, hours, minutes, rest) => format!("{hours:02}:{minutes:02}:{rest:02}"),
        (days, hours, minutes, rest) => format!("{days}-{hours:02}:{minutes:02}:{rest:02}"),
    }
}

pub fn moment(epoch_s: f64) -> Option<String> {
    use std::fmt::Write;
    let pattern = super::variable("SLURM_TIME_FORMAT").filter(|own| own.contains('%'));
    let (time, mut text) = (
        DateTime::from_timestamp(epoch_s as i64, 0)?.with_timezone(&Local),
        String::new(),
    );
    write!(
        text,
        "{}",
        time.format(pattern.as_deref().unwrap_or("%FT%T"))
    )
    .ok()
    .map(|()| text)
}

pub fn memory(bytes: u64) -> String {
    match bytes.div_ceil(1 << 20) {
        0 => "0".into(),
        mebibytes if mebibytes % 1024 == 0 => format!("{}G", mebibytes / 1024),
        mebibytes => format!("{mebibytes}M"),
    }
}

/// Such as `gpu:2,tmp:1`.
pub fn resources(all: &std::collections::BTreeMap<String, u64>) -> Option<String> {
    let own = all
        .iter()
        .filter(|(name, count)| *name != "quarantine" && **count > 0);
    own.map(|(name, count)| format!("{name}:{count}"))
        .reduce(|a, b| a + "," + &b)
}
