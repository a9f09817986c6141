//! Reads and writes the files that the parent module lists.

use std::fs;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use dbos_client::url_encode;
use dbos_operation::{Failure, Result, cannot};

use super::authority::{Authority, YEAR, not_after};
use crate::home::ClusterSpec;

pub const ADMINISTRATOR: &str = "dbos";
/// The role as which the workers of `dbos up` log in.
pub const WORKER_ROLE: &str = "dbos_cluster_worker";
pub const AUTHORITY: &str = "authority.pem";
pub const NEXT_AUTHORITY: &str = "next-authority.pem";
pub const ROOTS: &str = "ca.crt";
const ADMIN: &str = "admin.pem";
const WORKER: &str = "worker.pem";
const NODE: &str = "node.pem";

/// For the nodes, the workers and the administrator. `up` renews them in the second year.
const LIFETIME: Duration = YEAR.saturating_mul(2);
const OWNER_LIFETIME: Duration = Duration::from_secs(3_600);

/// The files with which a client checks a node and logs in as `role`.
pub struct Credentials {
    pub role: String,
    pub roots: PathBuf,
    /// The certificate and its key.
    pub identity: PathBuf,
}

impl Credentials {
    pub fn administrator(spec: &ClusterSpec) -> Self {
        Self {
            role: ADMINISTRATOR.into(),
            roots: spec.tls_dir().join(ROOTS),
            identity: spec.tls_dir().join(ADMIN),
        }
    }

    pub fn worker(spec: &ClusterSpec) -> Self {
        Self {
            role: WORKER_ROLE.into(),
            identity: spec.tls_dir().join(WORKER),
            ..Self::administrator(spec)
        }
    }

    /// Issues a certificate with which a command of this home acts as `role`.
    pub fn owner(spec: &ClusterSpec, role: &str) -> Result<Self> {
        let identity = spec.tls_dir().join("owners").join(file_name(role));
        let pem = authority(spec)?.issue_user(role, OWNER_LIFETIME)?;
        write_private(&identity, &pem)?;
        Ok(Self {
            role: role.into(),
            identity,
            ..Self::administrator(spec)
        })
    }

    /// `address` is `HOST:PORT`.
    pub fn url(&self, address: &str) -> String {
        let encode = |path: &Path| url_encode(path.as_os_str().as_bytes()).replace("%2F", "/");
        let (roots, identity) = (encode(&self.roots), encode(&self.identity));
        format!(
            "postgres://{}@{address}/dbos?sslmode=verify-full&sslrootcert={roots}\
             &sslcert={identity}&sslkey={identity}",
            url_encode(&self.role)
        )
    }

    /// As [`Credentials::url`]. The variables that are meant for other servers do not affect it.
    pub fn command_url(&self, address: &str) -> String {
        self.url(address) + &dbos_client::without_inherited_demands()
    }
}

pub fn file_name(role: &str) -> String {
    format!("{}.pem", url_encode(role))
}

/// Replaces a file atomically and durably. Only the owner has access to it and to new directories.
pub fn write_private(path: &Path, text: &str) -> Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let write = || -> std::io::Result<()> {
        let mut builder = fs::DirBuilder::new();
        builder.recursive(true).mode(0o700).create(directory)?;
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        fs::File::open(directory)?.sync_all()
    };
    write().map_err(cannot(format!("write {}", path.display())))
}

/// `None` if the file does not exist.
pub fn load(spec: &ClusterSpec, name: &str) -> Result<Option<Authority>> {
    let path = spec.tls_dir().join(name);
    let damaged = || {
        Failure::new(format!("{} is damaged", path.display()))
            .hint("restore it from a copy, or from another machine of the cluster")
    };
    match fs::read_to_string(&path) {
        Ok(text) => Authority::from_pem(&text).ok_or_else(damaged).map(Some),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::of_file(&path, &error)),
    }
}

pub fn authority(spec: &ClusterSpec) -> Result<Authority> {
    let path = spec.tls_dir().join(AUTHORITY);
    load(spec, AUTHORITY)?.ok_or_else(|| Failure::new(format!("{} is missing", path.display())))
}

/// A certificate and its key, with which a server stands in for the nodes at `hosts`.
pub fn issue_server(
    spec: &ClusterSpec,
    hosts: Vec<String>,
    lifetime: std::time::Duration,
) -> Result<String> {
    authority(spec)?.issue_node(hosts, lifetime)
}

/// Gives the cluster an authority, unless it has one, and an administrator's certificate.
pub fn create(spec: &ClusterSpec) -> Result<()> {
    let authority = load(spec, AUTHORITY)?.map_or_else(Authority::generate, Ok)?;
    adopt(spec, &authority)
}

/// Makes `authority` the cluster's, and closes the cluster's directory to other users.
pub fn adopt(spec: &ClusterSpec, authority: &Authority) -> Result<()> {
    fs::set_permissions(&spec.data, fs::Permissions::from_mode(0o700))
        .map_err(|error| Failure::of_file(&spec.data, &error))?;
    write_private(&spec.tls_dir().join(AUTHORITY), &authority.to_pem())?;
    write_roots(spec)?;
    renew(spec, authority)
}

/// Writes the files of a new node.
pub fn equip_node(spec: &ClusterSpec, node: u16) -> Result<()> {
    write_private(&spec.node_tls_dir(node).join(ROOTS), &roots(spec)?)?;
    renew_node(spec, node, &authority(spec)?)
}

/// The certificates of the authority and of its successor.
pub fn roots(spec: &ClusterSpec) -> Result<String> {
    let all = [Some(authority(spec)?), load(spec, NEXT_AUTHORITY)?];
    Ok(all.iter().flatten().map(Authority::certificate).collect())
}

/// Tells the commands and the nodes which authorities to trust.
pub fn write_roots(spec: &ClusterSpec) -> Result<()> {
    let roots = roots(spec)?;
    let of_nodes = present(spec).map(|node| spec.node_tls_dir(node));
    let mut directories = of_nodes.chain([spec.tls_dir()]);
    directories.try_for_each(|directory| write_private(&directory.join(ROOTS), &roots))
}

/// Gives the nodes, the workers and the administrator new keys and certificates.
pub fn renew(spec: &ClusterSpec, authority: &Authority) -> Result<()> {
    present(spec).try_for_each(|node| renew_node(spec, node, authority))?;
    for user in [Credentials::worker(spec), Credentials::administrator(spec)] {
        write_private(&user.identity, &authority.issue_user(&user.role, LIFETIME)?)?;
    }
    Ok(())
}

fn renew_node(spec: &ClusterSpec, node: u16, authority: &Authority) -> Result<()> {
    let mut hosts = vec![spec.ip().to_string()];
    hosts.extend(spec.machine.iter().map(|machine| machine.host.clone()));
    let pem = authority.issue_node(hosts, LIFETIME)?;
    write_private(&spec.node_tls_dir(node).join(NODE), &pem)
}

/// A node that has lost its disk gets no files.
fn present(spec: &ClusterSpec) -> impl Iterator<Item = u16> {
    let has_directory = |node: &u16| spec.node_dir(*node).exists();
    spec.ids().into_iter().filter(has_directory)
}

/// When the first certificate that [`renew`] writes expires. `None` if one of them is missing or
/// damaged.
pub fn expiry(spec: &ClusterSpec) -> Option<SystemTime> {
    let of_nodes = present(spec).map(|node| spec.node_tls_dir(node).join(NODE));
    let paths = of_nodes.chain([ADMIN, WORKER].map(|name| spec.tls_dir().join(name)));
    paths.map(|path| not_after(&fs::read(path).ok()?)).min()?
}

/// Renews the certificates if one is missing or damaged, or has less than a year left.
pub fn renew_if_due(spec: &ClusterSpec) -> Result<()> {
    if !spec.secure || expiry(spec).is_some_and(|end| end > SystemTime::now() + YEAR) {
        return Ok(());
    }
    write_roots(spec)?;
    renew(spec, &authority(spec)?)
}
