//! Slurm's `#SBATCH` directives in a script.
//!
//! A directive is honoured, ignored with a warning, or refused. It is refused if ignoring it would
//! destroy data or start work that Slurm would not start.

mod allocation;
mod command_line;
pub mod hostlist;
mod job;
mod options;
mod pbs;
pub mod values;

use std::path::Path;

use super::JobSpec;
use super::submission::with_user;
use crate::jobs::variables::{APPEND, INPUT, OPEN_MODE, TRUNCATE};
pub(super) use allocation::{Allocation, is_slurm_variable, unset_variables};
pub use command_line::{Options, Syntax};
pub use job::{BatchScript, MALFORMED, Partition, SBATCH, SRUN, job_of, unix_user};
use options::{Directive, Word};

const PREFIX: &str = "#SBATCH";

/// The lines before the first command.
fn header(script: &str) -> impl Iterator<Item = &str> {
    let is_comment = |line: &&str| line.trim().is_empty() || line.trim_start().starts_with('#');
    script.lines().take_while(is_comment)
}

/// True if the script has a directive that takes effect.
pub fn has_directives(script: &str) -> bool {
    header(script).any(|line| line.starts_with(PREFIX))
}

/// True if the script was written for Slurm.
pub fn expects_slurm(script: &str) -> bool {
    script.contains(PREFIX) || script.contains("SLURM_")
}

/// An error and a warning have the number of their line.
pub(super) fn parse(
    script: &str,
    cwd: &Path,
    warn: impl Fn(usize, &str),
) -> Result<(JobSpec, Allocation), (usize, String)> {
    let (mut spec, mut allocation) = (JobSpec::default(), Allocation::default());
    let header_lines = header(script).count();
    for (number, line) in (1..).zip(script.lines()) {
        let warn = |text: &str| warn(number, text);
        let Some(rest) = line.trim_start().strip_prefix(PREFIX) else {
            continue;
        };
        if number > header_lines {
            warn("#SBATCH after the first command is ignored, as in Slurm");
            continue;
        } else if !line.starts_with(PREFIX) {
            warn("an indented #SBATCH is ignored, as in Slurm");
            continue;
        }
        for word in options::split(rest).map_err(|problem| (number, problem))? {
            match word {
                Word::Option(directive) => {
                    let applied = apply(&mut spec, &mut allocation, &directive, cwd, &warn);
                    applied.map_err(|problem| (number, format!("{directive}: {problem}")))?;
                }
                Word::Stray(word) => warn(&format!(
                    "\"{word}\" is neither an option nor its value; ignored. A value with spaces \
                     needs quotes"
                )),
            }
        }
    }
    if spec.task.stderr.is_none() {
        spec.task.stderr.clone_from(&spec.task.stdout);
    }
    Ok((spec, allocation))
}

fn apply(
    spec: &mut JobSpec,
    allocation: &mut Allocation,
    directive: &Directive,
    cwd: &Path,
    warn: &dyn Fn(&str),
) -> Result<(), String> {
    let (option, value) = (directive.name.as_str(), directive.value.as_str());
    if let Some(reason) = refusal(option) {
        return Err(reason.into());
    }
    match option {
        "job-name" | "output" | "error" | "input" | "chdir" if value.is_empty() => {
            return Err("expected a value".into());
        }
        "job-name" => spec.name = Some(value.into()),
        "output" => spec.task.stdout = Some(with_user(value)),
        "error" => spec.task.stderr = Some(with_user(value)),
        "input" => spec.task.set_variable(INPUT, with_user(value)),
        "open-mode" => match value.chars().next() {
            Some('a' | 'A') => spec.task.set_variable(OPEN_MODE, APPEND),
            Some('t' | 'T') => spec.task.set_variable(OPEN_MODE, TRUNCATE),
            _ => return Err("expected append or truncate".into()),
        },
        "chdir" => spec.task.name_directory(cwd.join(value).to_string_lossy()),
        "array" => spec.array = Some(value.trim_matches(['[', ']']).parse()?),
        "begin" => spec.at = Some(values::begin(value)?),
        "time" => spec.task.time_limit = values::time_limit(value)?,
        "mem" => spec.task.memory = Some(values::memory(value)?),
        "nodes" if value == "1" || value.starts_with("1-") => {}
        "gpus" | "gpus-per-node" => {
            let gpus = values::gpus(value)?;
            spec.task.resources.insert("gpu".into(), gpus);
        }
        "gres" => spec.task.resources.extend(values::resources(value, warn)?),
        "constraint" if !value.contains(['|', '[', '*']) => {
            spec.task.constraints = Some(value.split(['&', ',']).map(Into::into).collect());
        }
        // Ignoring a dependency would run the job too early.
        "dependency" => values::dependencies(spec, value, &|id| Some((id, None)))?,
        "hold" => spec.controls.hold = true,
        "priority" => spec.priority = Some(values::count(value)?.cast_signed()),
        "nice" => spec.priority = Some(-values::nice(value)?),
        "requeue" | "no-requeue" => spec.task.requeue = Some(option == "requeue"),
        "export" => values::export(spec, value)?,
        _ => {
            if !allocation.apply(option, value)? {
                let spelling = &directive.spelling;
                warn(&format!("#SBATCH {spelling} is not supported; ignored"));
            }
        }
    }
    Ok(())
}

/// Why an option that is not supported cannot be ignored either.
fn refusal(option: &str) -> Option<&'static str> {
    Some(match option {
        "test-only" | "help" | "usage" | "version" => {
            "Slurm runs no job with this option; remove it to run the job"
        }
        "deadline" => "the job could start after its deadline; remove this, or use --time",
        "wait" => {
            "submission does not wait; remove this, and wait with `dbos run` or `dbos job wait`"
        }
        "wrap" => "put the command into the script instead",
        "export-file" => "give the variables with --export=ALL,NAME=VALUE instead",
        "uid" | "gid" => {
            "a job cannot choose its Unix user; remove this, and see `dbos job run-as`"
        }
        "hetjob" | "packjob" => "a job has one set of needs; use a graph (--file) for several",
        _ => return None,
    })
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
        let parsed = parse(script, Path::new("/"), |line, _| {
            warned.borrow_mut().push(line)
        });
        let (mut spec, allocation) = parsed.unwrap();
        allocation.complete(&mut spec, false);
        let env = std::mem::take(&mut spec.task.env);
        assert_eq!(env["SLURM_NTASKS"], "2");
        assert_eq!(env["SLURM_CPUS_PER_TASK"], "2");
        let expected = json!({
            "name": "my job", "time_limit_s": 5400.0, "cpus": 4, "memory": 400 << 20,
            "resources": {"gpu": 2}, "stdout": "out-%j.txt", "stderr": "out-%j.txt",
            "array": [[1, 9, 1]], "throttle": 3, "after": [4, 5],
        });
        assert_eq!(spec.to_json(), expected);
        assert_eq!(warned.into_inner(), [6, 10]);
    }

    #[test]
    fn a_bad_value_is_an_error_with_its_line() {
        for directive in ["--mem=lots", "-t soon", "-d afterok:3_x", "-J 'open"] {
            let script = format!("#!/bin/sh\n#SBATCH {directive}\n");
            let (line, _) = parse(&script, Path::new("/"), |_, _| {}).unwrap_err();
            assert_eq!(line, 2, "{directive}");
        }
    }
}
