//! Slurm's lists of names, such as `node-[1-3,7],gpu01`.

const NAMES_MAX: usize = 65_536;

/// The parts between the commas that are outside brackets.
pub fn items(list: &str) -> impl Iterator<Item = &str> {
    let mut is_inside = false;
    let separates = move |letter: char| {
        is_inside = letter == '[' || is_inside && letter != ']';
        !is_inside && (letter == ',' || letter.is_whitespace())
    };
    list.split(separates).filter(|item| !item.is_empty())
}

pub fn expand(list: &str) -> Result<Vec<String>, String> {
    let problem = || format!("expected at most {NAMES_MAX} names, such as node-[1-3,7]");
    let mut names = Vec::new();
    for item in items(list) {
        let Some((prefix, rest)) = item.split_once('[') else {
            names.push(item.to_owned());
            continue;
        };
        let (ranges, suffix) = rest
            .split_once(']')
            .filter(|own| !own.1.contains('['))
            .ok_or_else(problem)?;
        for range in ranges.split(',') {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let (width, bounds) = (
                first.len().min(20),
                first.parse::<usize>().ok().zip(last.parse::<usize>().ok()),
            );
            let fits = |(low, high): &(usize, usize)| {
                low <= high && (high - low).saturating_add(names.len()) < NAMES_MAX
            };
            let (low, high) = bounds.filter(fits).ok_or_else(problem)?;
            names.extend((low..=high).map(|number| format!("{prefix}{number:0width$}{suffix}")));
        }
    }
    Ok(names)
}

pub fn compress(names: &[impl AsRef<str>]) -> String {
    let parts = Vec::from_iter(names.iter().map(|name| {
        let name = name.as_ref();
        name.split_at(
            name.trim_end_matches(|own: char| own.is_ascii_digit())
                .len(),
        )
    }));
    let follows = |a: &str, b: &str| {
        a.parse::<u32>()
            .is_ok_and(|n| format!("{:01$}", u64::from(n) + 1, a.len().min(20)) == b)
    };
    let group = |same: &[(&str, &str)]| {
        let runs = same
            .chunk_by(|a, b| follows(a.1, b.1))
            .map(|run| match run {
                [first, .., last] => format!("{}-{}", first.1, last.1),
                _ => run[0].1.to_owned(),
            });
        let (prefix, runs) = (same[0].0, Vec::from_iter(runs).join(","));
        if same.len() == 1 {
            format!("{prefix}{runs}")
        } else {
            format!("{prefix}[{runs}]")
        }
    };
    Vec::from_iter(
        parts
            .chunk_by(|a, b| a.0 == b.0 && !a.1.is_empty() && !b.1.is_empty())
            .map(group),
    )
    .join(",")
}
