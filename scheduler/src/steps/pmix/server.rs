//! The server process. It runs until its owner kills it.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::OnceLock;

use super::library::{self, Event, Library};
use super::{Announcement, Job};

/// The library's callbacks have no other way to it.
static JOB: OnceLock<Job> = OnceLock::new();

/// Reads the job from standard input, and writes the announcement to `output`.
pub fn serve(mut output: impl Write) -> io::Result<()> {
    // The signals of a job are for its ranks, which need their server until they have ended.
    library::block_signals();
    let job = serde_json::from_reader(io::stdin().lock())?;
    let job = JOB.get_or_init(|| job);
    let announcement: Announcement = Library::load().and_then(|library| library.serve(job));
    writeln!(output, "{}", serde_json::to_string(&announcement)?)?;
    output.flush()?;
    loop {
        std::thread::park();
    }
}

/// Tells the server of PMI 1 what a rank has done. After a finalize, it waits for the response, so
/// the rank cannot end before that is known.
pub(super) fn report(rank: u32, event: Event) -> io::Result<()> {
    let job = JOB.get().ok_or(io::ErrorKind::NotFound)?;
    let mut stream = TcpStream::connect(job.pmi_address)?;
    let id = job.first_id + rank as usize;
    let (command, last_response) = match event {
        Event::Finalize => ("finalize".into(), "cmd=finalize_ack"),
        Event::Abort(code) => (format!("abort exitcode={code}"), "cmd=set debug=0"),
    };
    stream.write_all(format!("cmd=initack pmiid={id}\ncmd={command}\n").as_bytes())?;
    for line in BufReader::new(stream).lines() {
        if line? == last_response {
            return Ok(());
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}
