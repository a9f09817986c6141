//! A project on the mount that runs, unchanged, in a branch.

use super::Site;
use super::branches::SMALL;
use super::sandbox::{has_fuse, secure};

const SECURE: &str = "--secure --nodes 1 --partitions 2 --durability memory";

/// Plays a transcript as a user who is not root, on a cluster of that user.
fn play_as_nobody(name: &str, flags: &str) {
    if has_fuse() {
        let shell = format!("ROLE=dbos unshare --mount bash \"$HERE/as_nobody.sh\" '{flags}'");
        Site::empty().play_with(name, "prelude.sh", &shell);
    }
}

#[test]
fn the_guide_works_for_a_user_who_is_not_root() {
    play_as_nobody("project_guide", SMALL);
    play_as_nobody("project_guide", SECURE);
}

#[test]
fn a_job_in_a_branch_has_the_same_paths_and_urls_and_never_reaches_the_trunk() {
    play_as_nobody("project_escape", SMALL);
}

#[test]
fn the_same_holds_on_a_secure_cluster() {
    play_as_nobody("project_escape", SECURE);
}

#[test]
fn a_job_has_only_the_named_directories_and_databases() {
    if has_fuse() {
        Site::up(SMALL).play_with("project_only", "prelude.sh", "ROLE=dbos OWNER=keeper bash");
        let (site, _) = secure("up --no-dashboard");
        site.ok("job sandbox ann --require --allow-network --allow-write .");
        site.play_with("project_only", "prelude.sh", "ROLE=ann OWNER=ann bash");
    }
}

#[test]
fn no_job_of_an_ordinary_role_reaches_the_trunk_of_a_secure_cluster() {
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
