//! Turns a command's options into the scheduler's specifications.

use dbos_operation::Result;
use scheduler::jobs::spec::{
    Controls, Environment, Grants, Health, Isolation, JobSpec, ServiceSpec, Submission, TaskSpec,
    directory, with_user,
};

use super::args::{BatchArgs, ServiceArgs, SubmitArgs, TaskArgs};

/// An argument of `--only` names a database, unless it has a slash or is `.` or `..`.
fn part(given: &str) -> Result<String> {
    if !given.contains('/') && !matches!(given, "." | "..") {
        return Ok(given.into());
    }
    // A path within the file system does not exist on this machine.
    let path = std::fs::canonicalize(given).unwrap_or_else(|_| given.into());
    directory(Some(&path))
}

impl TaskArgs {
    fn options(&self) -> Result<JobSpec> {
        let mut grants = self.grants.with_root(self.rootfs.as_deref())?;
        grants.only = self
            .only
            .iter()
            .map(|given| part(given))
            .collect::<Result<_>>()?;
        let is_sandboxed = self.sandbox
            || grants != Grants::default()
            || std::env::var_os("DBOS_SANDBOX").is_some();
        let mut task = TaskSpec {
            sandbox: is_sandboxed.then_some(grants),
            command: self.command.clone(),
            env: self.env.iter().cloned().collect(),
            cpus: self.cpus.map(Into::into),
            memory: self.memory,
            resources: self.resource.iter().cloned().collect(),
            constraints: Some(self.constraint.clone()).filter(|all| !all.is_empty()),
            ..TaskSpec::default()
        };
        if let Some(path) = &self.cwd {
            task.name_directory(directory(Some(path))?);
        }
        Ok(JobSpec {
            priority: self.priority.map(Into::into),
            environment: if self.no_env {
                Environment::Worker
            } else {
                Environment::Unspecified
            },
            task,
            controls: Controls {
                grace_s: self.grace.map(|own| own.as_secs_f64()),
                ..Controls::default()
            },
            ..JobSpec::default()
        })
    }
}

impl BatchArgs {
    pub(super) fn submission(&self) -> Result<Submission> {
        let mut options = JobSpec {
            name: self.job_name.clone(),
            shard: self.shard,
            array: self.array.clone(),
            gang: self.gang,
            ..self.task.options()?
        };
        options.controls = self.controls.added_to(options.controls)?;
        options.task.stderr = self.error.as_deref().map(with_user);
        options.task.time_limit = self.time_limit;
        options.task.retries = self.retries;
        options.task.isolation_level = self.isolation.level();
        let is_atomic = self.atomic || options.task.isolation_level.is_some();
        options.task.isolation = (self.branch.clone().map(Isolation::Branch))
            .or(self.review.then_some(Isolation::Review))
            .or(is_atomic.then_some(Isolation::Atomic));
        if options.task.isolation.is_some() {
            options.task.sandbox.get_or_insert_default();
        }
        options.task.requeue = self.no_requeue.then_some(false);
        Ok(Submission {
            options,
            graph: self.file.clone(),
            input: self.input.clone(),
            output: self.output.clone(),
        })
    }
}

impl SubmitArgs {
    pub(super) fn spec(&self) -> Result<JobSpec> {
        let mut submission = self.batch.submission()?;
        submission.options.at.clone_from(&self.at);
        submission.options.after.clone_from(&self.after);
        let controls = &mut submission.options.controls;
        (controls.after_failure, controls.after_any) =
            (self.after_failure.clone(), self.after_any.clone());
        submission.read()
    }
}

impl ServiceArgs {
    /// Only a new service takes the current directory and environment.
    pub(super) fn spec(&self, is_new: bool) -> Result<ServiceSpec> {
        let mut job = self.task.options()?;
        job.controls.placement.clone_from(&self.place_where);
        (job.controls.revert, job.controls.scale) = (self.revert, self.scale.rule());
        if is_new {
            job.inherit()?;
        }
        let health = match (&self.health_http, &self.health_cmd) {
            (Some(path), _) => Some(Health::Http(path.clone())),
            (None, Some(line)) => Some(Health::Command(vec![
                "sh".into(),
                "-c".into(),
                line.clone(),
            ])),
            (None, None) if self.health_tcp => Some(Health::Tcp),
            (None, None) => self.no_health.then_some(Health::Running),
        };
        Ok(ServiceSpec {
            job,
            health,
            health_grace: self.health_grace,
            max_unavailable: self.max_unavailable,
        })
    }
}
