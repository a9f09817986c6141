//! A project on the mount that runs, unchanged, in a branch.

use super::Site;
use super::branches::SMALL;
use super::sandbox::{has_fuse, secure};

#[test]
fn a_job_in_a_branch_has_the_same_paths_and_urls_and_never_reaches_the_trunk() {
    if has_fuse() {
        Site::up(SMALL).play_with("project_escape", "prelude.sh", "ROLE=dbos bash");
    }
}

#[test]
fn the_same_holds_for_a_user_of_a_secure_cluster() {
    if has_fuse() {
        let (site, _) = secure("up --no-dashboard");
        site.ok("job sandbox ann --require --allow-network --allow-write .");
        site.play_with("project_escape", "prelude.sh", "ROLE=ann bash");
    }
}

#[test]
fn a_sandbox_reaches_the_granted_hosts_and_has_a_terminal() {
    if has_fuse() {
        let site = Site::empty();
        site.ok(&format!("up {SMALL}"));
        site.play("project_hosts");
    }
}

#[test]
fn a_review_shows_what_matters_and_merges_past_harmless_conflicts() {
    if has_fuse() {
        Site::up(SMALL).play("project_review");
    }
}
