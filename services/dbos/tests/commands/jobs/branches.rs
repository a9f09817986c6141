//! Branches, where they meet each other feature.

use super::Site;
use super::sandbox::has_fuse;

pub const SMALL: &str = "--nodes 1 --partitions 2 --durability memory";

#[test]
fn rows_merge_under_the_constraints_of_today() {
    // The transcript sizes its large transaction by this setting.
    let site = Site::empty();
    site.ok(&format!("cluster up {SMALL}"));
    site.sh("sed -i 's/^locks_max = .*/locks_max = 12500/' ../dbos/default/node-1/config.toml");
    site.ok("cluster restart 1");
    site.ok("up --no-dashboard");
    site.play("branch_rows");
    site.play("branch_scans");
}

#[test]
#[ignore = "make test-long"]
fn long_rows_merge_and_scans_are_cached_on_a_default_cluster() {
    let site = Site::up("");
    site.play("branch_rows");
    site.play("branch_scans");
}

#[test]
fn changes_of_the_schema_merge_with_their_rows() {
    Site::up("--nodes 1 --partitions 2").play("branch_schema");
}

#[test]
fn a_rebase_combines_changes_or_takes_a_side() {
    Site::up(SMALL).play("branch_rebase");
}

#[test]
fn the_diff_shows_all_that_a_merge_writes() {
    if has_fuse() {
        Site::up(SMALL).play("branch_diff");
    }
}

#[test]
fn the_large_values_of_a_merge_outlive_the_branch_on_every_replica() {
    Site::up("--nodes 3 --replicas 3 --partitions 2").play("branch_links");
}

#[test]
fn files_messages_and_jobs_take_effect_at_the_merge() {
    Site::up(SMALL).play("branch_services");
}

#[test]
fn a_branch_gives_nobody_more_rights() {
    Site::up(&format!("--secure {SMALL}")).play("branch_rights");
}

#[test]
fn branches_survive_restarts_and_follow_erasures() {
    Site::up("--nodes 1 --partitions 2").play("branch_life");
}

#[test]
#[ignore = "make test-long"]
fn long_branches_survive_restarts_and_follow_erasures_on_three_nodes() {
    Site::up("--partitions 2").play("branch_life");
}

#[test]
fn a_mount_of_the_trunk_sees_a_merge_and_keeps_its_open_files() {
    if has_fuse() {
        Site::up(SMALL).play("branch_mounts");
    }
}

#[test]
fn an_inverted_index_follows_branches_erasures_and_restores() {
    Site::up(SMALL).play("inverted_index");
}

#[test]
fn undo_restores_files_together_with_rows() {
    Site::up(SMALL).play("undo_files");
}

#[test]
fn many_hard_links_cost_few_events_and_survive_undo_restore_and_branches() {
    Site::up(SMALL).play("many_links");
}

/// Returns a number below its argument.
pub fn generator(mut state: u64) -> impl FnMut(u64) -> u64 {
    move |bound| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    }
}

fn statements(seed: u64, count: usize) -> String {
    let (mut random, forms) = (
        generator(seed),
        Vec::from_iter(include_str!("transcripts/seeded.sql").lines()),
    );
    let mut one = |_| {
        let mut parts = forms[random(forms.len() as u64) as usize].split('#');
        let first = parts.next().unwrap().to_owned();
        parts.fold(first, |text, part| format!("{text}{}{part}", random(60))) + "\n"
    };
    (0..count).map(&mut one).collect::<String>() + "COMMIT;\n"
}

fn compare_with_copy(flags: &str, seed: u64, count: usize) {
    let site = Site::up(flags);
    for (offset, name) in (0..).zip(["before.sql", "first.sql", "trunk.sql", "second.sql"]) {
        site.write(name, &statements(4 * seed + offset, count));
    }
    site.play("branch_copy");
}

#[test]
fn a_branch_behaves_as_a_restored_copy_does() {
    compare_with_copy(SMALL, 0, 250);
}

#[test]
#[ignore = "make test-long"]
fn long_branches_behave_as_restored_copies_do() {
    compare_with_copy("", 0, 400);
    (1..=5).for_each(|seed| compare_with_copy("", seed, 2000));
}
