//! `dbos fs mount` and `unmount`.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cli_console::TargetArgs;
use cli_console::exit::written;
use dbfs::posix::{Inode, Volume};
use dbfs_mount::{Mount, Observed, Options, Unserved, Use};
use dbos_client::{Client, Login, MountLabel, first_field, without_password};
use dbos_cluster::daemon::in_new_session;
use dbos_operation::service;
use dbos_operation::{Failure, Interrupts, Result, Servers};
use dbos_text::escape;
use serde_json::json;
use tracing_subscriber::fmt::writer::BoxMakeWriter;

use crate::access::Actor;
use crate::args::MountArgs;

/// A mount that starts renames a larger default log.
const LOG_BYTES_MAX: u64 = 4 << 20;
/// An unmount needs no database. The hold on an earlier moment also ends by itself.
const RELEASE_WAIT: std::time::Duration = std::time::Duration::from_secs(2);

pub async fn mount(args: &MountArgs, target: &TargetArgs, user: Option<&str>) -> Result<()> {
    if args.background {
        return start_in_background(args);
    }
    start_log(args)?;
    if args.on_demand || args.print_inputs {
        return mount_on_demand(args, target, user).await;
    }
    let tree = Tree::open(args, target, user).await?;
    let mut interrupts = Interrupts::listen()?;
    let volume = tree.volume.clone();
    let options = Options {
        label: tree.label(args).await?,
        ..options(args)
    };
    let mount = Mount::start_at(volume, &tree.top, tree.id, &args.directory, options);
    let mount = unless_interrupted(mount, &mut interrupts).await?;
    let mount = mount.map_err(|error| Failure::of_file(&args.directory, &error))?;
    // The process must not keep its starter's directory busy.
    let _ = std::env::set_current_dir("/");
    let (path, pid) = (mount.path().to_owned(), std::process::id());
    let log = args.log.as_ref().map(|log| log.to_string_lossy());
    let ready = match args.json {
        true => json!({"directory": path.to_string_lossy(), "pid": pid, "log": log}).to_string(),
        false => format!(
            "user {} is mounted at {} (process {pid})",
            escape::line(&tree.user),
            escape::path(&path)
        ),
    };
    if args.log.is_some() {
        tracing::info!(directory = ?path, user = ?tree.user, pid, "mounted");
    }
    // The mount is of use even if nobody reads this.
    let _ = writeln!(std::io::stdout(), "{ready}");
    serve(mount, tree.volume, args, &mut interrupts).await
}

/// The mount of a sandbox. It connects at the first request, and prints the used paths at its
/// end, unless there was no request.
async fn mount_on_demand(args: &MountArgs, target: &TargetArgs, user: Option<&str>) -> Result<()> {
    let of_directory = |error| Failure::of_file(&args.directory, &error);
    let mut interrupts = Interrupts::listen()?;
    let unserved = Unserved::mount(&args.directory, args.allow_other).await;
    let unserved = unserved.map_err(of_directory)?;
    let _ = std::env::set_current_dir("/");
    println!("mounted at {}", escape::path(unserved.path()));
    let open = async {
        unserved.first_request().await.map_err(of_directory)?;
        Tree::open(args, target, user).await
    };
    let opened = tokio::select! {
        tree = open => tree.map(Some),
        () = interrupts.recv() => Ok(None),
    };
    let Ok(Some(tree)) = opened else {
        let ended = unserved.end().await.map_err(of_directory);
        return opened.and(ended);
    };
    let mount = unserved.start(tree.volume.clone(), &tree.top, tree.id, options(args));
    let mount = unless_interrupted(mount, &mut interrupts).await?;
    let mount = mount.map_err(of_directory)?;
    let observed = mount.observed();
    let served = serve(mount, tree.volume, args, &mut interrupts).await;
    let has_lapsed_claim = observed.as_ref().is_some_and(Observed::has_lapsed_claim);
    let named = |(path, how)| match how {
        Use::LookedUp => (path, "lookup"),
        Use::Read => (path, "read"),
        Use::Listed => (path, "list"),
    };
    let paths = observed.and_then(|observed| observed.paths());
    let paths = paths.map(|paths| paths.into_iter().map(named).collect::<serde_json::Value>());
    let report = json!({"user": tree.user, "paths": paths, "has_lapsed_claim": has_lapsed_claim});
    println!("{report}");
    served
}

/// Fails with 42883 unless the newest procedure exists that a write may call.
const FIND_WRITE_CHECK: &str =
    "SELECT count(name::regproc) FROM unnest(ARRAY['fs.set_buffered_attributes']) name";

const BRANCH: &str = "SELECT nullif(current_setting('dbos.branch', true), '')";
const PLACE: &str = "SELECT ARRAY[current_database()::text, current_setting('dbos.branch')]";

/// A mount would report an unmigrated service only after it has accepted writes.
async fn require_migrations(client: &Client) -> Result<()> {
    let found = async {
        dbfs::SERVICE.require_tables(client).await?;
        client.read_all(FIND_WRITE_CHECK, &[]).await
    };
    let Err(error) = found.await else {
        return Ok(());
    };
    let missing = [sqlstate::UNDEFINED_TABLE, sqlstate::UNDEFINED_FUNCTION];
    // A branch keeps the services of its base.
    if error.sqlstate().is_some_and(|code| missing.contains(&code))
        && let Some(branch) = first_field::<Option<&str>>(&client.read_all(BRANCH, &[]).await?)?
    {
        let branch = escape::line(branch);
        let message = format!("branch {branch} has the file system of an earlier release");
        let hint = format!("finish the upgrade, then run `dbos branch rebase {branch}`");
        return Err(Failure::new(message).hint(hint));
    }
    Err(error.into())
}

/// What a mount shows.
struct Tree {
    /// Of the mount.
    id: i64,
    user: String,
    volume: Volume,
    top: Inode,
}

impl Tree {
    async fn open(args: &MountArgs, target: &TargetArgs, user: Option<&str>) -> Result<Self> {
        let id = dbfs::posix::fresh_number();
        // The client's provenance events name the mount.
        let servers = service::servers(&target.urls()?)?.for_mount(id);
        let client = service::connect_to(&servers, target, dbfs_mount::client_options()).await?;
        let actor = Actor::new(&client, user).await?;
        require_migrations(&client).await?;
        let mut volume = actor.open(&client, dbfs::Right::Read).await?;
        if let Some(time) = &args.as_of {
            volume = crate::restore::earlier(&volume, time).await?;
        }
        let top = volume.resolve(&args.subdirectory).await?;
        if !top.is_directory() {
            let path = crate::shown(&args.subdirectory);
            return Err(Failure::new(format!("{path} is not a directory")));
        }
        Ok(Self {
            id,
            user: actor.user,
            volume,
            top,
        })
    }

    /// None if the cluster has no fingerprint, or if the name of the mounted directory is not UTF-8.
    async fn label(&self, args: &MountArgs) -> Result<Option<MountLabel>> {
        let client = self.volume.tree().client();
        let directory = dbfs::posix::name::decode(&args.subdirectory);
        if args.as_of.is_some() {
            return Ok(Some(MountLabel::default()));
        }
        let (Some(cluster), Ok(directory)) = (client.fingerprint(), str::from_utf8(&directory))
        else {
            return Ok(None);
        };
        let place: Vec<String> = first_field(&client.read_all(PLACE, &[]).await?)?;
        Ok(place
            .try_into()
            .ok()
            .map(|[database, branch]: [String; 2]| MountLabel {
                cluster: cluster.into(),
                database,
                user: self.user.clone(),
                branch,
                directory: directory.into(),
            }))
    }
}

fn options(args: &MountArgs) -> Options {
    Options {
        allow_other: args.allow_other,
        read_only: args.read_only,
        write_back: args.write_back,
        owner: args.owner,
        observes: args.print_inputs,
        label: None,
    }
}

/// The start waits for a database that is away. A mount that comes about all the same is ended.
async fn unless_interrupted(
    start: impl Future<Output = std::io::Result<Mount>>,
    interrupts: &mut Interrupts,
) -> Result<std::io::Result<Mount>> {
    let mut start = std::pin::pin!(start);
    tokio::select! {
        started = &mut start => return Ok(started),
        () = interrupts.recv() => {}
    }
    let _ = tokio::time::timeout(RELEASE_WAIT, async { start.await?.serve(async {}).await }).await;
    Err(Failure::interrupted())
}

async fn serve(
    mount: Mount,
    volume: Volume,
    args: &MountArgs,
    interrupts: &mut Interrupts,
) -> Result<()> {
    let (path, pid) = (mount.path().to_owned(), std::process::id());
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let served = async {
        let served = mount.serve(async { drop(stopped.await) }).await;
        let _ = tokio::time::timeout(RELEASE_WAIT, volume.release()).await;
        served
    };
    let twice = async {
        interrupts.recv().await;
        drop(stop);
        let patience = std::time::Duration::from_secs(args.stop_timeout_s.unwrap_or(u64::MAX));
        let _ = tokio::time::timeout(patience, interrupts.recv()).await;
    };
    tokio::select! {
        served = served => {
            if args.log.is_some() {
                tracing::info!(directory = ?path, pid, error = served.as_ref().err().map(ToString::to_string), "unmounted");
            }
            served.map_err(|error| Failure::of_file(&path, &error))
        }
        () = twice => Err(Failure::interrupted()),
    }
}

fn start_log(args: &MountArgs) -> Result<()> {
    let writer = match &args.log {
        Some(path) => {
            let file = File::options().append(true).create(true).open(path);
            BoxMakeWriter::new(file.map_err(|error| Failure::of_file(path, &error))?)
        }
        None => BoxMakeWriter::new(std::io::stderr),
    };
    // A background mount's standard error is closed, which must not be fatal.
    let log = tracing_subscriber::fmt()
        .with_writer(writer)
        .log_internal_errors(false);
    let log = log.with_env_filter("dbfs=warn,dbfs_mount=warn,cli_files=info");
    let _ = log.with_ansi(false).try_init();
    Ok(())
}

/// The log that background mounts share. None if it cannot be written.
fn default_log() -> Option<PathBuf> {
    let home = dbos_cluster::home().ok()?;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&home)
        .ok()?;
    let path = home.join("mounts.log");
    if path.metadata().is_ok_and(|file| file.len() > LOG_BYTES_MAX) {
        std::fs::rename(&path, home.join("mounts.log.1")).ok()?;
    }
    File::options().append(true).create(true).open(&path).ok()?;
    Some(path)
}

/// Runs the same command without `--background` in a session of its own, until it is ready.
fn start_in_background(args: &MountArgs) -> Result<()> {
    let mut command = Command::new(std::env::current_exe()?);
    let given: Vec<_> = std::env::args_os().collect();
    let given = crate::fstab::translate(&given).unwrap_or(Ok(given))?;
    let mut is_target = false;
    for arg in given.into_iter().skip(1) {
        let text = arg.to_string_lossy();
        let url = text.strip_prefix("--target=");
        if let Some(url) = url.or(is_target.then_some(&*text)) {
            pass_target(&mut command, url)?;
        } else if arg == "--background" {
            let log = args.log.is_none().then(default_log).flatten();
            command.args(
                log.iter()
                    .flat_map(|path| [OsStr::new("--log"), path.as_os_str()]),
            );
        } else if arg != "--target" {
            command.arg(&arg);
        }
        is_target = arg == "--target";
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    in_new_session(&mut command);
    let mut child = command.spawn()?;
    let mut ready = String::new();
    if let Some(output) = child.stdout.take() {
        BufReader::new(output).read_line(&mut ready)?;
    }
    if !ready.is_empty() {
        return written(std::io::stdout().write_all(ready.as_bytes()));
    }
    let output = child.wait_with_output()?;
    let message = String::from_utf8_lossy(&output.stderr);
    let code = output
        .status
        .code()
        .and_then(|code| u8::try_from(code).ok());
    let message = message
        .trim()
        .strip_prefix("dbos: ")
        .unwrap_or("the mount process ended");
    // The child has already escaped and formatted its details and its hint.
    let mut lines = message.lines();
    let mut failure = Failure::with_code(code.unwrap_or(1), lines.next().unwrap_or_default());
    failure.details.extend(lines.map(String::from));
    Err(failure)
}

/// The password goes into the environment, because every user can read a process's arguments.
fn pass_target(command: &mut Command, url: &str) -> Result<()> {
    let login = Login::parse(dbos_client::whole_urls(url)[0]).map_err(Failure::usage)?;
    command.arg(format!("--target={}", without_password(url)));
    if let Some(password) = login.config.get_password() {
        command.env("PGPASSWORD", OsStr::from_bytes(password));
    }
    Ok(())
}

pub fn unmount(directory: &Path) -> Result<()> {
    dbfs_mount::unmount(directory).map_err(|error| {
        let failure = Failure::of_file(directory, &error);
        match error.to_string().contains("busy") {
            true => failure.hint(
                "close its files and leave its directories; `fuser -vm DIR` lists the programs",
            ),
            false => failure,
        }
    })
}
