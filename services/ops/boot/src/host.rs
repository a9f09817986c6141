//! The virtio serial port `dbos.host`, which carries secrets to and from the launcher.
//!
//! The launcher sends join tokens, one per line. The machine sends lines of a word and a value. A
//! machine without the port sends and receives nothing.

use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use dbos_operation::{Result, cannot};
use rustix::fs::OFlags;

use crate::children::Children;

const PORT_NAME: &str = "dbos.host";
/// The most that one call reads, and the longest line.
const LINE_BYTES_MAX: usize = 8 << 10;

#[derive(Default)]
pub struct Host {
    /// It stays open, because closing it discards unread input.
    port: Option<File>,
    /// The start of a line.
    partial: Vec<u8>,
}

impl Host {
    pub fn is_present(&mut self) -> bool {
        // The driver learns the ports' names some time after it was loaded.
        self.port = self.port.take().or_else(open);
        self.port.is_some()
    }

    /// The last whole line that has arrived since the previous call. It does not wait.
    pub fn receive(&mut self) -> Option<String> {
        self.is_present();
        let mut bytes = [0; LINE_BYTES_MAX];
        let length = self.port.as_ref()?.read(&mut bytes).ok()?;
        let mut last = None;
        for byte in &bytes[..length] {
            match byte {
                b'\n' => last = String::from_utf8(std::mem::take(&mut self.partial)).ok(),
                _ if self.partial.len() < LINE_BYTES_MAX => self.partial.push(*byte),
                _ => {}
            }
        }
        last
    }

    pub fn send(&mut self, text: &str, children: &mut Children) -> Result<()> {
        let mut left = text.as_bytes();
        while let Some(mut port) = self.port.as_ref().filter(|_| !left.is_empty()) {
            match port.write(left) {
                Ok(length) => left = &left[length..],
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    children.pause(Duration::from_millis(200))?;
                }
                Err(error) => return Err(cannot(format!("write to {PORT_NAME}"))(error)),
            }
        }
        Ok(())
    }
}

fn open() -> Option<File> {
    let is_ours = |port: &fs::DirEntry| {
        fs::read_to_string(port.path().join("name")).is_ok_and(|name| name.trim() == PORT_NAME)
    };
    let mut ports = fs::read_dir("/sys/class/virtio-ports").ok()?.flatten();
    let device = Path::new("/dev").join(ports.find(is_ours)?.file_name());
    let mut options = File::options();
    options.custom_flags(OFlags::NONBLOCK.bits() as i32);
    options.read(true).write(true).open(device).ok()
}
