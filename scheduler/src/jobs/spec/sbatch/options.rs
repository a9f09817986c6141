//! Splits a directive into options, as `sbatch` reads its command line with getopt.

use std::fmt;

/// Options that take a value.
pub const VALUED: &str = "account acctg-freq array batch bb bbf begin chdir cluster-constraint \
    clusters comment constraint container container-id core-spec cores-per-socket cpu-freq \
    cpus-per-gpu cpus-per-task deadline delay-boot dependency distribution error exclude export \
    export-file extra extra-node-info gid gpu-bind gpu-freq gpus gpus-per-node gpus-per-socket \
    gpus-per-task gres gres-flags hint input job-name kill-on-invalid-dep licenses mail-type \
    mail-user mcs-label mem mem-bind mem-per-cpu mem-per-gpu mincpus network nodefile nodelist \
    nodes ntasks ntasks-per-core ntasks-per-gpu ntasks-per-node ntasks-per-socket open-mode output \
    partition power prefer priority profile qos reservation segment signal sockets-per-node \
    switches thread-spec threads-per-core time time-min tmp tres-bind tres-per-task uid \
    wait-all-nodes wckey wrap";
/// Options that take no value, or only one that follows `=`.
pub const FLAGS: &str = "contiguous exclusive get-user-env help hold ignore-pbs no-kill no-requeue \
    overcommit oversubscribe parsable propagate quiet reboot requeue spread-job test-only usage \
    use-min-nodes verbose version wait";
/// Other spellings. A short option is one letter.
pub const ALIASES: &str = "A=account a=array B=extra-node-info b=begin C=constraint c=cpus-per-task \
    D=chdir d=dependency e=error F=nodefile G=gpus H=hold h=help i=input J=job-name k=no-kill \
    L=licenses M=clusters m=distribution N=nodes n=ntasks O=overcommit o=output p=partition \
    Q=quiet q=qos S=core-spec s=oversubscribe t=time V=version v=verbose W=wait w=nodelist \
    x=exclude tasks-per-node=ntasks-per-node tasks=ntasks-per-node workdir=chdir cluster=clusters";

pub enum Word {
    Option(Directive),
    /// A word that is neither an option nor the value of one.
    Stray(String),
}

pub struct Directive {
    /// The full long name, if the option is known.
    pub name: String,
    /// The option as the script has it, with its hyphens.
    pub spelling: String,
    /// Empty if there is none.
    pub value: String,
}

impl fmt::Display for Directive {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let separator = if self.spelling.starts_with("--") {
            '='
        } else {
            ' '
        };
        f.write_str(&self.spelling)?;
        if !self.value.is_empty() {
            write!(f, "{separator}{}", self.value)?;
        }
        Ok(())
    }
}

fn alias(spelling: &str) -> Option<&'static str> {
    let mut pairs = ALIASES.split(' ').filter_map(|pair| pair.split_once('='));
    pairs.find(|pair| pair.0 == spelling).map(|pair| pair.1)
}

fn is_flag(name: &str) -> bool {
    FLAGS.split(' ').any(|flag| flag == name)
}

/// A long option may be shortened, as long as only one starts that way.
fn long_name(given: &str) -> Result<&str, String> {
    let all = VALUED.split(' ').chain(FLAGS.split(' ')).chain(["nice"]);
    let matches: Vec<&str> = all.filter(|name| name.starts_with(given)).collect();
    if let Some(name) = alias(given).filter(|_| given.len() > 1) {
        return Ok(name);
    }
    match matches[..] {
        [name] => Ok(name),
        [_, _, ..] if !given.is_empty() && !matches.contains(&given) => Err(format!(
            "--{given} is ambiguous: write one of --{}",
            matches.join(", --")
        )),
        _ => Ok(given),
    }
}

/// `text` is what follows `#SBATCH`.
pub fn split(text: &str) -> Result<Vec<Word>, String> {
    // Word processors and web pages turn spaces into no-break spaces.
    let words = shlex::split(&text.replace('\u{a0}', " ")).ok_or("a quote is not closed")?;
    let mut words: Vec<String> = words.into_iter().rev().collect();
    let mut found = Vec::new();
    while let Some(word) = words.pop() {
        let (name, spelling, mut value) = if let Some(long) = word.strip_prefix("--") {
            let (given, value) = long.split_once('=').unwrap_or((long, ""));
            (long_name(given)?, format!("--{given}"), value.to_owned())
        } else if let Some((letter, rest)) =
            word.strip_prefix('-').and_then(|w| w.split_at_checked(1))
        {
            let name = alias(letter).unwrap_or(letter);
            let is_cluster = is_flag(name) && !rest.is_empty();
            // In `-vH`, another short option follows the flag.
            words.extend(is_cluster.then(|| format!("-{rest}")));
            let value = if is_cluster { "" } else { rest };
            (name, format!("-{letter}"), value.to_owned())
        } else if word == "hetjob" || word == "packjob" {
            (word.as_str(), word.clone(), String::new())
        } else if word.starts_with(['\u{2013}', '\u{2014}', '\u{2212}']) {
            return Err(format!(
                "{word} starts with a typographic dash; type hyphens instead"
            ));
        } else {
            found.push(Word::Stray(word));
            continue;
        };
        let is_value = |next: &mut String| !next.starts_with('-') || next.parse::<i64>().is_ok();
        if value.is_empty() && !is_flag(name) {
            value = words.pop_if(is_value).unwrap_or_default();
        }
        found.push(Word::Option(Directive {
            name: name.into(),
            spelling,
            value,
        }));
    }
    Ok(found)
}
