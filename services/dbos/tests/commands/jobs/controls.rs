//! The daily controls of jobs, and services that look after themselves.

use super::sandbox::secure;
use super::{Process, Site};

impl Site {
    /// All services, and the workers n1 and n2 with 4 processors each.
    pub(super) fn of_two_workers() -> (Self, [Process; 2]) {
        let site = Self::installed(1, "install");
        let workers = [1, 2].map(|n| {
            let mut command = site.command(&format!(
                "worker --worker-name n{n} --cpus 4 --memory 4G --resource gpu=2 --label gpu=t{n}"
            ));
            let worker = Process(command.spawn().unwrap());
            testkit::wait_until("the worker has joined", || {
                site.rows("job workers").len() == n
            });
            worker
        });
        (site, workers)
    }
}

/// The first transcript expects the first job ids.
#[test]
fn an_owner_steers_its_jobs_and_services_follow_their_rules() {
    let (site, _workers) = Site::of_two_workers();
    site.play("controls");
    site.play("rules");
}

/// The first transcript expects the first job ids.
#[test]
fn tasks_get_signals_and_input_and_an_old_version_finishes_its_workflows() {
    let (site, _workers) = Site::of_two_workers();
    site.play("task_controls");
    site.play("old_version");
}

#[test]
fn controls_and_rules_have_the_rights_of_the_owner() {
    secure("up --no-dashboard").0.play("control_rights");
}
