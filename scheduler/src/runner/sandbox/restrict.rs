//! The last steps into a sandbox: limits, no capabilities, Landlock and a seccomp filter.
//!
//! The namespaces already hide the machine. Landlock is a second barrier for writes, and the filter
//! closes the parts of Linux that a task does not need and that namespaces do not cover.

use std::collections::BTreeMap;
use std::io::{self, Error};
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;

use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr,
    Scope, path_beneath_rules,
};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use seccompiler::{
    BackendError, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, sock_filter,
};

use super::sys;
use crate::runner::protocol::Start;

pub type Filter = seccompiler::BpfProgram;

/// The threads of all processes of a sandbox.
const THREADS_MAX: u64 = 2048;
/// Without a cgroup, only this keeps many busy processes from starving a node.
const NICENESS: i32 = 10;

/// They fail with ENOSYS, on which libraries fall back to older calls.
const REFUSED: &[i64] = {
    use libc::*;
    &[
        SYS_add_key,
        SYS_bpf,
        SYS_clone3,
        SYS_delete_module,
        SYS_fanotify_init,
        SYS_finit_module,
        SYS_fsconfig,
        SYS_fsmount,
        SYS_fsopen,
        SYS_fspick,
        SYS_init_module,
        SYS_io_uring_setup,
        SYS_kexec_load,
        SYS_keyctl,
        SYS_open_by_handle_at,
        SYS_perf_event_open,
        SYS_pidfd_getfd,
        SYS_ptrace,
        SYS_quotactl,
        SYS_request_key,
        SYS_setns,
        SYS_syslog,
        SYS_unshare,
        SYS_userfaultfd,
    ]
};
/// Process 1 needs these, and refuses them afterwards.
const BUILDING: &[i64] = &[
    libc::SYS_chroot,
    libc::SYS_mount,
    libc::SYS_mount_setattr,
    libc::SYS_move_mount,
    libc::SYS_open_tree,
    libc::SYS_pivot_root,
    libc::SYS_umount2,
];
const SOCKET_FAMILIES: [i32; 4] = [
    libc::AF_UNIX,
    libc::AF_INET,
    libc::AF_INET6,
    libc::AF_NETLINK,
];
/// The calls of the x32 interface have numbers from here on, and would pass the list above.
const X32_CALLS: u32 = 0x4000_0000;

/// Filters the runner's own calls. Returns the rest of the filter, for [`apply`].
pub fn filter_runner() -> io::Result<Filter> {
    let families = SOCKET_FAMILIES.map(|family| (SeccompCmpOp::Ne, family));
    let own = compile(REFUSED, (libc::SYS_socket, &families)).map_err(no_filter)?;
    seccompiler::apply_filter(&own).map_err(no_filter)?;
    let new_user = (
        SeccompCmpOp::MaskedEq(libc::CLONE_NEWUSER as u64),
        libc::CLONE_NEWUSER,
    );
    compile(BUILDING, (libc::SYS_clone, &[new_user])).map_err(no_filter)
}

fn no_filter(error: impl std::fmt::Display) -> Error {
    Error::other(format!("a sandbox needs a seccomp filter: {error}"))
}

/// Refuses `calls`, and `call` if its first argument passes all `tests`.
fn compile(
    calls: &[i64],
    (call, tests): (i64, &[(SeccompCmpOp, i32)]),
) -> Result<Filter, BackendError> {
    let condition =
        |(test, value)| SeccompCondition::new(0, SeccompCmpArgLen::Dword, test, value as u64);
    let conditions = tests
        .iter()
        .cloned()
        .map(condition)
        .collect::<Result<_, _>>()?;
    let mut rules = BTreeMap::from_iter(calls.iter().map(|call| (*call, Vec::new())));
    rules.insert(call, vec![SeccompRule::new(conditions)?]);
    let (refuse, machine) = (
        SeccompAction::Errno(libc::ENOSYS as u32),
        std::env::consts::ARCH.try_into()?,
    );
    let step = |code: u32, jf, k| sock_filter {
        code: code as u16,
        jt: 0,
        jf,
        k,
    };
    let mut program = vec![
        step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JGE | libc::BPF_K, 1, X32_CALLS),
        step(libc::BPF_RET | libc::BPF_K, 0, refuse.clone().into()),
    ];
    program.extend(Filter::try_from(SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        refuse,
        machine,
    )?)?);
    Ok(program)
}

/// What a task may change.
pub struct Writable {
    /// The task's user must have the permission for each.
    pub paths: Vec<PathBuf>,
    /// Directories that nothing examines. For the task's files, that would cost a request.
    pub mounts: Vec<OwnedFd>,
}

/// Restricts this process and all that it starts.
pub fn apply(writable: Writable, filter: &Filter, start: &Start) -> io::Result<()> {
    for (resource, limit) in [(Resource::Nproc, THREADS_MAX), (Resource::Core, 0)] {
        let limit = Some(
            getrlimit(resource)
                .maximum
                .map_or(limit, |own| own.min(limit)),
        );
        setrlimit(
            resource,
            Rlimit {
                current: limit,
                maximum: limit,
            },
        )?;
    }
    if start.cgroup.is_none() {
        rustix::process::nice(NICENESS)?;
    }
    let none = CapabilitySet::empty();
    set_capabilities(
        None,
        CapabilitySets {
            effective: none,
            permitted: none,
            inheritable: none,
        },
    )?;
    let has_asked = start.sandbox.iter().any(|sandbox| !sandbox.takes_allowed);
    for path in writable.paths.iter().filter(|_| has_asked) {
        if rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_err() {
            let user = start
                .account
                .as_ref()
                .map_or("the worker's user", |account| &account.name);
            return Err(Error::other(format!(
                "the task runs as {user}, who may not write {}",
                path.display()
            )));
        }
    }
    landlock(&writable).map_err(|error| {
        Error::other(format!(
            "it needs the Landlock of Linux 5.19 or later, in the boot parameter lsm: {error}"
        ))
    })?;
    seccompiler::apply_filter(filter).map_err(no_filter)
}

fn landlock(writable: &Writable) -> Result<(), Box<dyn std::error::Error>> {
    let ruleset = Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
    let ruleset = ruleset.handle_access(AccessFs::from_all(ABI::V2))?;
    // Only a task with the worker's network could reach abstract sockets outside.
    let ruleset = ruleset
        .set_compatibility(CompatLevel::BestEffort)
        .scope(Scope::AbstractUnixSocket)?;
    let rules = ruleset
        .create()?
        .add_rules(path_beneath_rules(["/"], AccessFs::from_read(ABI::V2)))?;
    let all = AccessFs::from_all(ABI::V2);
    let rules = rules.add_rules(path_beneath_rules(&writable.paths, all))?;
    // The crate would examine each directory.
    if let Some(ruleset) = Option::<OwnedFd>::from(rules.try_clone()?) {
        for mount in &writable.mounts {
            sys::allow_beneath(ruleset.as_fd(), mount.as_fd(), all.bits())?;
        }
    }
    rules.restrict_self()?;
    Ok(())
}
