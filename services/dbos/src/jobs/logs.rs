//! Prints the stored output of tasks.

use std::collections::HashMap;
use std::io::{IsTerminal, Write};
use std::time::Duration;

use scheduler::jobs::{Chunk, Jobs};
use serde_json::json;

use super::args::OutputArgs;
use super::failure;
use super::job::{WAIT_STEP, patiently, wait_for_end};
use crate::escape;
use crate::exit::{Result, tell, written};

/// A labelled line that grows longer is printed without waiting for its end.
const LINE_BYTES_MAX: usize = 64 << 10;

/// A position in the output of one job.
pub struct Reader {
    pub job_id: i64,
    pub task: Option<i64>,
    pub attempt: Option<i32>,
    /// The label of its lines, in place of the task's index.
    pub name: Option<String>,
    position: i64,
}

impl Reader {
    pub fn new(job_id: i64) -> Self {
        Self {
            job_id,
            task: None,
            attempt: None,
            name: None,
            position: 0,
        }
    }

    /// Prints all that is stored.
    pub async fn drain(&mut self, jobs: &Jobs, printer: &mut Printer) -> Result<()> {
        while self.print_next(jobs, printer, Duration::ZERO).await? {}
        Ok(())
    }

    /// Prints until the job has ended, and returns its state.
    pub async fn follow(&mut self, jobs: &Jobs, printer: &mut Printer) -> Result<String> {
        let end = wait_for_end(jobs, self.job_id);
        let print = async {
            loop {
                self.drain(jobs, printer).await?;
                self.print_next(jobs, printer, WAIT_STEP).await?;
            }
        };
        let state = tokio::select! {
            state = end => state?,
            failed = print => return failed,
        };
        self.drain(jobs, printer).await?;
        Ok(state)
    }

    /// Returns false if there was nothing new.
    async fn print_next(
        &mut self,
        jobs: &Jobs,
        printer: &mut Printer,
        wait: Duration,
    ) -> Result<bool> {
        let read = || jobs.read_output(self.job_id, self.task, self.position, wait);
        let chunks = patiently(read).await?;
        let next = chunks.first().map_or(0, |chunk| chunk.position);
        // With a task chosen, the other tasks' chunks leave gaps too.
        if next > self.position + 1 && (self.task.is_none() || self.position == 0) {
            self.report_dropped(jobs).await?;
        }
        for chunk in &chunks {
            self.position = chunk.position;
            if self.attempt.is_none_or(|attempt| attempt == chunk.attempt) {
                printer.print(self, chunk)?;
            }
        }
        Ok(!chunks.is_empty())
    }

    async fn report_dropped(&self, jobs: &Jobs) -> Result<()> {
        let sql = "SELECT dropped_bytes FROM sched.output_size WHERE pool = $1 AND job_id = $2";
        let rows = jobs.query(sql, &[&self.job_id]).await.map_err(failure)?;
        if let Some(row) = rows.first().filter(|row| row["dropped_bytes"] != 0) {
            let dropped = &row["dropped_bytes"];
            tell(format!(
                "dbos: output truncated: the oldest {dropped} bytes were dropped"
            ));
        }
        Ok(())
    }
}

/// Writes chunks to this process's own standard output and error.
pub struct Printer {
    style: OutputArgs,
    as_json: bool,
    /// The start of a line or of a character, by label and stream.
    incomplete: HashMap<(String, bool), Vec<u8>>,
}

impl Printer {
    pub fn new(style: OutputArgs, as_json: bool) -> Self {
        Self {
            style,
            as_json,
            incomplete: HashMap::new(),
        }
    }

    fn print(&mut self, reader: &Reader, chunk: &Chunk) -> Result<()> {
        let label = reader.name.clone();
        let label = label.unwrap_or_else(|| chunk.task_index.to_string());
        if chunk.stream == "notice" && !self.as_json {
            let text = String::from_utf8_lossy(&chunk.data);
            tell(format!("dbos: task {label}: {}", text.trim_end()));
            return Ok(());
        }
        let key = (label, chunk.stream == "stdout");
        let mut data = self.incomplete.remove(&key).unwrap_or_default();
        data.extend_from_slice(&chunk.data);
        let rest = data.split_off(self.complete_length(&data));
        if self.as_json {
            let line = json!({
                "job_id": reader.job_id, "instance": reader.name, "task_index": chunk.task_index,
                "attempt": chunk.attempt, "stream": chunk.stream,
                "text": String::from_utf8_lossy(&data),
            });
            println!("{line}");
        } else {
            self.write(&key, &data)?;
        }
        if !rest.is_empty() {
            self.incomplete.insert(key, rest);
        }
        Ok(())
    }

    /// Prints what was held back.
    pub fn finish(mut self) -> Result<()> {
        let mut rest = Vec::from_iter(self.incomplete.drain().filter(|_| !self.as_json));
        rest.sort();
        rest.iter()
            .try_for_each(|(key, data)| self.write(key, data))
    }

    fn complete_length(&self, data: &[u8]) -> usize {
        if self.style.label && !self.as_json && data.len() <= LINE_BYTES_MAX {
            return data
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |at| at + 1);
        }
        let is_cut = |at: &usize| {
            str::from_utf8(&data[*at..])
                .is_err_and(|e| e.valid_up_to() == 0 && e.error_len().is_none())
        };
        (data.len().saturating_sub(3)..data.len())
            .find(is_cut)
            .unwrap_or(data.len())
    }

    fn write(&self, (label, is_stdout): &(String, bool), data: &[u8]) -> Result<()> {
        let mut text = data.to_vec();
        if self.style.label {
            let label_line = |line: &[u8]| {
                [
                    label.as_bytes(),
                    b": ",
                    line.strip_suffix(b"\n").unwrap_or(line),
                    b"\n",
                ]
                .concat()
            };
            text = data
                .split_inclusive(|byte| *byte == b'\n')
                .flat_map(label_line)
                .collect();
        }
        let (mut stdout, mut stderr) = (std::io::stdout(), std::io::stderr());
        let (is_terminal, out): (bool, &mut dyn Write) = match is_stdout {
            true => (stdout.is_terminal(), &mut stdout),
            false => (stderr.is_terminal(), &mut stderr),
        };
        if is_terminal && !self.style.raw {
            text = escape::bytes(&text).into();
        }
        written(out.write_all(&text).and_then(|()| out.flush()))
    }
}
