//! The messages between a step's client and a node.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};

pub const CHUNK_BYTES: usize = 32 << 10;

/// What all tasks of a step share.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Launch {
    pub command: Vec<String>,
    /// The default is the job's, as for `environment`.
    pub cwd: Option<PathBuf>,
    pub environment: Option<Vec<(OsString, OsString)>>,
    pub variables: Vec<(String, String)>,
    /// Task 0 gets a terminal.
    pub has_terminal: bool,
    /// The job ends with this step.
    pub owns_job: bool,
    #[serde(default)]
    pub limits: crate::runner::Limits,
    /// The directory for the files of MPI, which each node provides while the step runs.
    pub scratch: Option<PathBuf>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Task {
    pub rank: usize,
    pub variables: Vec<(String, String)>,
    /// Its GPUs, as positions among those of the job on its node.
    pub gpus: Option<Vec<usize>>,
    pub input: Input,
    /// The files on the node for standard output and error, in place of the client's streams.
    pub files: [Option<PathBuf>; 2],
    pub appends: bool,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub enum Input {
    #[default]
    Client,
    File(PathBuf),
}

#[derive(Clone, Deserialize, Serialize)]
pub enum Request {
    /// With the rows and columns of the terminal.
    Start(Box<Launch>, Vec<Task>, [u16; 2]),
    /// The response is [`Report::Consumed`]. No bytes are the end of the input.
    Input(Data),
    Signal(i32),
    Resize([u16; 2]),
    /// The exit code of the whole step.
    Finish(u8),
}

#[derive(Deserialize, Serialize)]
pub enum Report {
    /// `stream` is 0 for standard output, and 1 for standard error.
    Output {
        rank: usize,
        stream: usize,
        data: Data,
    },
    Consumed,
    /// After all its output. The status is that of `wait`.
    Ended {
        rank: usize,
        status: i32,
    },
}

#[derive(Clone, Deserialize, Serialize)]
pub struct Data(String);

impl Data {
    pub fn of(bytes: &[u8]) -> Self {
        Self(BASE64_STANDARD.encode(bytes))
    }

    pub fn bytes(&self) -> io::Result<Vec<u8>> {
        BASE64_STANDARD.decode(&self.0).map_err(io::Error::other)
    }
}
