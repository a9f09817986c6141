//! The values of directives, in the forms that sbatch(1) describes.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{Datelike, Local, NaiveDate};
use dbos_text::{times, units};

use crate::jobs::spec::{Awaited, Environment, JobSpec, TaskDependency};

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Adds Slurm's default unit to a value that has none.
fn with_unit(value: &str, unit: &str) -> String {
    if value.ends_with(|c: char| c.is_ascii_digit()) && !value.contains([':', '-']) {
        return format!("{value}{unit}");
    }
    value.to_owned()
}

pub fn count(value: &str) -> Result<u64, String> {
    let number = value.parse::<u32>().or(Err("expected a whole number"))?;
    Ok(number.into())
}

pub fn memory(value: &str) -> Result<u64, String> {
    units::size(&with_unit(value, "M"))
}

pub fn nice(value: &str) -> Result<i64, String> {
    if value.is_empty() {
        return Ok(100);
    }
    let number = value.parse::<i32>().or(Err("expected a whole number"))?;
    Ok(number.into())
}

/// `None` means no limit.
pub fn time_limit(value: &str) -> Result<Option<Duration>, String> {
    let text = with_unit(value, "m");
    let is_zero = times::span(&text).is_ok_and(|span| span.is_zero());
    if is_zero || ["-1", "unlimited", "infinite"].contains(&value.to_lowercase().as_str()) {
        return Ok(None);
    }
    times::duration(&text).map(Some)
}

/// A moment as RFC 3339. Slurm also reads American dates, and counts a delay in seconds.
pub fn begin(value: &str) -> Result<String, String> {
    let (day, time) = value.split_once(['-', 'T', ' ']).unwrap_or((value, ""));
    // Four digits before a hyphen are the year of an ISO date.
    let is_iso = is_number(day) && day.len() == 4 && time.contains('-');
    let fields: Vec<&str> = match day.len() {
        4 if is_number(day) && !is_iso => vec![&day[..2], &day[2..]],
        6 if is_number(day) => vec![&day[..2], &day[2..4], &day[4..]],
        _ => day.split(['/', '.']).collect(),
    };
    if fields.len() == 1 || !fields.iter().all(|field| is_number(field)) {
        return times::future_local(&with_unit(value, "s"));
    }
    let example = "expected a date as MM/DD/YY or YYYY-MM-DD, or a delay such as now+3600";
    let date = american_date(&fields).ok_or(example)?;
    times::future_local(format!("{date} {time}").trim_end())
}

/// Month, day and year. Without a year, the next such day.
fn american_date(fields: &[&str]) -> Option<NaiveDate> {
    let numbers: Vec<u32> = fields
        .iter()
        .map(|f| f.parse().ok())
        .collect::<Option<_>>()?;
    let today = Local::now().date_naive();
    match numbers[..] {
        [month, day] => (today.year()..today.year() + 9)
            .filter_map(|year| NaiveDate::from_ymd_opt(year, month, day))
            .find(|date| *date >= today),
        [month, day, year @ 0..100] => NaiveDate::from_ymd_opt(2000 + year as i32, month, day),
        [month, day, year @ 1000..10_000] => NaiveDate::from_ymd_opt(year as i32, month, day),
        _ => None,
    }
}

/// `[TYPE:]COUNT`, or a list of those.
pub fn gpus(value: &str) -> Result<u64, String> {
    let parts = value.split(',');
    parts
        .map(|part| count(part.rsplit(':').next().unwrap_or(part)))
        .sum()
}

/// A list of `NAME[[:TYPE]:COUNT]`. The counts of one name add up.
pub fn resources(value: &str) -> Result<Vec<(String, u64)>, String> {
    let mut totals = BTreeMap::new();
    for request in gres(value)? {
        let total: &mut u64 = totals.entry(request.name.to_owned()).or_default();
        *total = total.saturating_add(request.count);
    }
    Ok(totals.into_iter().collect())
}

/// An item of `--gres`.
struct Request<'a> {
    name: &'a str,
    kind: Option<&'a str>,
    count: u64,
}

fn gres(value: &str) -> Result<Vec<Request<'_>>, String> {
    let example = "expected NAME[:TYPE][:COUNT], such as gpu:2, gpu:a100:2 or tmp:10G";
    let mut requests = Vec::new();
    for part in value
        .split(',')
        .filter(|part| !part.eq_ignore_ascii_case("none"))
    {
        let part = part.trim_start_matches("gres/").trim_start_matches("gres:");
        let fields: Vec<&str> = part.split(':').collect();
        let (kind, count) = match fields[1..] {
            [] => (None, 1),
            [kind] if amount(kind).is_none() && is_type(kind) => (Some(kind), 1),
            [number] => (None, amount(number).ok_or(example)?),
            [kind, number] => (Some(kind), amount(number).ok_or(example)?),
            _ => return Err(example.into()),
        };
        let name = fields[0];
        requests.push(Request { name, kind, count });
    }
    Ok(requests)
}

/// The types that an option asks for, as the labels by which a worker offers them: `gpu=h100`.
pub fn types(option: &str, value: &str) -> Result<Vec<String>, String> {
    let typed: Vec<(&str, &str)> = match option {
        "gres" => {
            let requests = gres(value)?.into_iter().filter(|request| request.count > 0);
            let pairs = requests.filter_map(|request| Some((request.name, request.kind?)));
            pairs.collect()
        }
        "gpus" | "gpus-per-node" | "gpus-per-task" => {
            let parts = value.split(',').filter_map(|part| part.rsplit_once(':'));
            parts.map(|(kind, _)| ("gpu", kind)).collect()
        }
        _ => Vec::new(),
    };
    let mut by_name = BTreeMap::new();
    for (name, kind) in typed {
        if by_name
            .insert(name, kind)
            .is_some_and(|other| other != kind)
        {
            return Err(format!("a worker offers one type of {name}; ask for one"));
        }
    }
    let labels = by_name.iter().map(|(name, kind)| format!("{name}={kind}"));
    Ok(labels.collect())
}

/// A whole number, with K, M, G or T for a power of 1024.
fn amount(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| units::size(text).ok())
}

/// A model such as `a100`, `2080ti` or `1g.5gb`. A mistyped count such as `2x` is none.
fn is_type(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let letters = text.chars().filter(char::is_ascii_alphabetic).count();
    let starts_with_letter = text.starts_with(|c: char| c.is_ascii_alphabetic());
    text.chars().all(is_plain) && (starts_with_letter || letters > 1)
}

/// `resolve` turns a number into a job of the same pool, with an index if it stands for one task.
pub fn dependencies(
    spec: &mut JobSpec,
    value: &str,
    resolve: &dyn Fn(i64) -> Option<(i64, Option<i64>)>,
) -> Result<(), &'static str> {
    let problem = "expected afterok, afternotok, afterany, aftercorr or singleton, with jobs or tasks of the same partition, as in afterok:12:13_2";
    let number = |text: &str| text.parse::<i64>().ok().filter(|_| is_number(text));
    let cause = |text: &str| {
        let (id, index) = text.split_once('_').unwrap_or((text, "*"));
        match (resolve(number(id).filter(|id| *id > 0)?)?, index) {
            (found, "*") => Some(found),
            ((job_id, None), index) => Some((job_id, Some(number(index)?))),
            _ => None,
        }
    };
    // A later option replaces an earlier one.
    let controls = &mut spec.controls;
    spec.after.clear();
    controls.after_failure.clear();
    controls.after_any.clear();
    controls.after_tasks.clear();
    controls.after_corresponding.clear();
    controls.singleton = false;
    for part in value.split_terminator(',') {
        if part == "singleton" {
            controls.singleton = true;
            continue;
        }
        let (name, ids) = part.split_once(':').unwrap_or(("afterany", part));
        let (jobs, kind) = match name {
            "afterok" => (&mut spec.after, Awaited::Success),
            "afternotok" => (&mut controls.after_failure, Awaited::Failure),
            "afterany" => (&mut controls.after_any, Awaited::End),
            "aftercorr" => (&mut controls.after_corresponding, Awaited::Success),
            _ => return Err(problem),
        };
        for id in ids.split(':') {
            match cause(id).ok_or(problem)? {
                (job_id, None) => jobs.push(job_id),
                (_, Some(_)) if name == "aftercorr" => return Err("aftercorr takes a whole array"),
                (job_id, Some(task_index)) => controls.after_tasks.push(TaskDependency {
                    job_id,
                    task_index,
                    kind,
                }),
            }
        }
    }
    Ok(())
}

/// Splits at the commas outside quotes. As in Slurm, only quotes around a whole item are removed.
fn export_items(value: &str) -> Result<Vec<&str>, String> {
    let mut quote = None;
    let items = Vec::from_iter(value.split(|letter| {
        if quote.is_none() && ['"', '\''].contains(&letter) {
            quote = Some(letter);
        } else if quote == Some(letter) {
            quote = None;
        }
        letter == ',' && quote.is_none()
    }));
    if quote.is_some() && items.last().is_some_and(|item| item.contains(',')) {
        return Err("a quote is not closed".into());
    }
    let unquoted = items.into_iter().map(|item| {
        let inside = |quote: char| item.strip_prefix(quote)?.strip_suffix(quote);
        inside('"').or_else(|| inside('\'')).unwrap_or(item)
    });
    Ok(unquoted.collect())
}

/// `ALL`, `NONE`, `NIL` and variables. Without `ALL`, the job gets only the listed variables.
pub fn export(spec: &mut JobSpec, value: &str) -> Result<(), String> {
    spec.environment = Environment::Worker;
    for part in export_items(value)? {
        match (part.to_ascii_lowercase().as_str(), part.split_once('=')) {
            ("all", _) => spec.environment = Environment::Unspecified,
            ("none" | "nil", _) => {}
            ("", _) | (_, Some(("", _))) => {
                return Err("expected ALL, NONE or variables, such as ALL,N=5".into());
            }
            (_, Some((name, value))) => spec.task.set_variable(name, value),
            (_, None) => {
                if let Ok(value) = std::env::var(part) {
                    spec.task.set_variable(part, value);
                }
            }
        }
    }
    Ok(())
}
