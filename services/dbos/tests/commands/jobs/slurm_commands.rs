//! Slurm's commands. Debian's Slurm plays the transcript `slurm` too, with the same output.

use super::Site;

pub const OURS: &str = r#"eval "$(dbos slurm env)"; bash"#;
const DEBIAN: &str = r#""$HERE/../../../../../../scripts/slurm/with-slurm.sh" "$BUILT/peers" bash"#;

fn play(name: &str) {
    Site::of_two_workers().0.play_with(name, "slurm.sh", OURS);
}

#[test]
fn the_commands_behave_as_those_of_slurm() {
    play("slurm");
}

#[test]
#[ignore = "make test-long PARTS=slurm, as root"]
fn long_slurm_itself_behaves_so() {
    Site::new(1).play_with("slurm", "slurm.sh", DEBIAN);
}

#[test]
fn what_differs_from_slurm_is_refused_or_exact() {
    play("slurm_own");
}

/// The first transcript expects the first job ids.
#[test]
fn arrays_limits_directives_and_the_ends_of_ranks_take_effect() {
    let (site, _workers) = Site::of_two_workers();
    site.play_with("slurm_arrays", "slurm.sh", OURS);
    site.play_with("slurm_input", "slurm.sh", OURS);
}

#[test]
#[ignore = "make test-long PARTS=slurm"]
fn long_mpich_sums_over_two_workers() {
    play("mpi");
}

#[test]
#[ignore = "make test-long PARTS=slurm"]
fn long_open_mpi_gets_its_ranks_through_pmix() {
    play("open_mpi");
}

#[test]
#[ignore = "make test-long PARTS=slurm"]
fn long_tools_run_with_their_slurm_settings() {
    play("slurm_tools");
}
