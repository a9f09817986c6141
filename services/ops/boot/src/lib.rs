//! Process 1 of the boot image, which docs/operating/boot.md describes.
//!
//! It prepares the machine and runs this program's own commands as children: `cluster init` or
//! `cluster join` once, and then `up --foreground`. It never exits, because the kernel would panic.
//! After an error that it cannot retry, it prints the cause and powers the machine off.

mod children;
mod clock;
mod host;
mod membership;
mod network;
mod power;
mod settings;
mod system;

use std::convert::Infallible;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use dbos_operation::{INTERRUPTED, Result, notify};

use children::Children;
use settings::Settings;

/// True only if the kernel has started this process from the image.
///
/// Process 1 of a container fails the test even if the container is made of the image's files,
/// because its runtime has mounted /proc and its root is no initramfs.
pub fn is_process_one() -> bool {
    std::process::id() == 1
        && std::env::args_os().next().is_some_and(|own| own == "/init")
        && !Path::new("/proc/self").exists()
        && system::is_image()
}

/// Boots the machine, serves until a shutdown is requested, and powers it off.
pub fn run() -> ! {
    let mut children = Children::default();
    // The panic hook has printed a panic's message.
    if let Ok(Err(failure)) = catch_unwind(AssertUnwindSafe(|| start(&mut children)))
        && failure.code != INTERRUPTED
    {
        failure.report();
    }
    say("shutting down");
    children.stop_all();
    if let Err(failure) = system::unmount_disk() {
        failure.report();
    }
    power::off()
}

fn start(children: &mut Children) -> Result<Infallible> {
    system::mount_kernel_file_systems()?;
    system::load_modules()?;
    power::listen()?;
    let settings = Settings::read()?;
    clock::follow_hardware()?;
    network::configure(&settings.addresses)?;
    system::mount_disk()?;
    system::create_cgroup()?;
    membership::serve(&settings, children)
}

/// Prints a line on the console.
fn say(text: impl Display) {
    notify(format!("boot: {text}"));
}
