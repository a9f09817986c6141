//! Prints the stored output of tasks.

use std::collections::HashMap;
use std::io::{IsTerminal, Write};
use std::time::Duration;

use cli_console::exit::{tell, written};
use dbos_client::Params;
use dbos_operation::Result;
use dbos_text::escape;
use scheduler::jobs::{Chunk, Jobs};
use serde_json::json;

use super::args::OutputArgs;
use super::grep::Grep;
use super::integrity::Integrity;
use super::job::{Outcome, WAIT_STEP, failure_text, outcome, patiently, task_names};

/// A labelled line that grows longer is printed without waiting for its end.
pub const LINE_BYTES_MAX: usize = 64 << 10;

/// A position in the output of one job.
pub struct Reader {
    pub job_id: i64,
    pub task: Option<i64>,
    pub attempt: Option<i32>,
    /// The label of its lines, in place of the task's index.
    pub name: Option<String>,
    pub integrity: Integrity,
    pub grep: Option<Grep>,
    /// Labels start with the job's id.
    pub labels_job: bool,
    position: i64,
    /// The labels of a graph's tasks, once they have been needed.
    task_names: Option<HashMap<i64, String>>,
}

impl Reader {
    pub fn new(job_id: i64) -> Self {
        Self {
            job_id,
            task: None,
            attempt: None,
            name: None,
            integrity: Integrity::default(),
            grep: None,
            labels_job: false,
            position: 0,
            task_names: None,
        }
    }

    /// Prints all that is stored.
    pub async fn drain(&mut self, jobs: &Jobs, printer: &mut Printer) -> Result<()> {
        while self.print_next(jobs, printer, Duration::ZERO).await? {}
        Ok(())
    }

    /// Prints until the job has ended, and returns its outcome.
    pub async fn follow(&mut self, jobs: &Jobs, printer: &mut Printer) -> Result<Outcome> {
        let end = outcome(jobs, self.job_id);
        let print = async {
            loop {
                self.print_next(jobs, printer, WAIT_STEP).await?;
            }
        };
        let outcome = tokio::select! {
            outcome = end => outcome?,
            failed = print => return failed,
        };
        if self.position < outcome.last_position {
            self.drain(jobs, printer).await?;
        }
        Ok(outcome)
    }

    /// Waits up to `wait` for output. Returns false if there was nothing new.
    async fn print_next(
        &mut self,
        jobs: &Jobs,
        printer: &mut Printer,
        wait: Duration,
    ) -> Result<bool> {
        let read = || jobs.read_output(self.job_id, self.task, self.position, wait);
        let chunks = patiently(read).await?;
        let next = chunks.first().map_or(0, |chunk| chunk.position);
        // With a task chosen, the other tasks' chunks leave gaps too, and all of its own may be gone.
        let may_lack_start = self.position == 0 && next != 1 && !self.integrity.is_cut;
        if self
            .task
            .map_or(next > self.position + 1, |_| may_lack_start)
        {
            self.report_dropped(jobs).await?;
        }
        for chunk in &chunks {
            if self.attempt.is_none_or(|attempt| attempt == chunk.attempt) {
                self.print(jobs, printer, chunk).await?;
            }
            // A read that is cancelled resumes here, so the position moves only after the print.
            self.position = chunk.position;
        }
        Ok(!chunks.is_empty())
    }

    async fn print(&mut self, jobs: &Jobs, printer: &mut Printer, chunk: &Chunk) -> Result<()> {
        let is_job = self.name.is_none();
        let is_restart = is_job && self.attempt.is_none() && self.integrity.is_new_attempt(chunk);
        let has_label = printer.style.label || chunk.stream == "notice" || is_restart;
        if is_job && has_label && self.task_names.is_none() {
            self.task_names = Some(task_names(jobs, self.job_id).await?);
        }
        if is_restart {
            self.report_ended(jobs, chunk).await?;
        }
        self.integrity.record(chunk);
        match self.grep.as_mut().map(|grep| grep.lines(chunk)) {
            Some(lines) => lines.iter().try_for_each(|line| printer.print(self, line)),
            None => printer.print(self, chunk),
        }
    }

    /// Prints the matching lines that still wait for their ends.
    pub fn finish(&mut self, printer: &mut Printer) -> Result<()> {
        let lines = self.grep.take().map(Grep::finish).unwrap_or_default();
        lines.iter().try_for_each(|line| printer.print(self, line))
    }

    fn label(&self, task_index: i64) -> String {
        let in_graph = self
            .task_names
            .as_ref()
            .and_then(|all| all.get(&task_index));
        let name = self.name.as_ref().or(in_graph);
        let task = name.map_or_else(|| task_index.to_string(), |name| escape::line(name));
        if self.labels_job {
            format!("{}/{task}", self.job_id)
        } else {
            task
        }
    }

    /// Says why the attempt before that of `chunk` has ended.
    async fn report_ended(&self, jobs: &Jobs, chunk: &Chunk) -> Result<()> {
        let sql = "SELECT cause, exit_code, signal, detail FROM sched.attempt \
                   WHERE pool = $1 AND job_id = $2 AND task_index = $3 AND attempt = $4";
        let attempt = chunk.attempt - 1;
        let params: Params<'_> = &[&self.job_id, &chunk.task_index, &attempt];
        for row in patiently(|| jobs.query(sql, params)).await? {
            let (label, cause) = (self.label(chunk.task_index), failure_text(&row, false));
            tell(format!(
                "dbos: task {label}: attempt {attempt} ended: {cause}"
            ));
        }
        Ok(())
    }

    async fn report_dropped(&mut self, jobs: &Jobs) -> Result<()> {
        let sql = "SELECT dropped_bytes FROM sched.output_size WHERE pool = $1 AND job_id = $2";
        let job_id = self.job_id;
        let params: Params<'_> = &[&job_id];
        let rows = patiently(|| jobs.query(sql, params)).await?;
        if let Some(row) = rows.first().filter(|row| row["dropped_bytes"] != 0) {
            let dropped = &row["dropped_bytes"];
            self.integrity.is_cut = true;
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
        let label = reader.label(chunk.task_index);
        if chunk.stream == "notice" && !self.as_json {
            let text = String::from_utf8_lossy(&chunk.data);
            tell(format!("dbos: task {label}: {}", text.trim_end()));
            return Ok(());
        }
        // Without labels, a task's name may become known between two of its chunks.
        let label = if self.style.label {
            label
        } else {
            format!("{}/{}", reader.job_id, chunk.task_index)
        };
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
