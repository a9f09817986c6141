//! Slurm's directives and variables.

use serde_json::{Value, json};

use super::Site;

#[test]
fn directives_and_variables_have_the_meaning_that_slurm_gives_them() {
    let site = Site::new(1);
    values_are_read_as_sbatch_reads_them(&site);
    what_cannot_be_honoured_is_refused_or_named(&site);
    site.sh("dbos job cancel $(dbos job list --json | grep -o '\"job_id\":[0-9]*' | cut -d: -f2)");
    let _worker = site.worker("--cpus 4");
    variables_follow_the_final_options(&site);
    files_and_exports_are_honoured(&site);
}

fn script(site: &Site, directives: &str, body: &str) {
    site.write(
        "s.sh",
        &format!("#!/bin/bash\n#SBATCH {directives}\n{body}\n"),
    );
}

fn values_are_read_as_sbatch_reads_them(site: &Site) {
    for (directives, field, expected) in [
        ("-n 8 --ntasks-per-node=2", "/cpus", json!(8)),
        ("--gpus=2 --cpus-per-gpu=3", "/cpus", json!(6)),
        ("--gres=tmp:10G", "/resources", json!({"tmp": 10_u64 << 30})),
        ("--gres=gpu:a:1,gpu:2", "/resources", json!({"gpu": 3})),
        (
            "--gres=gpu:h100 -C ssd",
            "/labels",
            json!(["ssd", "gpu=h100"]),
        ),
        ("--gpus-per-task=h100:2", "/labels", json!(["gpu=h100"])),
        ("--comment=hi", "/comment", json!("hi")),
        ("--gres=none", "/resources", Value::Null),
        ("--time=00:90:00", "/time_limit_s", json!(5400)),
        ("-t 1:60:00", "/time_limit_s", json!(7200)),
        ("-t 5 -t 00:00:00", "/time_limit_s", Value::Null),
        ("-t -1", "/time_limit_s", Value::Null),
        ("--array=0-9:2,1-9:2", "/counts/total", json!(10)),
        ("--job=short", "/name", json!("short")),
        ("--nice -5", "/priority", json!(5)),
    ] {
        script(site, directives, "");
        let job = site.show(site.submit("s.sh"));
        assert_eq!(job.pointer(field), Some(&expected), "{directives}");
    }
    for (begin, expected) in [
        ("013160", "2060-01-31T00:00:00"),
        ("01/31/60-16:30", "2060-01-31T16:30:00"),
        ("2060-01-31T08:00", "2060-01-31T08:00:00"),
        ("midnight", "T00:00:00"),
        ("tomorrow", "T00:00:00"),
        ("4pm", "T16:00:00"),
    ] {
        script(site, &format!("--begin={begin}"), "");
        let told = site.sh("TZ=JST-9 dbos job submit s.sh");
        assert!(
            told.contains(&format!("{expected}.000000+09:00")),
            "{begin}: {told}"
        );
    }
}

fn what_cannot_be_honoured_is_refused_or_named(site: &Site) {
    for (directives, code, message) in [
        ("-vW", 2, "-W: submission does not wait"),
        ("--test-only", 2, "runs no job"),
        ("--gres=gpu:2x", 2, "NAME[:TYPE][:COUNT]"),
        ("--gres=gpu:a100:many", 2, "NAME[:TYPE][:COUNT]"),
        ("--nice=very", 2, "whole number"),
        ("--begin=3600", 2, "now+3600"),
        ("--cpus=2", 2, "ambiguous"),
        ("-A lab", 0, "#SBATCH -A is not supported"),
        ("--arry=1-3", 2, "--arry=1-3: sbatch has no such option"),
        ("-N 4", 2, "use `sbatch`"),
        ("--job-name=my job", 2, "\"job\" is neither an option"),
    ] {
        script(site, directives, "");
        site.assert_fails("job submit s.sh", code, message);
    }
    script(
        site,
        "-J a",
        "echo $SLURM_JOBID ${SLURM_A:-1} $SLURM_TMPDIR $SLURM_ARRAY_TASK_ID",
    );
    site.assert_fails(
        "job submit s.sh",
        0,
        "reads SLURM_ARRAY_TASK_ID, SLURM_TMPDIR, which",
    );
}

fn variables_follow_the_final_options(site: &Site) {
    let body = "echo $SLURM_JOB_ID $((SLURM_JOBID)) $SLURM_ARRAY_JOB_ID $SLURM_ARRAY_TASK_STEP";
    script(site, "-a 1-3:2", body);
    let job = site.submit("s.sh");
    site.ok(&format!("job wait {job}"));
    for index in [1, 3] {
        let expected = format!("{job}000000{index} {job}000000{index} {job} 2\n");
        assert_eq!(site.ok(&format!("job logs {job} --task {index}")), expected);
    }
    let body = "echo $SLURM_JOB_ID; readlink log-$SLURM_JOB_ID";
    script(site, "-a 2 -o log-%j", body);
    let job = site.submit("s.sh");
    site.ok(&format!("job wait {job}"));
    let expected = format!("{job}0000002\nlog-{job}_2\n");
    assert_eq!(site.read(&format!("log-{job}_2")), expected);
    assert_eq!(site.ok("run --array 10000000 s.sh"), "");
    assert!(site.read("log-1501000001").starts_with("1501000001\n"));
    let body = "echo $SLURM_CPUS_PER_TASK $SLURM_MEM_PER_NODE $SLURM_JOB_NUM_NODES $SLURM_PROCID";
    script(site, "-c 1 --mem-per-cpu=100", body);
    assert_eq!(site.ok("run --cpus 2 s.sh"), "2 200 1 0\n");
    assert_eq!(site.ok("run --memory 300M s.sh"), "1 300 1 0\n");
    let body = "#!/bin/sh\necho $SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT\n";
    site.write_program("plain.sh", body);
    assert_eq!(site.ok("run --array 7 ./plain.sh"), "7/1\n");
    script(site, "-a 5", "dbos run ./plain.sh");
    assert_eq!(
        site.sh("dbos run s.sh 2>/dev/null"),
        "/\n",
        "a nested job is no array"
    );
}

fn files_and_exports_are_honoured(site: &Site) {
    site.write("log", "earlier\n");
    site.write("in", "input\n");
    script(
        site,
        "-o log --open-mode=append -i in --export=ALL,N=5",
        "cat; echo $N $SUBMITTER",
    );
    site.ok("run s.sh");
    assert_eq!(site.read("log"), "earlier\ninput\n5 submitter's secret\n");
    script(site, "-o log --export=N=5", "echo $N $SUBMITTER");
    site.ok("run s.sh");
    assert_eq!(site.read("log"), "5\n");
    script(site, "-o log", "exec sleep 600");
    site.assert_fails("run --time-limit 200ms s.sh", 143, "time limit");
    assert_eq!(
        site.read("log"),
        "dbos: the task ended early: it reached its time limit\n"
    );
}
