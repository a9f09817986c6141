//! Reads a trace from a file or from standard input, plain or compressed with gzip.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use bench::trace::Trace;
use dbos_operation::{Failure, Result, source};
use dbos_text::escape;
use flate2::read::MultiGzDecoder;

/// The limit applies to the file, and again to its uncompressed text.
const BYTES_MAX: usize = 256 << 20;
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

/// The content decides whether the file is compressed, because browsers unpack without renaming.
pub fn read(path: &Path) -> Result<Trace> {
    let name = escape::path(path);
    let bytes = match path.to_str() {
        Some("-") => read_bounded(io::stdin()),
        _ => File::open(path).and_then(read_bounded),
    };
    let mut bytes = bytes.map_err(|error| Failure::of_file(path, &error))?;
    if bytes.starts_with(GZIP_MAGIC) && bytes.len() <= BYTES_MAX {
        bytes = read_bounded(MultiGzDecoder::new(bytes.as_slice())).map_err(|error| {
            Failure::usage(format!(
                "{name}: the gzip data is damaged or incomplete: {error}"
            ))
            .hint("download or compress the trace again")
        })?;
    }
    if bytes.len() > BYTES_MAX {
        let message = format!("{name} is larger than {} MiB", BYTES_MAX >> 20);
        return Err(Failure::usage(message));
    }
    let text = source::decode(&bytes, Some(name.clone()))?.text;
    Trace::parse(&text).map_err(|error| Failure::usage(format!("{name}: {error:#}")))
}

/// Reads at most one byte more than the limit.
fn read_bounded(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
