//! A manifest: the text file that lists the chunks of one backup. docs/operating/backup.md has its format.
//!
//! It is written and read line by line, so that memory does not grow with the backup.

use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Read, Write};
use std::path::PathBuf;

use dbos_operation::{Failure, Result};
use dbos_text::escape;
use kernel_api::FORMAT_VERSION;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::chunks::{Chunk, FILE_BYTES_MAX, damaged};
use crate::directory::{Directory, PARTIAL_MANIFEST, at, sync};

const MAGIC: &str = "dbos backup";
const VERSION: u32 = 1;
const LINE_BYTES_MAX: u64 = 4096;

#[derive(Clone, Serialize, Deserialize)]
struct Header {
    /// The commit stamp of the snapshot, in microseconds since the epoch.
    stamp: i64,
    /// The version of the encoding of keys, rows and the catalogue.
    store_format: u32,
    /// The version of `dbos`, for information.
    program: String,
}

/// What a complete manifest says about its backup.
pub struct Summary {
    pub number: u32,
    /// The checksum of the manifest.
    pub id: String,
    pub stamp: i64,
    pub chunks: u64,
    pub bytes: u64,
}

impl Summary {
    fn new(number: u32, stamp: i64) -> Self {
        Self {
            number,
            id: String::new(),
            stamp,
            chunks: 0,
            bytes: 0,
        }
    }

    fn count(&mut self, chunk: &Chunk) {
        self.chunks += 1;
        self.bytes += chunk.bytes;
    }

    fn time(&self) -> String {
        let time = chrono::DateTime::from_timestamp_micros(self.stamp).unwrap_or_default();
        time.to_rfc3339_opts(chrono::SecondsFormat::Millis, true)
    }

    pub fn json(&self) -> Value {
        json!({
            "number": self.number,
            "id": self.id,
            "stamp": self.stamp,
            "time": self.time(),
            "chunks": self.chunks,
            "bytes": self.bytes,
        })
    }
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (number, time, bytes) = (self.number, self.time(), indicatif::HumanBytes(self.bytes));
        write!(f, "backup {number} of {time} ({bytes})")
    }
}

pub struct Writer<'a> {
    directory: &'a Directory,
    file: BufWriter<File>,
    hasher: Sha256,
    pub summary: Summary,
    /// The size of the chunks that the directory did not have yet.
    pub written_bytes: u64,
}

impl<'a> Writer<'a> {
    pub fn new(
        directory: &'a Directory,
        number: u32,
        stamp: i64,
        catalogue: &[u8],
    ) -> Result<Self> {
        let mut writer = Self {
            directory,
            file: BufWriter::new(directory.create_partial(PARTIAL_MANIFEST)?),
            hasher: Sha256::new(),
            summary: Summary::new(number, stamp),
            written_bytes: 0,
        };
        let header = Header {
            stamp,
            store_format: FORMAT_VERSION,
            program: env!("CARGO_PKG_VERSION").to_string(),
        };
        writer.line(&format!("{MAGIC} {VERSION}"))?;
        writer.line(&json!(header).to_string())?;
        writer.store("catalogue", catalogue)?;
        Ok(writer)
    }

    /// Stores one chunk of records, if there is one.
    pub fn add(&mut self, records: Option<Vec<u8>>) -> Result<()> {
        records.map_or(Ok(()), |records| self.store("records", &records))
    }

    fn store(&mut self, kind: &str, data: &[u8]) -> Result<()> {
        let (chunk, is_new) = Chunk::store(self.directory, data)?;
        self.summary.count(&chunk);
        self.written_bytes += if is_new { chunk.bytes } else { 0 };
        self.line(&format!("{kind} {} {}", chunk.checksum, chunk.bytes))
    }

    fn line(&mut self, text: &str) -> Result<()> {
        let line = format!("{text}\n");
        self.hasher.update(&line);
        at(self.directory.path(), self.file.write_all(line.as_bytes()))
    }

    /// Makes the backup complete and durable.
    pub fn commit(mut self) -> Result<Summary> {
        self.summary.id = hex::encode(self.hasher.clone().finalize());
        self.line(&format!("end {}", self.summary.id))?;
        let path = self.directory.manifest_path(self.summary.number);
        at(&path, self.file.flush())?;
        self.directory.sync_names()?;
        (self.directory).publish(self.file.get_ref(), PARTIAL_MANIFEST, &path)?;
        sync(self.directory.path())?;
        Ok(self.summary)
    }
}

pub struct Reader {
    lines: Lines,
    pub catalogue: Chunk,
    /// Complete when [`Reader::next_chunk`] has returned none.
    pub summary: Summary,
}

impl Reader {
    pub fn open(directory: &Directory, number: u32) -> Result<Self> {
        let path = directory.manifest_path(number);
        let mut lines = Lines {
            file: BufReader::new(at(&path, File::open(&path))?),
            hasher: Sha256::new(),
            path,
        };
        let first = lines.read()?;
        let version = first.strip_prefix(MAGIC).map(|rest| rest.trim().parse());
        match version {
            Some(Ok(VERSION)) => {}
            Some(Ok(other)) => return Err(lines.unsupported("backup format", other)),
            _ => return Err(damaged(&lines.path, "is not a manifest")),
        }
        let header: Header = serde_json::from_str(&lines.read()?).map_err(|_| lines.malformed())?;
        if header.store_format > FORMAT_VERSION {
            return Err(lines.unsupported("store format", header.store_format));
        }
        let catalogue =
            parse_chunk(&lines.read()?, "catalogue").ok_or_else(|| lines.malformed())?;
        let mut summary = Summary::new(number, header.stamp);
        summary.count(&catalogue);
        Ok(Self {
            lines,
            catalogue,
            summary,
        })
    }

    /// The next chunk of records. Before it returns none, it checks the manifest's own checksum.
    pub fn next_chunk(&mut self) -> Result<Option<Chunk>> {
        let hasher = self.lines.hasher.clone();
        let line = self.lines.read()?;
        let Some(id) = line.strip_prefix("end ") else {
            let chunk = parse_chunk(&line, "records").ok_or_else(|| self.lines.malformed())?;
            self.summary.count(&chunk);
            return Ok(Some(chunk));
        };
        let Lines { file, path, .. } = &mut self.lines;
        if id != hex::encode(hasher.finalize()) || !at(path, file.fill_buf())?.is_empty() {
            return Err(damaged(path, "does not match its checksum"));
        }
        self.summary.id = id.to_string();
        Ok(None)
    }
}

fn parse_chunk(line: &str, kind: &str) -> Option<Chunk> {
    let (checksum, bytes) = line
        .strip_prefix(kind)?
        .strip_prefix(' ')?
        .split_once(' ')?;
    let bytes = bytes.parse().ok().filter(|n| *n <= FILE_BYTES_MAX)?;
    let is_checksum = checksum.len() == 64 && checksum.bytes().all(|b| b.is_ascii_hexdigit());
    let checksum = checksum.to_string();
    is_checksum.then_some(Chunk { checksum, bytes })
}

struct Lines {
    path: PathBuf,
    file: BufReader<File>,
    /// Of the lines that were read.
    hasher: Sha256,
}

impl Lines {
    fn read(&mut self) -> Result<String> {
        let mut line = Vec::new();
        let mut bounded = (&mut self.file).take(LINE_BYTES_MAX);
        at(&self.path, bounded.read_until(b'\n', &mut line))?;
        self.hasher.update(&line);
        let is_at_end = (line.len() as u64) < LINE_BYTES_MAX;
        match line.pop() {
            Some(b'\n') => String::from_utf8(line).map_err(|_| self.malformed()),
            _ if is_at_end => Err(damaged(&self.path, "is truncated")),
            _ => Err(self.malformed()),
        }
    }

    fn malformed(&self) -> Failure {
        damaged(&self.path, "has a malformed line")
    }

    fn unsupported(&self, what: &str, version: u32) -> Failure {
        let path = escape::path(&self.path);
        let message = format!("{path} has {what} {version}, which this dbos cannot read");
        Failure::new(message).hint("use the version of dbos that wrote it, or a newer one")
    }
}
