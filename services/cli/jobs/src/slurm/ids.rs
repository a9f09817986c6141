//! The stored ids of the jobs and tasks whose computed ones do not fit 32 bits.

use dbos_operation::Result;
use scheduler::jobs::spec::sbatch::Options;
use scheduler::jobs::{Jobs, slurm};

use super::cluster::Cluster;
use super::records::Record;

/// The index that stands for the job itself.
const JOB: i64 = -1;

/// The pool, the job and the index that a stored or computed id stands for.
pub async fn resolve(cluster: &Cluster, id: i64) -> Result<(i32, i64, Option<i64>)> {
    if let Some(pool) = slurm::pool_of_stored(id)
        && let Some((job_id, index)) = cluster.jobs(pool).slurm_id_holder(id).await?
    {
        return Ok((pool, job_id, index));
    }
    Ok(slurm::resolve(id))
}

/// The options with computed ids in `--dependency`, which are the ones that its parser knows.
pub async fn with_computed_dependencies(cluster: &Cluster, options: &Options) -> Result<Options> {
    let mut result = options.clone();
    let Some(text) = options.get("dependency") else {
        return Ok(result);
    };
    let mut pairs = Vec::new();
    for id in numbers(text).filter(|id| slurm::pool_of_stored(*id).is_some()) {
        let (pool, job_id, index) = resolve(cluster, id).await?;
        let job = slurm::job_id(pool, job_id);
        pairs.push((id, index.map_or(job, |index| slurm::task_id(job, index))));
    }
    result.set("dependency", replace_numbers(text, &pairs));
    Ok(result)
}

/// Gives the records of one pool their stored ids, also in their dependencies.
pub async fn add_stored(jobs: &Jobs, records: &mut [Record]) -> Result<()> {
    let first_id = slurm::job_id(jobs.pool(), 0);
    let causes = |record: &Record| {
        let ids = numbers(record.dependency.as_deref().unwrap_or_default());
        Vec::from_iter(ids.map(|id| id - first_id))
    };
    let started_task = |record: &Record| {
        let index = record.index().filter(|_| record.attempts > 0)?;
        (record.kind == "array").then_some((record.job_id, index as i64))
    };
    let mut keys = Vec::new();
    for record in &*records {
        let named = causes(record).into_iter().chain([record.job_id]);
        let large = named.filter(|job_id| slurm::needs_stored_id(jobs.pool(), *job_id));
        keys.extend(large.map(|job_id| (job_id, JOB)));
        keys.extend(started_task(record));
    }
    let stored = jobs.stored_slurm_ids(&keys).await?;
    for record in records {
        record.stored_job_id = stored.get(&(record.job_id, JOB)).copied();
        record.stored_task_id = started_task(record).and_then(|key| stored.get(&key).copied());
        let pair = |job_id| Some((first_id + job_id, *stored.get(&(job_id, JOB))?));
        let pairs = Vec::from_iter(causes(record).into_iter().filter_map(pair));
        if let Some(text) = &mut record.dependency {
            *text = replace_numbers(text, &pairs);
        }
    }
    Ok(())
}

fn numbers(text: &str) -> impl Iterator<Item = i64> {
    text.split(|letter: char| !letter.is_ascii_digit())
        .filter_map(|digits| digits.parse().ok())
}

/// Replaces each number that is the first of a pair with the second.
fn replace_numbers(text: &str, pairs: &[(i64, i64)]) -> String {
    let replace = |piece: &str| {
        let digits = piece.trim_end_matches(|letter: char| !letter.is_ascii_digit());
        match pairs.iter().find(|pair| digits.parse() == Ok(pair.0)) {
            Some((_, new)) => format!("{new}{}", &piece[digits.len()..]),
            None => piece.to_owned(),
        }
    };
    text.split_inclusive(|letter: char| !letter.is_ascii_digit())
        .map(replace)
        .collect()
}
