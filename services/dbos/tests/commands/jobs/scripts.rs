//! How a script finds itself and its neighbours, whether it is stored or not.

use std::fs;

use super::Site;

const GUARD: &str = "if [[ \"${BASH_SOURCE[0]}\" == \"$0\" ]]; then echo worked; fi\n";
const POOL: &str = "import multiprocessing, helper\n\
    if __name__ == '__main__':\n    \
    print(multiprocessing.get_context('spawn').Pool(1).apply(helper.answer))\n";

#[test]
fn a_script_runs_from_a_real_file() {
    let site = Site::new(1);
    a_stored_script_ignores_edits_and_any_other_follows_them(&site);
    let _worker = site.worker("--cpus 2");
    site.ok("job wait 1 2 3");
    let logs = [1, 2, 3].map(|job| site.ok(&format!("job logs {job}")));
    assert_eq!(logs, ["old\n", "new\n", "old\n"]);
    scripts_find_themselves_and_their_neighbours(&site);
    a_copy_is_private_and_temporary(&site);
    any_encoding_and_line_end_works(&site);
}

fn a_stored_script_ignores_edits_and_any_other_follows_them(site: &Site) {
    for (name, directive) in [("stored", "#SBATCH -J a"), ("edited", ""), ("gone", "")] {
        site.write(name, &format!("#!/bin/sh\n{directive}\necho old\n"));
        site.submit(name);
        site.write(name, "#!/bin/sh\necho new\n");
    }
    fs::remove_file(site.path("gone")).unwrap();
    site.write("stored", "#!/bin/sh\n#SBATCH -J a\n");
    site.assert_fails("cron add a @yearly -- stored", 0, "stored as it is now");
    assert_eq!(site.run("cron add b @yearly -- edited").stderr, "");
}

fn scripts_find_themselves_and_their_neighbours(site: &Site) {
    fs::create_dir(site.path("tools")).unwrap();
    site.write("tools/data", "beside\n");
    site.write("tools/helper.py", "def answer():\n    return 42\n");
    for directive in ["", "#SBATCH -J a\n", "#SBATCH -D /\n"] {
        for line_end in ["\n", "\r\n"] {
            let body = format!("#!/bin/bash\n{directive}set -u\n{GUARD}cat $(dirname $0)/data\n");
            site.write("tools/a.sh", &body.replace('\n', line_end));
            assert_eq!(site.ok("run tools/a.sh"), "worked\nbeside\n", "{body}");
        }
        site.write(
            "tools/a.py",
            &format!("#!/usr/bin/env python3\n{directive}{POOL}"),
        );
        assert_eq!(site.ok("run tools/a.py"), "42\n", "{directive}");
    }
    site.write("dash.sh", "#!/bin/sh -\n#SBATCH -J a\necho $1\n");
    assert_eq!(site.ok("run dash.sh word"), "word\n");
    site.write("plain.sh", "#!/bin/sh -\r\necho $0 $1\r\n");
    assert_eq!(site.ok("run plain.sh word"), "plain.sh word\n");
    site.write_program(
        "tools/in-path",
        "#!/bin/sh\n#SBATCH -c 2\necho $DBOS_CPUS\n",
    );
    assert_eq!(site.sh("PATH=$PATH:$PWD/tools dbos run in-path"), "2\n");
}

fn a_copy_is_private_and_temporary(site: &Site) {
    let report = "tr '\\0' '\\n' </proc/$$/cmdline | tail -n 1 | tee path | xargs stat -c %a";
    for mention in ["", "$0"] {
        site.write(
            "secret.sh",
            &format!("#!/bin/sh\n#SBATCH -J a\n: {mention}\n{report}\n"),
        );
        assert_eq!(site.ok("run secret.sh"), "700\n");
        let copy = site.read("path");
        assert!(
            copy.ends_with("secret.sh\n") && !site.path(copy.trim()).exists(),
            "{copy}"
        );
    }
    site.write(
        "secret.sh",
        "#!/bin/sh\r\n: hunter2\r\ncat /proc/$$/cmdline\r\n",
    );
    assert!(!site.ok("run secret.sh").contains("hunter2"));
    assert_eq!(site.sh("find . -name '.dbos-*'"), "");
}

fn any_encoding_and_line_end_works(site: &Site) {
    let script = "#!/bin/bash\n#SBATCH -c 2\necho $DBOS_CPUS\n";
    let utf16 = format!("\u{feff}{script}");
    for saved in [
        script.replace('\n', "\r").into_bytes(),
        format!("\n{script}").into_bytes(),
        script.replace("#!/bin/bash\n", "").into_bytes(),
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ] {
        site.write_program("b.sh", "");
        fs::write(site.path("b.sh"), &saved).unwrap();
        assert_eq!(site.ok("run ./b.sh"), "2\n", "{saved:?}");
    }
    let unmarked = Vec::from_iter(script.encode_utf16().flat_map(u16::to_le_bytes));
    fs::write(site.path("b.sh"), unmarked).unwrap();
    site.assert_fails("job submit ./b.sh", 1, "UTF-16 needs a byte-order mark");
    for directive in ["", "#SBATCH -J a\n"] {
        let head = format!("#!/bin/sh\n{directive}");
        let latin1 = [head.as_bytes(), b"# caf\xe9\nprintf '\xe9 \xc3\xa9'\n"].concat();
        fs::write(site.path("latin1.sh"), latin1).unwrap();
        let output = site.command("run latin1.sh").output().unwrap();
        assert_eq!(output.stdout, b"\xe9 \xc3\xa9", "{output:?}");
    }
}
