//! The flags that give a sandbox its grants.

use std::path::{Path, PathBuf};

use clap::Args;
use dbos_operation::Result;
use scheduler::jobs::spec::{AllowedHost, Grants, directory};

#[derive(Args, Clone, Debug, Default)]
pub struct GrantArgs {
    /// Let the sandbox read this file or directory of the worker. May be repeated
    #[arg(long, value_name = "PATH")]
    allow_read: Vec<PathBuf>,
    /// Let the sandbox change this file or directory of the worker, outside any branch. May be
    /// repeated
    #[arg(long, value_name = "PATH")]
    allow_write: Vec<PathBuf>,
    /// Let the sandbox use the worker's network; in a branch, only through an HTTP proxy
    #[arg(long)]
    allow_network: bool,
    /// Let the sandbox reach this host, on one port or on all. May be repeated
    #[arg(long, value_name = "HOST[:PORT]")]
    allow_host: Vec<AllowedHost>,
}

impl GrantArgs {
    pub fn with_root(&self, rootfs: Option<&Path>) -> Result<Grants> {
        let absolute = |paths: &[PathBuf]| {
            paths
                .iter()
                .map(|path| directory(Some(path)))
                .collect::<Result<_>>()
        };
        Ok(Grants {
            allow_read: absolute(&self.allow_read)?,
            allow_write: absolute(&self.allow_write)?,
            allow_network: self.allow_network,
            allow_host: self.allow_host.clone(),
            rootfs: rootfs.map(|path| directory(Some(path))).transpose()?,
            only: Vec::new(),
        })
    }
}
