//! The daily controls of jobs, and services that look after themselves.

use super::sandbox::secure;
use super::{Process, Site};

impl Site {
    /// All services, and the workers n1 and n2 with 4 processors each.
    pub(super) fn of_two_workers() -> (Self, [Process; 2]) {
        let site = Self::new(1);
        site.ok("install");
        let workers = [1, 2].map(|n| {
            let mut command = site.command(&format!(
                "worker --worker-name n{n} --cpus 4 --memory 4G --resource gpu=2"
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

#[test]
fn an_owner_steers_its_jobs() {
    Site::of_two_workers().0.play("controls");
}

#[test]
fn tasks_get_signals_input_and_terminals() {
    Site::of_two_workers().0.play("task_controls");
}

#[test]
fn services_and_schedules_follow_their_rules() {
    Site::of_two_workers().0.play("rules");
}

#[test]
fn an_old_version_finishes_its_workflows() {
    Site::of_two_workers().0.play("old_version");
}

#[test]
fn controls_and_rules_have_the_rights_of_the_owner() {
    secure("up --no-dashboard").0.play("control_rights");
}
