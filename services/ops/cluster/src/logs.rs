//! Rotates the logs of the workers and of the dashboard. A node rotates its own.

use std::io::ErrorKind;

use dbos_operation::notify;
use kernel_api::log_rotation::rotate_if_full;

use crate::{ClusterSpec, background};

pub(crate) fn rotate(spec: &ClusterSpec) {
    let workers = background::all(spec).into_iter().map(|own| own.log_path);
    for path in workers.chain([spec.worker_log_path().with_file_name("dashboard.log")]) {
        if let Err(error) = rotate_if_full(&path)
            && error.kind() != ErrorKind::NotFound
        {
            notify(format!("cannot rotate {}: {error}", path.display()));
        }
    }
}
