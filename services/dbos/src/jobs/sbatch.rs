//! Slurm's `#SBATCH` directives in a script.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use super::spec::{BYTES_MAX, Spec, read_text, user_name};
use super::units;
use crate::exit::{Failure, Result, tell};

/// Short options and the long ones that they stand for.
const SHORT: [(&str, &str); 14] = [
    ("a", "array"),
    ("b", "begin"),
    ("c", "cpus-per-task"),
    ("C", "constraint"),
    ("d", "dependency"),
    ("D", "chdir"),
    ("e", "error"),
    ("G", "gpus"),
    ("J", "job-name"),
    ("n", "ntasks"),
    ("N", "nodes"),
    ("o", "output"),
    ("p", "partition"),
    ("t", "time"),
];

/// The options that `program` sets, if it is a script in `cwd`. As `sbatch` does, this stores a
/// script with directives, so that later edits do not change the job.
pub fn read(program: &str, cwd: &Path) -> Result<Spec> {
    let path = cwd.join(program);
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let is_in_path = || std::env::split_paths(&search_path).any(|d| d.join(program).is_file());
    if !is_script(&path) || !program.contains('/') && is_in_path() {
        return Ok(Spec::default());
    }
    let is_executable = path.metadata()?.permissions().mode() & 0o111 != 0;
    let runs_by_itself = is_executable && program.contains('/');
    if runs_by_itself && !mentions_directives(&path)? {
        return Ok(Spec::default());
    }
    let script = read_text(&path, BYTES_MAX)?;
    let warn = |line: usize, text: &str| tell(format!("warning: {program}, line {line}: {text}"));
    let mut spec = parse(&script, cwd, warn)
        .map_err(|(line, text)| Failure::usage(format!("{program}, line {line}: {text}")))?;
    if script.contains("\n#SBATCH") {
        let here = std::env::current_dir()?.display().to_string();
        spec.extend("env", &[("SLURM_SUBMIT_DIR".into(), here)]);
    }
    spec.set("script", script);
    Ok(spec)
}

/// Adds Slurm's description of the array, once the command line has had its say.
pub fn add_array_variables(spec: &mut Spec) {
    let has_directives = spec
        .0
        .get("env")
        .is_some_and(|env| env["SLURM_SUBMIT_DIR"].is_string());
    let ranges = spec.0.get("array").filter(|_| has_directives).cloned();
    let ranges: Vec<[u64; 3]> =
        serde_json::from_value(ranges.unwrap_or_default()).unwrap_or_default();
    if let (Some([min, ..]), Some([_, max, _])) = (ranges.first(), ranges.last()) {
        let count = ranges
            .iter()
            .map(|[first, last, stride]| (last - first) / stride + 1)
            .sum();
        let variable =
            |(name, value): (&str, u64)| (format!("SLURM_ARRAY_TASK_{name}"), value.to_string());
        spec.extend(
            "env",
            &[("MIN", *min), ("MAX", *max), ("COUNT", count)].map(variable),
        );
    }
}

fn is_script(path: &Path) -> bool {
    let mut head = Vec::new();
    if path.is_file() {
        let _ = std::fs::File::open(path).and_then(|file| file.take(6).read_to_end(&mut head));
    }
    let starts: [&[u8]; 4] = [b"#!", b"\xEF\xBB\xBF#!", b"\xFF\xFE#\0!", b"\xFE\xFF\0#\0!"];
    starts.iter().any(|start| head.starts_with(start))
}

/// A script may end in binary data, so this looks at its bytes.
fn mentions_directives(path: &Path) -> Result<bool> {
    let mut head = Vec::new();
    std::fs::File::open(path)?
        .take(BYTES_MAX)
        .read_to_end(&mut head)?;
    head.retain(|byte| *byte != 0);
    Ok(head.windows(8).any(|window| window == b"\n#SBATCH"))
}

/// What the directives say that is not a key of the specification.
#[derive(Default)]
struct Totals {
    tasks: Option<u64>,
    cpus_per_task: Option<u64>,
    memory_per_cpu: Option<u64>,
}

/// An error and a warning have the number of their line.
fn parse(script: &str, cwd: &Path, warn: impl Fn(usize, &str)) -> Result<Spec, (usize, String)> {
    let (mut spec, mut totals, mut in_body) = (Spec::default(), Totals::default(), false);
    for (number, line) in (1..).zip(script.lines()) {
        in_body |= !line.trim().is_empty() && !line.trim_start().starts_with('#');
        let Some(directive) = line.strip_prefix("#SBATCH") else {
            continue;
        };
        if in_body {
            warn(
                number,
                "#SBATCH after the first command is ignored, as in Slurm",
            );
            continue;
        }
        let words = shlex::split(directive).ok_or((number, "a quote is not closed".into()))?;
        for (option, value) in options(&words) {
            match apply(&mut spec, &mut totals, &option, &value, cwd) {
                Ok(true) => {}
                Ok(false) => warn(
                    number,
                    &format!("#SBATCH --{option} is not supported; ignored"),
                ),
                Err(problem) => return Err((number, format!("--{option}={value}: {problem}"))),
            }
        }
    }
    // The script runs once, so it gets the processors of all its Slurm tasks.
    let cpus = totals.tasks.unwrap_or(1) * totals.cpus_per_task.unwrap_or(1);
    spec.set("cpus", totals.tasks.or(totals.cpus_per_task).map(|_| cpus));
    spec.set(
        "memory",
        totals.memory_per_cpu.map(|m| m.saturating_mul(cpus)),
    );
    for (name, count) in [
        ("SLURM_NTASKS", totals.tasks),
        ("SLURM_CPUS_PER_TASK", totals.cpus_per_task),
    ] {
        spec.extend(
            "env",
            count
                .map(|count| (name.into(), count.to_string()))
                .as_slice(),
        );
    }
    if !spec.0.contains_key("stderr") {
        spec.set("stderr", spec.0.get("stdout").cloned());
    }
    Ok(spec)
}

/// Pairs of a long option's name and its value, which may be empty.
fn options(words: &[String]) -> Vec<(String, String)> {
    let mut words = words.iter().peekable();
    let mut options = Vec::new();
    while let Some(word) = words.next() {
        let (name, value) = match (word.strip_prefix("--"), word.strip_prefix('-')) {
            (Some(long), _) => long.split_once('=').unwrap_or((long, "")),
            (None, Some(short)) => short.split_at_checked(1).unwrap_or((short, "")),
            (None, None) => (word.as_str(), ""),
        };
        let long = SHORT.iter().find(|(short, _)| *short == name);
        let next = words.next_if(|next| value.is_empty() && !next.starts_with('-'));
        let value = next.map_or(value, String::as_str);
        options.push((long.map_or(name, |(_, long)| long).into(), value.into()));
    }
    options
}

/// Returns false for an option, or a form of it, that is not supported.
fn apply(
    spec: &mut Spec,
    totals: &mut Totals,
    option: &str,
    value: &str,
    cwd: &Path,
) -> Result<bool, String> {
    let count = |text: &str| {
        text.parse::<u32>()
            .map(u64::from)
            .or(Err("expected a whole number"))
    };
    // Slurm's default units are MiB, minutes and, for a delay, seconds.
    let with_unit = |unit: &str| match value.ends_with(|c: char| c.is_ascii_digit()) {
        true if !value.contains([':', '-']) => format!("{value}{unit}"),
        _ => value.to_owned(),
    };
    match option {
        "job-name" => spec.set("name", value),
        "output" => spec.set("stdout", with_user(value)),
        "error" => spec.set("stderr", with_user(value)),
        "chdir" => spec.set("cwd", cwd.join(value)),
        "array" => spec.set_array(&units::array(value)?),
        "begin" => spec.set("at", units::moment(&with_unit("s"))?),
        "time" if ["0", "unlimited", "infinite"].contains(&&*value.to_lowercase()) => {}
        "time" => spec.set(
            "time_limit_s",
            units::duration(&with_unit("m"))?.as_secs_f64(),
        ),
        "mem" => spec.set("memory", units::size(&with_unit("M"))?),
        "mem-per-cpu" => totals.memory_per_cpu = Some(units::size(&with_unit("M"))?),
        "cpus-per-task" => totals.cpus_per_task = Some(count(value)?),
        "ntasks" | "ntasks-per-node" => totals.tasks = Some(count(value)?),
        "nodes" if value == "1" || value == "1-1" => {}
        "gpus" | "gpus-per-node" => {
            let number = count(value.rsplit(':').next().unwrap_or(value))?;
            spec.extend("resources", &[("gpu".into(), number)]);
        }
        "gres" => {
            for gres in value.split(',') {
                let (name, rest) = gres.split_once(':').unwrap_or((gres, ""));
                let number = count(rest.rsplit(':').next().unwrap_or(rest)).unwrap_or(1);
                spec.extend("resources", &[(name.into(), number)]);
            }
        }
        "constraint" if !value.contains(['|', '[', '*']) => {
            spec.set("constraints", Vec::from_iter(value.split(['&', ','])));
        }
        // Ignoring a dependency would run the job too early.
        "dependency" => spec.set("after", dependencies(value)?),
        "priority" => spec.set("priority", count(value)?),
        "nice" => spec.set("priority", -value.parse::<i64>().unwrap_or(100)),
        "requeue" | "no-requeue" => spec.set("requeue", option == "requeue"),
        "export" if value.eq_ignore_ascii_case("all") => {}
        "export" if value.eq_ignore_ascii_case("none") => {
            spec.0.insert("environment".into(), Value::Null);
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// The worker expands the other placeholders of a file name.
fn with_user(pattern: &str) -> String {
    let user = user_name().unwrap_or_else(|| "dbos".into());
    let parts = pattern.split("%%").map(|part| part.replace("%u", &user));
    parts.collect::<Vec<_>>().join("%%")
}

fn dependencies(value: &str) -> Result<Vec<i64>, &'static str> {
    let problem = "only afterok is supported, as in afterok:12:13";
    let mut ids = Vec::new();
    for part in value.split(',') {
        for id in part.strip_prefix("afterok:").ok_or(problem)?.split(':') {
            ids.push(id.parse().or(Err(problem))?);
        }
    }
    Ok(ids)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use serde_json::json;

    use super::*;

    #[test]
    fn common_directives_are_honoured_and_others_are_reported() {
        let script = "#!/bin/bash\n#SBATCH -J 'my job' --time=90 # a comment\n\n\
            #SBATCH -c2 --ntasks 2 --mem-per-cpu=100\n#SBATCH --gres=gpu:a100:2 -o out-%j.txt\n\
            #SBATCH --mail-type=END\n##SBATCH --mem=9G\n#SBATCH -a 1-9%3 -d afterok:4:5\n\
            echo hi\n#SBATCH --mem=1G\n";
        let warned = RefCell::new(Vec::new());
        let spec = parse(script, Path::new("/"), |line, _| {
            warned.borrow_mut().push(line)
        });
        let expected = json!({
            "name": "my job", "time_limit_s": 5400.0, "cpus": 4, "memory": 400 << 20,
            "resources": {"gpu": 2}, "stdout": "out-%j.txt", "stderr": "out-%j.txt",
            "array": [[1, 9, 1]], "throttle": 3, "after": [4, 5],
            "env": {"SLURM_NTASKS": "2", "SLURM_CPUS_PER_TASK": "2"},
        });
        assert_eq!(spec.unwrap().to_json(), expected);
        assert_eq!(warned.into_inner(), [6, 10]);
    }

    #[test]
    fn a_bad_value_is_an_error_with_its_line() {
        for directive in ["--mem=lots", "-t soon", "-d afterany:3", "-J 'open"] {
            let script = format!("#!/bin/sh\n#SBATCH {directive}\n");
            let (line, _) = parse(&script, Path::new("/"), |_, _| {}).unwrap_err();
            assert_eq!(line, 2, "{directive}");
        }
    }
}
