//! The calls into `libpmix`. The types and numbers are those of the PMIx Standard's ABI.

#![allow(unsafe_code, reason = "it loads and calls a C library")]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io::Write;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicUsize, Ordering};

use super::server::report;
use super::{Job, Machines, RANK_USER};

const FILE: &CStr = c"libpmix.so.2";
/// The server's own choices, which match those of its ranks.
const SETTINGS: [(&str, &str); 2] = [("PMIX_MCA_gds", "hash"), ("PMIX_MCA_psec", "native")];

type Status = c_int;
const SUCCESS: Status = 0;
const ERROR: Status = -1;
/// The call is complete, and no callback will follow.
const OPERATION_SUCCEEDED: Status = -157;

const TYPE_STRING: u16 = 3;
const TYPE_SIZE: u16 = 4;
const TYPE_UINT32: u16 = 14;
const TYPE_PROCESS: u16 = 22;
const TYPE_ARRAY: u16 = 39;

const GROUP_CONSTRUCT: c_int = 0;
/// The id of the next group. Open MPI numbers its built-in communicators from 0.
static NEXT_GROUP: AtomicUsize = AtomicUsize::new(u32::MAX as usize);

/// `pmix_proc_t`.
#[repr(C)]
struct Process {
    namespace: [u8; 256],
    rank: u32,
}

/// `pmix_info_t`.
#[repr(C)]
struct Info {
    key: [u8; 512],
    flags: u32,
    value: Value,
}

/// `pmix_value_t`.
#[repr(C)]
struct Value {
    kind: u16,
    data: Data,
}

#[repr(C)]
union Data {
    string: *const c_char,
    uint32: u32,
    size: usize,
    array: *const Array,
    largest: [usize; 3],
}

/// `pmix_data_array_t`.
#[repr(C)]
struct Array {
    kind: u16,
    length: usize,
    elements: Opaque,
}

/// The start of `pmix_server_module_t`. Each version of the library appends further callbacks.
#[repr(C)]
struct Callbacks {
    connected: usize,
    finalized: unsafe extern "C" fn(*const Process, Opaque, Opaque, Opaque) -> Status,
    abort: unsafe extern "C" fn(
        *const Process,
        Opaque,
        c_int,
        Opaque,
        Opaque,
        usize,
        Opaque,
        Opaque,
    ) -> Status,
    before_log: [usize; 14],
    log: unsafe extern "C" fn(Opaque, *const Info, usize, Opaque, usize, Option<Done>, Opaque),
    before_group: [usize; 7],
    group: unsafe extern "C" fn(
        c_int,
        Opaque,
        Opaque,
        usize,
        Opaque,
        usize,
        Results,
        Opaque,
    ) -> Status,
    others: [usize; 102],
}

static CALLBACKS: Callbacks = Callbacks {
    connected: 0,
    finalized,
    abort,
    before_log: [0; 14],
    log,
    before_group: [0; 7],
    group,
    others: [0; 102],
};

type Opaque = *const c_void;
/// `pmix_op_cbfunc_t`.
type Done = unsafe extern "C" fn(Status, Opaque);
/// `pmix_info_cbfunc_t`.
type Results = unsafe extern "C" fn(Status, *const Info, usize, Opaque, Release, Opaque);
type Release = unsafe extern "C" fn(Opaque);
type Init = unsafe extern "C" fn(*const Callbacks, *const Info, usize) -> Status;
type RegisterNamespace =
    unsafe extern "C" fn(*const u8, c_int, *const Info, usize, Opaque, Opaque) -> Status;
type RegisterClient =
    unsafe extern "C" fn(*const Process, u32, u32, Opaque, Opaque, Opaque) -> Status;
type SetupFork = unsafe extern "C" fn(*const Process, *mut *mut *const c_char) -> Status;

/// What a rank has called.
pub enum Event {
    Finalize,
    /// With an exit code.
    Abort(i32),
}

unsafe extern "C" fn finalized(process: *const Process, _: Opaque, _: Opaque, _: Opaque) -> Status {
    // SAFETY: the library passes a valid process.
    let rank = unsafe { (*process).rank };
    report(rank, Event::Finalize).map_or(ERROR, |()| OPERATION_SUCCEEDED)
}

/// It never calls back, so the rank waits until all ranks are ended.
unsafe extern "C" fn abort(
    process: *const Process,
    _: Opaque,
    code: c_int,
    _: Opaque,
    _: Opaque,
    _: usize,
    _: Opaque,
    _: Opaque,
) -> Status {
    // SAFETY: the library passes a valid process.
    let rank = unsafe { (*process).rank };
    report(rank, Event::Abort(code)).map_or(ERROR, |()| SUCCESS)
}

/// Open MPI 5 prints its errors through the server. They go to this process's standard error.
unsafe extern "C" fn log(
    _: Opaque,
    entries: *const Info,
    count: usize,
    _: Opaque,
    _: usize,
    done: Option<Done>,
    token: Opaque,
) {
    for at in 0..count {
        // SAFETY: the library passes `count` entries, and each value has the kind that it names.
        unsafe {
            let value = &(*entries.add(at)).value;
            if value.kind == TYPE_STRING && !value.data.string.is_null() {
                let _ = std::io::stderr().write_all(CStr::from_ptr(value.data.string).to_bytes());
            }
        }
    }
    if let Some(done) = done {
        let token = token.expose_provenance();
        // The library holds a lock during this call, and `done` takes it too.
        // SAFETY: the token is valid until `done` has been called once.
        std::thread::spawn(move || unsafe {
            done(SUCCESS, std::ptr::with_exposed_provenance(token));
        });
    }
}

/// The response to the construction of a group. It lives until the library calls `release_group`.
struct Group {
    results: [Info; 2],
    members: Array,
}

/// Gives a new group its id, as a communicator of an MPI session needs. All ranks are clients of
/// this server, so the library has done the rest.
unsafe extern "C" fn group(
    operation: c_int,
    _: Opaque,
    members: Opaque,
    count: usize,
    _: Opaque,
    _: usize,
    respond: Results,
    token: Opaque,
) -> Status {
    if operation != GROUP_CONSTRUCT {
        return OPERATION_SUCCEEDED;
    }
    let size = NEXT_GROUP.fetch_sub(1, Ordering::Relaxed);
    let group = Box::into_raw(Box::new(Group {
        results: [
            Info::new("pmix.grp.ctxid", TYPE_SIZE, Data { size }),
            Info::new("pmix.grp.mbrs", TYPE_ARRAY, Data { array: null() }),
        ],
        members: Array {
            kind: TYPE_PROCESS,
            length: count,
            elements: members,
        },
    }));
    // SAFETY: `group` is valid until `release_group`, and the library keeps `members` until it has
    // read the response.
    unsafe {
        (*group).results[1].value.data.array = &raw const (*group).members;
        let results = (&raw const (*group).results).cast();
        respond(SUCCESS, results, 2, token, release_group, group.cast());
    }
    SUCCESS
}

unsafe extern "C" fn release_group(group: Opaque) {
    // SAFETY: the library passes the box of `group` back once.
    drop(unsafe { Box::from_raw(group.cast::<Group>().cast_mut()) });
}

/// A C string in an array. The text must be shorter than that.
fn padded<const N: usize>(text: &str) -> [u8; N] {
    let mut bytes = [0; N];
    bytes[..text.len()].copy_from_slice(text.as_bytes());
    bytes
}

impl Info {
    fn new(key: &str, kind: u16, data: Data) -> Self {
        Self {
            key: padded(key),
            flags: 0,
            value: Value { kind, data },
        }
    }

    fn number(key: &str, number: usize) -> Self {
        let uint32 = number as u32;
        Self::new(key, TYPE_UINT32, Data { uint32 })
    }

    /// The text lasts as long as the process.
    fn text(key: &str, text: String) -> Self {
        let string = CString::new(text).unwrap_or_default().into_raw();
        Self::new(key, TYPE_STRING, Data { string })
    }
}

/// From the two maps, the library derives each rank's node, local rank and local peers.
fn describe(job: &Job) -> Vec<Info> {
    let size = job.machines.size();
    let names = Vec::from_iter((0..job.machines.0.len()).map(Machines::name));
    let list = |ranks: &Vec<usize>| Vec::from_iter(ranks.iter().map(usize::to_string)).join(",");
    let ranks = Vec::from_iter(job.machines.0.iter().map(list));
    let mut infos = vec![
        Info::text("pmix.jobid", job.namespace.clone()),
        Info::number("pmix.univ.size", size),
        Info::number("pmix.job.size", size),
        Info::number("pmix.max.size", size),
        Info::number("pmix.job.napps", 1),
        Info::number("pmix.appnum", 0),
        Info::text("pmix.nmap", format!("raw:{}", names.join(","))),
        Info::text("pmix.pmap", format!("raw:{}", ranks.join(";"))),
    ];
    if let Some(path) = &job.scratch {
        infos.push(Info::text("pmix.tmpdir", path.display().to_string()));
    }
    infos
}

fn check(call: &str, status: Status) -> Result<(), String> {
    if [SUCCESS, OPERATION_SUCCEEDED].contains(&status) {
        return Ok(());
    }
    let file = FILE.to_string_lossy();
    Err(format!(
        "{call} of {file} has failed with the status {status}"
    ))
}

/// Why `dlopen` or `dlsym` has failed.
fn load_error() -> String {
    // SAFETY: after a failure, dlerror returns a C string.
    let cause = unsafe { CStr::from_ptr(libc::dlerror()) }.to_string_lossy();
    format!(
        "cannot load the PMIx library {} on {}: {cause}; install it there (Debian: libpmix2), or name its directory in LD_LIBRARY_PATH",
        FILE.to_string_lossy(),
        crate::jobs::variables::host_name()
    )
}

/// Blocks all signals, also in the threads that start later.
pub fn block_signals() {
    // SAFETY: sigset_t consists of integers, and the pointer is valid during both calls.
    unsafe {
        let mut all: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&mut all);
        libc::pthread_sigmask(libc::SIG_BLOCK, &all, null_mut());
    }
}

pub struct Library {
    init: Init,
    register_namespace: RegisterNamespace,
    register_client: RegisterClient,
    setup_fork: SetupFork,
}

impl Library {
    /// It changes the environment, so no other thread may use that.
    pub fn load() -> Result<Self, String> {
        use std::mem::transmute;
        // SAFETY: the server process has started no thread that reads the environment. Each symbol
        // has the type that pmix_server.h declares.
        unsafe {
            for (name, value) in std::env::vars_os() {
                if super::is_rank_variable(name.as_encoded_bytes(), value.as_encoded_bytes()) {
                    std::env::remove_var(name);
                }
            }
            for (name, value) in SETTINGS {
                std::env::set_var(name, value);
            }
            // The library's plugins use its symbols.
            let handle = libc::dlopen(FILE.as_ptr(), libc::RTLD_NOW | libc::RTLD_GLOBAL);
            if handle.is_null() {
                return Err(load_error());
            }
            let symbol = |name: &CStr| {
                let address = libc::dlsym(handle, name.as_ptr()).cast_const();
                (!address.is_null())
                    .then_some(address)
                    .ok_or_else(load_error)
            };
            Ok(Self {
                init: transmute::<Opaque, Init>(symbol(c"PMIx_server_init")?),
                register_namespace: transmute::<Opaque, RegisterNamespace>(symbol(
                    c"PMIx_server_register_nspace",
                )?),
                register_client: transmute::<Opaque, RegisterClient>(symbol(
                    c"PMIx_server_register_client",
                )?),
                setup_fork: transmute::<Opaque, SetupFork>(symbol(c"PMIx_server_setup_fork")?),
            })
        }
    }

    /// Starts the library's threads, with all ranks as local clients. Returns its port.
    pub(super) fn serve(&self, job: &Job) -> Result<u16, String> {
        let size = job.machines.size();
        let infos = describe(job);
        let mut process = Process {
            namespace: padded(&job.namespace),
            rank: 0,
        };
        // SAFETY: all pointers are valid during the calls, which block because they get no callback.
        unsafe {
            check("PMIx_server_init", (self.init)(&CALLBACKS, null(), 0))?;
            let status = (self.register_namespace)(
                process.namespace.as_ptr(),
                size as c_int,
                infos.as_ptr(),
                infos.len(),
                null(),
                null(),
            );
            check("PMIx_server_register_nspace", status)?;
            for rank in 0..size {
                process.rank = rank as u32;
                let status =
                    (self.register_client)(&process, RANK_USER, RANK_USER, null(), null(), null());
                check("PMIx_server_register_client", status)?;
            }
        }
        self.port(&process)
    }

    /// The library tells its address only among the variables for a rank.
    fn port(&self, process: &Process) -> Result<u16, String> {
        let mut next: *mut *const c_char = null_mut();
        // SAFETY: the call makes `next` an array of C strings that ends with a null pointer.
        unsafe {
            check(
                "PMIx_server_setup_fork",
                (self.setup_fork)(process, &mut next),
            )?;
            while !next.is_null() && !(*next).is_null() {
                let variable = CStr::from_ptr(*next).to_string_lossy();
                if let Some((_, port)) = variable.split_once(";tcp4://127.0.0.1:")
                    && let Ok(port) = port.parse()
                {
                    return Ok(port);
                }
                next = next.add(1);
            }
        }
        Err("the PMIx library does not listen on 127.0.0.1".into())
    }
}
