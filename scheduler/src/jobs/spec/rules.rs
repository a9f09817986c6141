//! Tells a submitter that a rule puts its job into the sandbox. The worker applies the rules.

use std::path::Path;

use dbos_client::{Result, field};
use dbos_operation::notify;
use dbos_text::escape;

use super::{Grants, JobSpec};
use crate::jobs::Jobs;
use crate::runner::{FILES, FileMounts};

const POOL_RULE: &str = include_str!("../../../sql/sandbox/pool_rule.sql");
const ROLE_RULE: &str = include_str!("../../../sql/sandbox/role_rule.sql");

impl Jobs {
    /// True if a rule puts the caller's jobs into the sandbox.
    pub async fn has_sandbox_rule(&self) -> Result<bool> {
        Ok(!rules(self).await?.is_empty())
    }
}

impl JobSpec {
    /// Prints a note if the job will run in a sandbox that it has not asked for.
    pub async fn tell_of_rules(&self, jobs: &Jobs) {
        if self.task.sandbox.is_some() {
            return;
        }
        // The submission itself reports a scheduler that is missing or unavailable.
        let rules = rules(jobs).await.unwrap_or_default();
        if rules.is_empty() {
            return;
        } else if self.controls.slurm.is_none() {
            return notify(
                "note: a rule runs this job in the sandbox; `dbos job sandbox` lists the grants that it may ask for",
            );
        }
        notify(
            "note: a rule runs this job in the sandbox, with the grants that `dbos job sandbox` lists",
        );
        let cwd = Path::new(self.task.cwd.as_deref().unwrap_or(FILES));
        let cwd = cwd.canonicalize().unwrap_or_else(|_| cwd.into());
        let is_on_mount = jobs.client().fingerprint().is_some_and(|cluster| {
            let mounts = FileMounts::parse(FileMounts::lines_of(cluster).as_bytes());
            mounts
                .points_of(cluster)
                .any(|point| cwd.starts_with(point))
        });
        if !cwd.starts_with(FILES)
            && !is_on_mount
            && !rules.iter().all(|rule| rule.covers(&cwd, true))
        {
            notify(format!(
                "warning: the job cannot write in {}; name a directory that the rule allows with --chdir, or {FILES} for your files",
                escape::path(&cwd)
            ));
        }
    }
}

async fn rules(jobs: &Jobs) -> Result<Vec<Grants>> {
    let pool = jobs.pool();
    let mut texts: Vec<String> = Vec::new();
    for row in jobs.client().read(pool, POOL_RULE, &[&pool]).await? {
        texts.extend(field::<Option<String>>(&row, 0)?);
        if field::<bool>(&row, 1)? {
            for row in jobs.client().read_all(ROLE_RULE, &[]).await? {
                texts.push(field(&row, 0)?);
            }
        }
    }
    Ok(texts
        .iter()
        .flat_map(|text| serde_json::from_str(text))
        .collect())
}
