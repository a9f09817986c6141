//! `dbos fs mount` and `unmount`.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, Stdio};

use cli_console::TargetArgs;
use cli_console::exit::written;
use dbfs_mount::Mount;
use dbos_client::{Login, without_password};
use dbos_cluster::daemon::in_new_session;
use dbos_operation::service;
use dbos_operation::{Failure, Interrupts, Result, Servers};
use dbos_text::escape;
use serde_json::json;

use crate::access::Actor;
use crate::args::MountArgs;

pub async fn mount(args: &MountArgs, target: &TargetArgs, user: Option<&str>) -> Result<()> {
    if args.background {
        return start_in_background();
    }
    // A background mount's standard error is closed, which must not be fatal.
    let log = tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .log_internal_errors(false);
    let _ = log
        .with_env_filter("dbfs=warn,dbfs_mount=warn")
        .with_ansi(false)
        .try_init();
    let id = dbfs::posix::fresh_number();
    // The client's provenance events name the mount.
    let servers = service::servers(&target.urls()?)?.for_mount(id);
    let client = service::connect_to(&servers, target, dbfs_mount::client_options()).await?;
    let actor = Actor::new(&client, user).await?;
    let mut volume = super::volume(&client, &actor, dbfs::Right::Read).await?;
    if let Some(time) = &args.as_of {
        volume = volume.as_of(&dbos_text::times::past_utc(time)).await?;
    }
    let mut interrupts = Interrupts::listen()?;
    let mount = Mount::start(volume, id, &args.directory, args.allow_other).await;
    let mount = mount.map_err(|error| Failure::of_file(&args.directory, &error))?;
    // The process must not keep its starter's directory busy.
    let _ = std::env::set_current_dir("/");
    let (path, pid) = (mount.path().to_owned(), std::process::id());
    let ready = match args.json {
        true => json!({"directory": path.to_string_lossy(), "pid": pid}).to_string(),
        false => format!(
            "user {} is mounted at {} (process {pid})",
            escape::line(&actor.user),
            escape::path(&path)
        ),
    };
    // The mount is of use even if nobody reads this.
    let _ = writeln!(std::io::stdout(), "{ready}");
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let served = mount.serve(async { drop(stopped.await) });
    let twice = async {
        interrupts.recv().await;
        drop(stop);
        interrupts.recv().await;
    };
    tokio::select! {
        served = served => served.map_err(|error| Failure::of_file(&path, &error)),
        () = twice => Err(Failure::interrupted()),
    }
}

/// Runs the same command without `--background` in a session of its own, until it is ready.
fn start_in_background() -> Result<()> {
    let mut command = Command::new(std::env::current_exe()?);
    let mut is_target = false;
    for arg in std::env::args_os().skip(1) {
        let text = arg.to_string_lossy();
        let url = text.strip_prefix("--target=");
        if let Some(url) = url.or(is_target.then_some(&*text)) {
            pass_target(&mut command, url)?;
        } else if arg != "--background" && arg != "--target" {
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
    Err(Failure::with_code(code.unwrap_or(1), message))
}

/// The password goes into the environment, because every user can read a process's arguments.
fn pass_target(command: &mut Command, url: &str) -> Result<()> {
    command.arg(format!("--target={}", without_password(url)));
    let login = Login::parse(url).map_err(Failure::usage)?;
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
