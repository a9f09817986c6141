//! `dbos service`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli_console::exit::tell;
use cli_console::output::{late_spinner, report};
use cli_console::table;
use dbos_client::Params;
use dbos_operation::{Failure, Result};
use scheduler::jobs::Jobs;
use scheduler::jobs::spec::no_command;
use serde_json::{Value, json};

use super::args::{OutputArgs, PoolArgs, ServiceCommand, ServiceName};
use super::job::patiently;
use super::logs::{Printer, Reader};
use super::{connect, failure};

const POLL: Duration = Duration::from_millis(200);
const SERVICES: &str = "SELECT s.*, x.scale_by, x.scale_error, x.placement_error, x.reverted_from \
    FROM sched.services($1) s LEFT JOIN sched.service x ON x.pool = $1 AND x.name = s.name";
const REPLICAS: &str = "SELECT * FROM sched.service_replicas($1, $2)";
const VERSIONS: &str = "SELECT * FROM sched.service_versions($1, $2)";
const REPLACE_IN_PLACE: &str = "an update starts a new replica before it stops an old one; \
    with `--max-unavailable 1` it stops an old one first";

pub async fn run(command: ServiceCommand, args: &PoolArgs) -> Result<()> {
    let jobs = &connect(args).await?;
    let (name, verb) = match command {
        ServiceCommand::Create { name, options } => {
            if options.task.command.is_empty() {
                return Err(no_command());
            }
            let replicas = i32::from(
                options
                    .replicas
                    .unwrap_or(options.scale.rule().is_none().into()),
            );
            let sql = "SELECT sched.create_service($1, $2, $3, $4::text::jsonb)";
            let mut spec = options.spec(true)?;
            spec.job.tell_of_rules(jobs).await;
            spec.job.add_mounts(jobs.client());
            spec.job.omit_password(jobs).await?;
            let spec = spec.to_json().to_string();
            execute(jobs, sql, &[&name.service, &replicas, &spec]).await?;
            (name, "created")
        }
        ServiceCommand::Scale {
            name,
            count,
            replicas,
            scale: rule,
        } => {
            if let Some(rule) = rule.rule() {
                let sql = "SELECT sched.autoscale_service($1, $2, $3::text::jsonb)";
                execute(jobs, sql, &[&name.service, &rule.to_string()]).await?;
            }
            scale(jobs, &name.service, count.or(replicas)).await?;
            (name, "scaled")
        }
        ServiceCommand::Update { name, options } => {
            let sql = "SELECT sched.update_service($1, $2, $3::text::jsonb)";
            let spec = options.spec(false)?.to_json().to_string();
            execute(jobs, sql, &[&name.service, &spec]).await?;
            scale(jobs, &name.service, options.replicas).await?;
            (name, "updated")
        }
        ServiceCommand::Rollback { name, to } => {
            let sql = "SELECT sched.roll_back_service($1, $2, $3)";
            execute(jobs, sql, &[&name.service, &to]).await?;
            (name, "rolled back")
        }
        ServiceCommand::Rm(name) => {
            execute(
                jobs,
                "SELECT sched.remove_service($1, $2)",
                &[&name.service],
            )
            .await?;
            (name, "removed")
        }
        ServiceCommand::List { service } => return list(jobs, service, args.json).await,
        ServiceCommand::Versions { service } => return versions(jobs, &service, args.json).await,
        ServiceCommand::Logs {
            service,
            follow,
            raw,
        } => {
            let printer = Printer::new(
                OutputArgs {
                    label: true,
                    raw,
                    ..OutputArgs::default()
                },
                args.json,
            );
            return logs(jobs, &service, follow, printer).await;
        }
    };
    conclude(jobs, &name, verb, args.json).await
}

/// Reports a change, after waiting for it if asked to.
async fn conclude(jobs: &Jobs, name: &ServiceName, verb: &str, json: bool) -> Result<()> {
    warn_of_misfit(jobs, &name.service).await;
    let status = settle(jobs, name).await?;
    if let Some(failed) = status["reverted_from"]
        .as_i64()
        .filter(|_| ["updated", "rolled back"].contains(&verb))
    {
        let message = format!(
            "version {failed} of service {} has failed, and version {} runs again",
            name.service, status["version"]
        );
        return Err(Failure::new(message).hint("`--revert false` keeps a failing update"));
    }
    let text = match status["replicas"].as_i64().filter(|_| verb != "removed") {
        Some(replicas) => format!(
            ": version {}, {} of {replicas} replicas healthy",
            status["version"], status["healthy"]
        ),
        None => String::new(),
    };
    report(
        json,
        status,
        format!("service {} {verb}{text}", name.service),
    );
    Ok(())
}

async fn execute(jobs: &Jobs, sql: &str, params: Params<'_>) -> Result<()> {
    jobs.execute(sql, params).await.map(drop).map_err(failure)
}

async fn scale(jobs: &Jobs, name: &str, replicas: Option<u16>) -> Result<()> {
    let Some(replicas) = replicas.map(i32::from) else {
        return Ok(());
    };
    execute(
        jobs,
        "SELECT sched.scale_service($1, $2, $3)",
        &[&name, &replicas],
    )
    .await
}

fn warn_of_rules(service: &Value) {
    for (key, what) in [
        ("scale_error", "its scaling expression fails:"),
        ("placement_error", "its placement condition fails:"),
        ("reverted_from", "it has reverted the failed version"),
    ] {
        if !service[key].is_null() {
            let [name, detail] = ["name", key].map(|own| table::cell("", &service[own]));
            tell(format!("warning: service {name}: {what} {detail}"));
        }
    }
}

async fn warn_of_misfit(jobs: &Jobs, name: &str) {
    let sql = "SELECT sched.warning($1, r.job_id) AS problem FROM sched.replica r, sched.queue q \
               WHERE r.pool = $1 AND r.name = $2 AND q.pool = $1 AND q.job_id = r.job_id LIMIT 1";
    let rows = jobs.query(sql, &[&name]).await.unwrap_or_default();
    if let Some(problem) = rows.first().and_then(|row| row["problem"].as_str()) {
        tell(format!(
            "warning: the replicas wait for a worker that fits: {problem}"
        ));
        let status = status(jobs, name).await.ok().flatten().unwrap_or_default();
        if status["state"] == "updating" && problem.starts_with("services hold") {
            tell(format!("hint: {REPLACE_IN_PLACE}"));
        }
    }
}

async fn status(jobs: &Jobs, name: &str) -> Result<Option<Value>> {
    let sql = &format!("{SERVICES} WHERE s.name = $2");
    let params: Params<'_> = &[&name];
    Ok(patiently(|| jobs.query(sql, params)).await?.pop())
}

async fn require(jobs: &Jobs, name: &str) -> Result<Value> {
    let missing = || Failure::not_found(format!("there is no service {name}"));
    status(jobs, name).await?.ok_or_else(missing)
}

/// Returns the service's status; with `--wait`, once it is healthy or gone.
async fn settle(jobs: &Jobs, name: &ServiceName) -> Result<Value> {
    let progress = late_spinner(format!("waiting for service {}", name.service));
    let began = Instant::now();
    let result = loop {
        let Some(status) = status(jobs, &name.service).await? else {
            break Ok(json!({"name": name.service, "state": "removed"}));
        };
        if !name.wait || status["state"] == "healthy" {
            break Ok(status);
        }
        let text = format!(
            "service {} is {}: {} healthy and {} updated of {} replicas",
            name.service,
            table::cell("", &status["state"]),
            status["healthy"],
            status["updated"],
            status["replicas"]
        );
        if began.elapsed() > name.timeout {
            let is_update = status["state"] == "updating";
            break Err(Failure::new(text).hint(why_slow(jobs, &name.service, is_update).await));
        }
        progress.set_message(text);
        tokio::time::sleep(POLL).await;
    };
    progress.finish_and_clear();
    result
}

/// A hint for a change that has not finished in time.
async fn why_slow(jobs: &Jobs, name: &str, is_update: bool) -> String {
    let replicas = jobs.query(REPLICAS, &[&name]).await.unwrap_or_default();
    let Some(waiting) = replicas.iter().find(|row| row["state"] == "waiting") else {
        return format!(
            "the change goes on; `dbos service list {name}` and `dbos service logs {name}` may say \
             why it is slow"
        );
    };
    let [instance, reason] = ["instance", "reason"].map(|key| table::cell("", &waiting[key]));
    let mut hint = format!("the change goes on, but {instance} waits: {reason}");
    if is_update {
        hint += &format!("; {REPLACE_IN_PLACE}");
    }
    hint
}

async fn versions(jobs: &Jobs, name: &str, json: bool) -> Result<()> {
    let mut rows = jobs.query(VERSIONS, &[&name]).await.map_err(failure)?;
    if json {
        return table::print(&rows, &[], true);
    }
    for row in &mut rows {
        let notes = [
            ("is_current", "current"),
            ("is_rollback_target", "rollback target"),
        ];
        let note = notes.into_iter().find(|(key, _)| row[*key] == true);
        row["note"] = note.map(|(_, text)| text).into();
        for key in ["command", "env", "cpus", "memory", "resources"] {
            let value = row["spec"][key].clone();
            row[key] = value;
        }
    }
    let columns = [
        "version",
        "note",
        "rolled_out",
        "created_at",
        "cpus",
        "memory",
        "resources",
        "env",
        "command",
    ];
    table::print(&rows, &columns, false)
}

async fn list(jobs: &Jobs, service: Option<String>, json: bool) -> Result<()> {
    let Some(name) = service else {
        let rows = jobs
            .query(&format!("{SERVICES} ORDER BY s.name"), &[])
            .await;
        rows.iter().flatten().for_each(warn_of_rules);
        let columns = [
            "name", "state", "replicas", "healthy", "updated", "version", "command",
        ];
        return table::print(&rows.map_err(failure)?, &columns, json);
    };
    warn_of_rules(&require(jobs, &name).await?);
    let columns = [
        "instance",
        "version",
        "host",
        "port",
        "healthy",
        "job_id",
        "worker_id",
        "state",
        "restarts",
        "reason",
    ];
    table::print(
        &jobs.query(REPLICAS, &[&name]).await.map_err(failure)?,
        &columns,
        json,
    )
}

/// Fails with 42501 unless the role owns the service, or one of its replicas is shared with it.
async fn require_reader(jobs: &Jobs, name: &str) -> Result<()> {
    let sql = "SELECT 1 FROM sched.replica r, sched.step s \
               WHERE r.pool = $1 AND r.name = $2 AND s.pool = $1 AND s.job_id = r.job_id LIMIT 1";
    let params: Params<'_> = &[&name];
    if patiently(|| jobs.query(sql, params)).await?.is_empty() {
        patiently(|| jobs.query(VERSIONS, params)).await?;
    }
    Ok(())
}

async fn logs(jobs: &Jobs, name: &str, follow: bool, mut printer: Printer) -> Result<()> {
    require(jobs, name).await?;
    require_reader(jobs, name).await?;
    let mut readers: BTreeMap<i64, Reader> = BTreeMap::new();
    let sql = "SELECT number, job_id FROM sched.replica WHERE pool = $1 AND name = $2";
    let params: Params<'_> = &[&name];
    loop {
        let replicas = patiently(|| jobs.query(sql, params)).await?;
        for replica in &replicas {
            let job_id = replica["job_id"].as_i64().unwrap_or_default();
            let reader = readers.entry(job_id).or_insert_with(|| Reader::new(job_id));
            reader.name = Some(format!("{name}-{}", replica["number"]));
        }
        // A replica that has been replaced is read one last time.
        for reader in readers.values_mut() {
            reader.drain(jobs, &mut printer).await?;
        }
        readers.retain(|id, _| replicas.iter().any(|replica| replica["job_id"] == *id));
        if !follow || readers.is_empty() && status(jobs, name).await?.is_none() {
            return printer.finish();
        }
        tokio::time::sleep(POLL).await;
    }
}
