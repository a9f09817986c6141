//! `sacct`, and the listings of `sacctmgr` and `sshare`.

use chrono::{DateTime, Local, NaiveTime, Utc};
use dbos_operation::{Failure, Result};
use dbos_text::times;
use scheduler::jobs::spec::sbatch::{Options, Syntax, hostlist, values};

use super::cluster::Cluster;
use super::format::{WIDTH_MAX, is_free_text, plain};
use super::records::{Query, Record, Selector, states};

pub const SYNTAX: Syntax = Syntax {
    valued: &[
        "account clusters delimiter endtime format jobs name nodelist partition qos starttime state units user",
    ],
    flags: &[
        "allclusters allocations allusers array brief helpformat local long noconvert noheader parsable parsable2",
    ],
    aliases: &[
        "A=account M=clusters E=endtime o=format j=jobs N=nodelist r=partition q=qos S=starttime s=state",
        "u=user L=allclusters X=allocations a=allusers b=brief e=helpformat l=long n=noheader p=parsable",
        "P=parsable2 h=help accounts=account fields=format uid=user",
    ],
    has_command: false,
};
pub const MANAGER_SYNTAX: Syntax = Syntax {
    valued: &["format"],
    flags: &["Users associations noheader parsable parsable2"],
    aliases: &["U=Users o=format s=associations n=noheader p=parsable P=parsable2"],
    has_command: false,
};
/// Each with its width. A negative one aligns to the left.
const FIELDS: &str = "Account%10 AllocCPUS%10 AllocNodes%10 AllocTRES%10 Cluster%10 Comment%14 Constraints%19 \
    CPUTime%10 CPUTimeRAW%10 Elapsed%10 ElapsedRaw%10 End%19 ExitCode%8 JobID%-12 JobIDRaw%-12 JobName%10 \
    MaxRSS%10 NCPUS%10 NNodes%8 NodeList%15 NTasks%8 Partition%10 Priority%10 QOS%10 Reason%22 ReqCPUS%8 \
    ReqMem%10 ReqNodes%8 ReqTRES%10 Start%19 State%10 Submit%19 Timelimit%10 TimelimitRaw%12 TotalCPU%10 \
    User%9 WorkDir%20 StdOut%20 StdErr%20 AveCPU%10 AveRSS%10 MaxVMSize%10 MaxDiskRead%12 MaxDiskWrite%12";
const DEFAULT: &str = "jobid,jobname,partition,account,alloccpus,state,exitcode";
/// Those of Slurm's long listing that exist here.
const LONG: &str = "jobid,jobidraw,jobname,partition,maxvmsize,maxrss,averss,avecpu,ntasks,alloccpus,elapsed,\
    state,exitcode,reqmem,maxdiskread,maxdiskwrite,reqtres,alloctres";
const UNITS: &str = "KMGTP";

/// The cluster has no accounts and no associations, so each listing is empty.
pub fn manage(options: &Options) -> Result<()> {
    match options.operands.first().map(String::as_str) {
        None | Some("list" | "show") => Ok(()),
        _ => Err(Failure::new("there are no accounts to manage")
            .hint("`dbos quota` sets the limits of users")),
    }
}

fn column(given: &str) -> Result<(&'static str, isize)> {
    let (name, width) = given.split_once('%').unzip();
    let name = name.unwrap_or(given).trim().to_lowercase();
    let mut all = FIELDS.split(' ').filter_map(|field| field.split_once('%'));
    let found = all.find(|field| field.0.to_lowercase().starts_with(&name));
    let read =
        found.and_then(|(title, default)| Some((title, width.unwrap_or(default).parse().ok()?)));
    read.ok_or_else(|| Failure::new(format!("Invalid field requested: \"{given}\"")))
}

fn epoch_s(text: &str) -> Result<f64> {
    let today = |time| {
        Local::now()
            .with_time(time)
            .earliest()
            .map(DateTime::<Utc>::from)
    };
    let clock =
        NaiveTime::parse_from_str(text, "%T").or_else(|_| NaiveTime::parse_from_str(text, "%R"));
    let moment = match (text, text.strip_prefix("now-"), clock) {
        ("today" | "midnight", ..) => today(NaiveTime::MIN),
        (.., Ok(time)) => today(time),
        (_, Some(age), _) => times::past_local(
            &age.parse::<u64>()
                .map_or(age.into(), |own| format!("{own}s")),
        )
        .ok()
        .map(Into::into),
        _ => values::begin(text)
            .ok()
            .and_then(|own| own.parse().ok())
            .or_else(|| times::past_local(text).ok().map(Into::into)),
    };
    moment
        .map(|own| own.timestamp_micros() as f64 / 1e6)
        .ok_or_else(|| Failure::new(format!("Invalid time specification: {text}")))
}

/// Steps have no records of their own, so the id `7.0` stands for its job.
fn without_steps(options: &Options) -> Vec<String> {
    let ids = options
        .values
        .get("jobs")
        .into_iter()
        .flatten()
        .flat_map(|list| hostlist::items(list));
    ids.map(|id| id.split('.').take(1).collect()).collect()
}

pub async fn run(options: &Options) -> Result<()> {
    if let Some(word) = options.operands.first() {
        return Err(Failure::new(format!("Unknown arguments: {word}")));
    } else if options.has("helpformat") {
        FIELDS
            .split(' ')
            .filter_map(|field| field.split_once('%'))
            .for_each(|field| println!("{}", field.0));
        return Ok(());
    }
    let columns = columns(options)?;
    let unit = options.get("units").map(unit).transpose()?;
    let wanted = states(options, "state")?;
    let cluster = Cluster::connect().await?;
    let jobs = Selector::all_of(&cluster, &without_steps(options)).await?;
    let since = options
        .get("starttime")
        .or(jobs.is_empty().then_some("today"))
        .map_or(Ok(0.0), epoch_s)?;
    let until = options
        .get("endtime")
        .filter(|own| *own != "now")
        .map_or(Ok(f64::MAX), epoch_s)?;
    let window_start = options.has("starttime").then_some(since);
    let mut filters = options.clone();
    if jobs.is_empty()
        && !options.has("allusers")
        && !options.has("user")
        && !rustix::process::getuid().is_root()
    {
        filters.set("me", "");
    }
    let records = Query {
        options: &filters,
        jobs,
        ended_since_s: Some(since),
    }
    .read(&cluster)
    .await?;
    print_header(options, &columns);
    for mut record in records.into_iter().filter(|own| own.submitted_s <= until) {
        record.is_stopping = false;
        let matches = |state: &&str| had_state(&record, state, window_start, until);
        if wanted.as_ref().is_some_and(|all| !all.iter().any(matches)) {
            continue;
        }
        let show = |own: &Record, is_step| {
            print(options, &columns, |title, _| {
                let name = title.to_lowercase();
                in_unit(value(own, &name, is_step), &name, unit)
            })
        };
        if options.has("array") {
            record.expanded().for_each(|task| show(&task, false));
        } else {
            show(&record, false);
        }
        if !options.has("allocations")
            && record.started_s.is_some()
            && record.slurm["is_batch"] != false
        {
            record.nodes = 1;
            show(&record, true);
        }
    }
    Ok(())
}

/// True if the job was in that state at some time of the window. Without a start, a job that waits
/// or runs must still do so.
fn had_state(record: &Record, state: &str, since: Option<f64>, until: f64) -> bool {
    match (state, since) {
        ("RUNNING", Some(_)) => record.started_s.is_some_and(|start| start <= until),
        ("PENDING", Some(since)) => record.started_s.is_none_or(|start| start > since),
        _ => record.slurm_state() == state && record.ended_s.is_none_or(|end| end <= until),
    }
}

/// A position in [`UNITS`].
fn unit(text: &str) -> Result<usize> {
    let found = UNITS.find(&text.to_uppercase()).filter(|_| text.len() == 1);
    found.ok_or_else(|| Failure::new(format!("Invalid --units: {text}; expected K, M, G, T or P")))
}

/// Converts the sizes in the value of a field, such as `2G` or `cpu=1,mem=2G`.
fn in_unit(value: String, field: &str, unit: Option<usize>) -> String {
    let has_sizes = ["maxrss", "reqmem", "alloctres", "reqtres"].contains(&field);
    let Some(unit) = unit.filter(|_| has_sizes) else {
        return value;
    };
    let convert = |item: &str| {
        let (label, size) = item.split_at(item.find('=').map_or(0, |at| at + 1));
        let (number, letter) = size.split_at_checked(size.len().checked_sub(1)?)?;
        let shift = UNITS.find(letter)? as i32 - unit as i32;
        let number = number.parse::<f64>().ok()? * 1024_f64.powi(shift);
        let decimals = if number.fract() == 0.0 { 0 } else { 2 };
        Some(format!("{label}{number:.decimals$}{}", &UNITS[unit..=unit]))
    };
    let items = value.split(',');
    Vec::from_iter(items.map(|item| convert(item).unwrap_or_else(|| item.into()))).join(",")
}

/// `is_step`: the line is that of the batch script.
fn value(record: &Record, name: &str, is_step: bool) -> String {
    let (own, is_stopped) = (
        record.field(name, false),
        ["CANCELLED", "TIMEOUT"].contains(&record.slurm_state()),
    );
    let text = match (name, is_step) {
        ("jobid" | "jobidraw", true) => return own.unwrap_or_default() + ".batch",
        ("jobname", true) => "batch",
        ("ntasks", true) => "1",
        ("state", true) if is_stopped => "CANCELLED",
        ("exitcode", false) if is_stopped => "0:0",
        ("partition" | "user" | "timelimit" | "reqmem" | "comment" | "workdir", true)
        | ("maxrss", false) => "",
        ("start", _) if !record.is_active() => own.as_deref().unwrap_or("None"),
        ("start" | "end", _) => own.as_deref().unwrap_or("Unknown"),
        ("nodelist", _) => own.as_deref().unwrap_or("None assigned"),
        _ => own.as_deref().unwrap_or_default(),
    };
    text.into()
}

/// `value` gets a column's title and width.
fn print(options: &Options, columns: &[(&str, isize)], value: impl Fn(&str, usize) -> String) {
    if options.has("parsable") || options.has("parsable2") {
        let separator = options.get("delimiter").unwrap_or("|");
        let cells = columns.iter().map(|(title, _)| {
            plain(
                &value(title, WIDTH_MAX),
                if is_free_text(&title.to_lowercase()) {
                    separator
                } else {
                    ""
                },
            )
        });
        return println!(
            "{}{}",
            Vec::from_iter(cells).join(separator),
            if options.has("parsable2") {
                ""
            } else {
                separator
            }
        );
    }
    let cell = |(title, signed): &(&str, isize)| {
        let width = signed.unsigned_abs().clamp(1, WIDTH_MAX);
        match plain(&value(title, width), "") {
            text if text.chars().count() > width => format!("{text:.0$}+ ", width - 1),
            text if *signed < 0 => format!("{text:<width$} "),
            text => format!("{text:>width$} "),
        }
    };
    println!("{}", String::from_iter(columns.iter().map(cell)));
}

fn columns(options: &Options) -> Result<Vec<(&'static str, isize)>> {
    let stored = super::variable("SACCT_FORMAT");
    let default = if options.has("brief") {
        "jobid,state,exitcode"
    } else if options.has("long") {
        LONG
    } else {
        stored.as_deref().unwrap_or(DEFAULT)
    };
    let names = options
        .list("format")
        .unwrap_or_else(|| default.split(',').collect());
    names.into_iter().map(column).collect()
}

fn print_header(options: &Options, columns: &[(&str, isize)]) {
    if !options.has("noheader") {
        print(options, columns, |title, width| format!("{title:.width$}"));
        if !options.has("parsable") && !options.has("parsable2") {
            print(options, columns, |_, width| "-".repeat(width));
        }
    }
}
