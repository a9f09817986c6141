//! `dbos job logs --grep`: the lines of output that contain a text.
//!
//! The database finds the jobs. The lines are selected here, so that `--follow` works too.

use std::collections::BTreeMap;

use dbos_client::Params;
use dbos_operation::Result;
use scheduler::jobs::{Chunk, Jobs};

use super::args::OutputArgs;
use super::job::patiently;
use super::logs::{LINE_BYTES_MAX, Printer, Reader};

/// The bound of `sched.search_bytes`.
const TEXT_BYTES_MAX: usize = 500;

pub fn parse_text(text: &str) -> std::result::Result<String, String> {
    if text.is_empty() || text.len() > TEXT_BYTES_MAX || text.contains('\n') {
        return Err(format!(
            "the text must be one line of 1 to {TEXT_BYTES_MAX} bytes"
        ));
    }
    Ok(text.into())
}

/// Prints the matching lines of all jobs that the user may read, newest job first.
pub async fn all_jobs(jobs: &Jobs, text: &str, style: OutputArgs, as_json: bool) -> Result<()> {
    let sql = "SELECT job_id FROM sched.search_jobs($1, $2, 20, $3)";
    let mut printer = Printer::new(
        OutputArgs {
            label: true,
            ..style
        },
        as_json,
    );
    let mut before = i64::MAX;
    loop {
        let params: Params<'_> = &[&text, &before];
        let rows = patiently(|| jobs.query(sql, params)).await?;
        if rows.is_empty() {
            return printer.finish();
        }
        for job_id in rows.iter().filter_map(|row| row["job_id"].as_i64()) {
            let mut reader = Reader::new(job_id);
            (reader.grep, reader.labels_job) = (Some(Grep::new(text)), true);
            reader.drain(jobs, &mut printer).await?;
            reader.finish(&mut printer)?;
            before = job_id;
        }
    }
}

/// Selects lines from the chunks of one job.
pub struct Grep {
    text: Vec<u8>,
    /// The start of a line, by task, attempt and stream.
    unfinished: BTreeMap<(i64, i32, String), Vec<u8>>,
}

impl Grep {
    pub fn new(text: &str) -> Self {
        Self {
            text: text.into(),
            unfinished: BTreeMap::new(),
        }
    }

    /// A chunk for each matching line that ends in `chunk`. A very long line counts as several.
    pub fn lines(&mut self, chunk: &Chunk) -> Vec<Chunk> {
        let source = (chunk.task_index, chunk.attempt, chunk.stream.clone());
        let (mut line, mut found) = (
            self.unfinished.remove(&source).unwrap_or_default(),
            Vec::new(),
        );
        for piece in chunk.data.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if let Some(whole) = line.strip_suffix(b"\n") {
                found.extend(self.matching(&source, whole));
                line.clear();
            } else if line.len() > LINE_BYTES_MAX {
                found.extend(self.matching(&source, &line));
                // A match may begin in the last bytes.
                line.drain(..=line.len() - self.text.len());
            }
        }
        if !line.is_empty() {
            self.unfinished.insert(source, line);
        }
        found
    }

    /// The matching lines that have no end.
    pub fn finish(self) -> Vec<Chunk> {
        self.unfinished
            .iter()
            .filter_map(|(source, line)| self.matching(source, line))
            .collect()
    }

    fn matching(
        &self,
        (task_index, attempt, stream): &(i64, i32, String),
        line: &[u8],
    ) -> Option<Chunk> {
        let is_match = |part: &[u8]| part.eq_ignore_ascii_case(&self.text);
        (stream != "notice" && line.windows(self.text.len()).any(is_match)).then(|| Chunk {
            position: 0,
            task_index: *task_index,
            attempt: *attempt,
            stream: stream.clone(),
            data: [line, b"\n"].concat(),
        })
    }
}
