//! Carries the [change buffer](super::change_buffer) over a clean restart, in the file `CHANGES`.
//!
//! A node that stops writes the file after its last apply. The next start reads and removes it before
//! its first apply, so a continuous backup finds no gap. A missing or damaged file costs the backup
//! only a gap, which it reports.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

const NAME: &str = "CHANGES";

/// The file is a sequence of these, each after its length and its checksum. It ends with an empty one.
#[derive(Message)]
pub struct Part {
    #[prost(message, repeated, tag = "1")]
    pub readers: Vec<Reader>,
    #[prost(message, optional, tag = "2")]
    pub entry: Option<Entry>,
}

#[derive(Message)]
pub struct Reader {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(uint64, tag = "2")]
    pub seconds_left: u64,
    #[prost(uint64, repeated, tag = "3")]
    pub stored: Vec<u64>,
}

/// The first entry of a group only gives the position at which its changes start.
#[derive(Message)]
pub struct Entry {
    #[prost(uint32, tag = "1")]
    pub group: u32,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(uint64, tag = "3")]
    pub ts: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub changes: Bytes,
}

pub fn write(data_dir: &Path, parts: impl Iterator<Item = Part>) -> io::Result<()> {
    let mut file = io::BufWriter::new(File::create(data_dir.join(NAME))?);
    for part in parts.chain([Part::default()]) {
        let bytes = part.encode_to_vec();
        file.write_all(&(bytes.len() as u64).to_be_bytes())?;
        file.write_all(&xxh3_64(&bytes).to_be_bytes())?;
        file.write_all(&bytes)?;
    }
    file.into_inner()?.sync_all()
}

/// Reads and removes the file. The result is empty if there is none.
pub fn take(data_dir: &Path) -> io::Result<Vec<Part>> {
    let path = data_dir.join(NAME);
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        file => file?,
    };
    fs::remove_file(&path)?;
    File::open(data_dir)?.sync_all()?;
    let mut file = io::BufReader::new(file);
    let mut parts = Vec::new();
    loop {
        let length = read_number(&mut file)?;
        let checksum = read_number(&mut file)?;
        let mut bytes = Vec::new();
        (&mut file).take(length).read_to_end(&mut bytes)?;
        if xxh3_64(&bytes) != checksum {
            return Err(io::Error::other("it does not match its checksum"));
        }
        if bytes.is_empty() {
            return Ok(parts);
        }
        parts.push(Part::decode(&bytes[..])?);
    }
}

fn read_number(file: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    file.read_exact(&mut bytes)?;
    Ok(u64::from_be_bytes(bytes))
}
