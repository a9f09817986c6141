//! The `#PBS` lines of a script, which Slurm's `sbatch` reads as options of its own.

use super::{Options, Syntax};

const QSUB: Syntax = Syntax {
    valued: &[
        "account array begin error export job-name join mail-type mail-user output partition \
        priority rerunnable resources",
    ],
    flags: &["export-all hold"],
    aliases: &[
        "A=account J=array t=array a=begin e=error v=export N=job-name j=join m=mail-type \
        M=mail-user o=output q=partition p=priority r=rerunnable l=resources V=export-all h=hold",
    ],
    has_command: false,
};

/// Adds the options of one line. `words` follow `#PBS`.
pub fn translate(words: &[String], options: &mut Options) -> Result<(), String> {
    let read = QSUB.read(words)?;
    if let Some(word) = read.operands.first() {
        return Err(format!("{word} is no option"));
    }
    for (name, values) in &read.values {
        for value in values {
            match (&**name, &**value) {
                ("resources", _) => value
                    .split(',')
                    .try_for_each(|item| resource(item, options))?,
                // Both streams share a file unless -e names another, and all variables are exported.
                ("join" | "export-all", _) | ("mail-type", "n") => {}
                ("export", _) => options.set(name, format!("ALL,{value}")),
                ("rerunnable", "y") => options.set("requeue", ""),
                ("rerunnable", "n") => options.set("no-requeue", ""),
                ("rerunnable" | "begin" | "priority" | "verbose", _) => {
                    return Err(format!("cannot honour the option for {name}"));
                }
                _ => options.set(name, value),
            }
        }
    }
    Ok(())
}

/// One item of `-l`, such as `walltime=1:00:00` or `nodes=2:ppn=4`.
fn resource(item: &str, options: &mut Options) -> Result<(), String> {
    if let Some(time) = item.strip_prefix("walltime=") {
        // PBS counts from the seconds, and Slurm from the minutes.
        let padding = if time.contains(':') { "" } else { "0:" };
        options.set("time", format!("{padding}{time}"));
        return Ok(());
    }
    for part in item.split(':') {
        let (name, value) = part.split_once('=').unwrap_or((part, ""));
        let size = || value.trim_end_matches(['b', 'B']).to_uppercase();
        let has_unit = size().ends_with(['K', 'M', 'G', 'T']);
        match name {
            "nodes" | "select" => options.set("nodes", value),
            "ppn" | "mpiprocs" => options.set("ntasks-per-node", value),
            "ncpus" => options.set("mincpus", value),
            "gpus" | "ngpus" => options.set("gpus-per-node", value),
            "mem" if has_unit => options.set("mem", size()),
            "pmem" if has_unit => options.set("mem-per-cpu", size()),
            _ => return Err(format!("cannot honour -l {part}")),
        }
    }
    Ok(())
}
