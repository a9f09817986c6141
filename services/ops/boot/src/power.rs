//! Requests to shut down, and powering off.

use std::fs::{self, File};
use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Builder;

use dbos_operation::{Interrupts, Result, cannot};
use rustix::system::{RebootCommand, reboot};

use crate::say;

/// The size of `struct input_event`: a time of 16 bytes, then type, code and value.
const EVENT_BYTES: usize = 24;
/// EV_KEY, KEY_POWER and "pressed", in little endian.
const POWER_KEY_PRESSED: [u8; 8] = [1, 0, 116, 0, 1, 0, 0, 0];

static REQUESTED: AtomicBool = AtomicBool::new(false);

pub fn is_shutdown_requested() -> bool {
    REQUESTED.load(Ordering::Relaxed)
}

/// From now on the power button, Ctrl-Alt-Del, SIGTERM, SIGINT and SIGHUP request a shutdown.
pub fn listen() -> Result<()> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build()?;
    let mut interrupts = runtime.block_on(async { Interrupts::listen() })?;
    Builder::new().spawn(move || {
        runtime.block_on(interrupts.recv());
        REQUESTED.store(true, Ordering::Relaxed);
    })?;
    reboot(RebootCommand::CadOff).map_err(cannot("turn Ctrl-Alt-Del into a signal"))?;
    for entry in fs::read_dir("/dev/input").into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with("event") {
            let device = File::open(entry.path()).map_err(cannot("open an input device"))?;
            Builder::new().spawn(move || watch(device))?;
        }
    }
    Ok(())
}

fn watch(mut device: File) {
    let mut event = [0; EVENT_BYTES];
    while device.read_exact(&mut event).is_ok() {
        if event.ends_with(&POWER_KEY_PRESSED) {
            REQUESTED.store(true, Ordering::Relaxed);
        }
    }
}

pub fn off() -> ! {
    // The console is slow, and would lose the last lines.
    let _ = rustix::termios::tcdrain(std::io::stderr());
    if let Err(error) = reboot(RebootCommand::PowerOff) {
        say(format!("cannot power off: {error}"));
    }
    loop {
        std::thread::park();
    }
}
