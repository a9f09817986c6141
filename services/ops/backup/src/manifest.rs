//! A manifest: the text file that lists the chunks of one backup. docs/internals/backup.md has its format.

use std::io::{BufRead, Cursor, Read};

use dbos_operation::{Failure, Result};
use kernel_api::FORMAT_VERSION;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::checksum::Checksum;
use crate::chunks::{Chunk, FILE_BYTES_MAX};
use crate::erasures;
use crate::segments::SegmentId;
use crate::store::{Store, manifest_name};

const MAGIC: &str = "dbos backup";
const VERSION: u32 = 2;
/// Enough for about 3 TiB of records.
const BYTES_MAX: u64 = 1 << 30;
const LINE_BYTES_MAX: u64 = 4096;

#[derive(Clone, Serialize, Deserialize)]
struct Header {
    /// The commit stamp of the snapshot, in microseconds since the epoch.
    stamp: i64,
    /// The version of the encoding of keys, rows and the catalogue.
    store_format: u32,
    /// The version of `dbos`, for information.
    program: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    continued: Option<Continued>,
    /// The owner of the store when the backup was taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cluster: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checksum: Option<Checksum>,
    #[serde(default)]
    omitted: Omitted,
}

/// What the cluster had, and a backup does not hold.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Omitted {
    pub snapshots: i64,
    pub branches: i64,
}

impl Omitted {
    /// A sentence for the user, unless nothing was left out.
    pub fn describe(self) -> Option<String> {
        let Self {
            snapshots,
            branches,
        } = self;
        (snapshots + branches > 0).then(|| {
            format!(
                "the backup leaves out the snapshots ({snapshots}) and the branches ({branches})"
            )
        })
    }
}

/// Ties a backup to the changes that follow it.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Continued {
    /// No earlier segment has a change after the backup's stamp.
    pub first: SegmentId,
    /// The first stamp that can be restored, which is after the end of the copying. An earlier
    /// moment may need rows that were dropped before the backup read them.
    pub from: i64,
}

/// A stamp in UTC, in a form that `--to` reads back exactly.
pub fn time(stamp: i64) -> String {
    let time = chrono::DateTime::from_timestamp_micros(stamp);
    time.map_or_else(
        || stamp.to_string(),
        |time| time.to_rfc3339_opts(chrono::SecondsFormat::Micros, true),
    )
}

/// What a complete manifest says about its backup.
pub struct Summary {
    pub number: u32,
    /// The checksum of the manifest.
    pub id: String,
    pub stamp: i64,
    pub chunks: u64,
    pub bytes: u64,
    pub(crate) continued: Option<Continued>,
    /// `None` in a backup of an earlier release.
    pub(crate) checksum: Option<Checksum>,
    pub omitted: Omitted,
    /// The first and the last stamp that it restores with its changes, if they were checked.
    pub covers: Option<(i64, i64)>,
}

impl Summary {
    fn new(number: u32, stamp: i64) -> Self {
        Self {
            number,
            id: String::new(),
            stamp,
            chunks: 0,
            bytes: 0,
            continued: None,
            checksum: None,
            omitted: Omitted::default(),
            covers: None,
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
        let mut json = json!({
            "number": self.number,
            "id": self.id,
            "stamp": self.stamp,
            "time": self.time(),
            "chunks": self.chunks,
            "bytes": self.bytes,
            "omitted": self.omitted,
        });
        if let Some((from, to)) = self.covers {
            json["covers_from"] = time(from).into();
            json["covers_to"] = time(to).into();
        }
        json
    }
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (number, time, bytes) = (self.number, self.time(), indicatif::HumanBytes(self.bytes));
        write!(f, "backup {number} of {time} ({bytes})")
    }
}

pub struct Writer<'a> {
    store: &'a Store,
    text: String,
    pub summary: Summary,
    /// The size of the chunks that the store did not have yet.
    pub written_bytes: u64,
    /// Their size after compression.
    pub compressed_bytes: u64,
}

impl<'a> Writer<'a> {
    pub fn new(store: &'a Store, number: u32, stamp: i64, catalogue: &[u8]) -> Result<Self> {
        let mut writer = Self {
            store,
            text: String::new(),
            compressed_bytes: 0,
            summary: Summary::new(number, stamp),
            written_bytes: 0,
        };

        writer.store("catalogue", catalogue)?;
        Ok(writer)
    }

    /// Stores one chunk of records, if there is one.
    pub fn add(&mut self, records: Option<Vec<u8>>) -> Result<()> {
        records.map_or(Ok(()), |records| self.store("records", &records))
    }

    /// As [`Self::add`], for records that belong to no table of the backup's catalogue.
    pub fn add_unlisted(&mut self, records: Option<Vec<u8>>) -> Result<()> {
        records.map_or(Ok(()), |records| self.store("unlisted", &records))
    }

    fn store(&mut self, kind: &str, data: &[u8]) -> Result<()> {
        let (chunk, compressed) = Chunk::store(self.store, data)?;
        self.summary.count(&chunk);
        if let Some(bytes) = compressed {
            self.written_bytes += chunk.bytes;
            self.compressed_bytes += bytes;
        }
        self.line(&format!("{kind} {} {}", chunk.checksum, chunk.bytes))
    }

    fn line(&mut self, text: &str) -> Result<()> {
        self.text.extend([text, "\n"]);
        if self.text.len() as u64 > BYTES_MAX {
            return Err(Failure::new(
                "the backup has too many chunks for one manifest",
            ));
        }
        Ok(())
    }

    /// Makes the backup complete and durable.
    pub fn commit(mut self) -> Result<Summary> {
        let continued = self.summary.continued;
        let header = Header {
            stamp: self.summary.stamp,
            store_format: FORMAT_VERSION,
            program: env!("CARGO_PKG_VERSION").to_string(),
            continued,
            cluster: self.store.claimed_by.clone(),
            checksum: self.summary.checksum,
            omitted: self.summary.omitted,
        };
        self.text
            .insert_str(0, &format!("{MAGIC} {VERSION}\n{}\n", json!(header)));
        self.summary.covers = continued.map(|own| (own.from, own.from));
        for checksum in erasures::checksums(self.store)? {
            self.line(&format!("erasure {checksum}"))?;
        }
        self.summary.id = hex::encode(Sha256::digest(&self.text));
        self.line(&format!("end {}", self.summary.id))?;
        // The manifest comes last, so a crash leaves the backup complete or absent.
        self.store.sync()?;
        self.store
            .put(&manifest_name(self.summary.number), self.text.as_bytes())?;
        self.store.sync()?;
        Ok(self.summary)
    }
}

pub struct Reader<'a> {
    lines: Lines<'a>,
    pub catalogue: Chunk,
    /// The checksums of the erasures that the store held. They follow the last chunk.
    pub erasures: Vec<String>,
    /// The chunks that only a later moment needs. Complete when the summary is.
    pub unlisted: Vec<Chunk>,
    /// Complete when [`Reader::next_chunk`] has returned none.
    pub summary: Summary,
}

impl<'a> Reader<'a> {
    pub fn open(store: &'a Store, number: u32) -> Result<Self> {
        let name = manifest_name(number);
        let mut lines = Lines {
            file: Cursor::new(store.get(&name, BYTES_MAX)?),
            hasher: Sha256::new(),
            store,
            name,
        };
        let first = lines.read()?;
        let version = first.strip_prefix(MAGIC).map(|rest| rest.trim().parse());
        match version {
            Some(Ok(1..=VERSION)) => {}
            Some(Ok(other)) => return Err(lines.unsupported("backup format", other)),
            _ => return Err(lines.damaged("is not a manifest")),
        }
        let header: Header = serde_json::from_str(&lines.read()?).map_err(|_| lines.malformed())?;
        if header.store_format > FORMAT_VERSION {
            return Err(lines.unsupported("store format", header.store_format));
        }
        let catalogue =
            parse_chunk(&lines.read()?, "catalogue").ok_or_else(|| lines.malformed())?;
        let mut summary = Summary::new(number, header.stamp);
        summary.count(&catalogue);
        summary.continued = header.continued;
        summary.checksum = header.checksum;
        summary.omitted = header.omitted;
        Ok(Self {
            lines,
            catalogue,
            erasures: Vec::new(),
            unlisted: Vec::new(),
            summary,
        })
    }

    /// Reads and checks the rest of the manifest, without the chunks that it lists.
    pub fn finish(mut self) -> Result<Self> {
        while self.next_chunk()?.is_some() {}
        Ok(self)
    }

    /// The next chunk of records. Before it returns none, it checks the manifest's own checksum.
    pub fn next_chunk(&mut self) -> Result<Option<Chunk>> {
        let (hasher, line) = loop {
            let (hasher, line) = (self.lines.hasher.clone(), self.lines.read()?);
            if let Some(checksum) = line.strip_prefix("erasure ") {
                self.erasures.push(checksum.to_owned());
            } else if let Some(chunk) = parse_chunk(&line, "unlisted") {
                self.summary.count(&chunk);
                self.unlisted.push(chunk);
            } else {
                break (hasher, line);
            }
        };
        let Some(id) = line.strip_prefix("end ") else {
            let chunk = parse_chunk(&line, "records").ok_or_else(|| self.lines.malformed())?;
            self.summary.count(&chunk);
            return Ok(Some(chunk));
        };
        if id != hex::encode(hasher.finalize()) || !self.lines.file.fill_buf()?.is_empty() {
            return Err(self.lines.damaged("does not match its checksum"));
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

struct Lines<'a> {
    store: &'a Store,
    name: String,
    file: Cursor<Vec<u8>>,
    /// Of the lines that were read.
    hasher: Sha256,
}

impl Lines<'_> {
    fn damaged(&self, cause: &str) -> Failure {
        self.store.damaged(&self.name, cause)
    }

    fn read(&mut self) -> Result<String> {
        let mut line = Vec::new();
        let mut bounded = (&mut self.file).take(LINE_BYTES_MAX);
        bounded.read_until(b'\n', &mut line)?;
        self.hasher.update(&line);
        let is_at_end = (line.len() as u64) < LINE_BYTES_MAX;
        match line.pop() {
            Some(b'\n') => String::from_utf8(line).map_err(|_| self.malformed()),
            _ if is_at_end => Err(self.damaged("is truncated")),
            _ => Err(self.malformed()),
        }
    }

    fn malformed(&self) -> Failure {
        self.damaged("has a malformed line")
    }

    fn unsupported(&self, what: &str, version: u32) -> Failure {
        let path = format!("{}/{}", self.store, self.name);
        let message = format!("{path} has {what} {version}, which this dbos cannot read");
        Failure::new(message).hint("use the version of dbos that wrote it, or a newer one")
    }
}
