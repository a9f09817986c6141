//! The system's directories in a sandbox whose worker is not root.
//!
//! The worker has a mount namespace of its own, in which directories of this test are `/etc`, `/opt`
//! and `/usr/local`.

use std::process::{Command, Stdio};

use testkit::wait_until;

use super::{Process, Site};

const GROUP: u32 = 61_235;
/// Each private file has the text `secret`, and each public one `public`.
const FILES: &str = "umask 22; mkdir system; cd system
    mkdir -p etc/dbos etc/closed opt/app/conf opt/app/large opt/app/data local/etc local/share/app
    cp /etc/ld.so.cache etc
    for d in etc etc/dbos opt opt/app/conf local/etc local/share/app; do
        echo public > $d/open; echo secret > $d/key; chown $U $d/key; chmod 600 $d/key
    done
    echo secret > etc/of_group; chgrp $G etc/of_group; chmod 640 etc/of_group
    echo secret > etc/closed/key; chown $U etc/closed; chmod 700 etc/closed
    echo public > etc/later; chown $U etc/later; ln -s dbos/key etc/link
    cp /bin/echo opt/app/echo
    touch opt/app/{large,data}/{1..1100}; echo public > opt/app/large/open; chown $U opt/app/data";
const CHANGES: &str = "cd system; umask 77
    for f in etc/dbos/key etc/new opt/app/conf/new opt/app/data/new local/etc/new; do
        echo secret > next; chown $U next; mv next $f
    done
    chmod 600 etc/later; echo secret > etc/later";
const SEARCH: &str = "grep -Rsh \"secret\\|public\" /etc /opt /usr/local --exclude=echo --exclude=ld.so.cache | uniq -c | xargs";

/// `url` and the program in `own` are the worker's. `ann` has a rule that allows writing to `open`.
pub fn a_task_sees_only_what_any_user_may_read(site: &Site, url: &str, uid: u32, ann: &str) {
    let ids = format!("U={uid} G={GROUP}");
    site.sh(&format!("{ids}; {FILES}"));
    let script = format!(
        "mount --bind system/opt /opt; mount --bind system/local /usr/local; mount --bind system/etc /etc
         exec setpriv --reuid {uid} --regid {uid} --groups {GROUP} own/dbos worker --label inner --target \"$0\""
    );
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "sh", "-ec", &script, url])
        .env("LD_LIBRARY_PATH", site.path("own"))
        .current_dir(site.path(""));
    let worker = Process(command.stdout(Stdio::null()).spawn().unwrap());
    wait_until("the worker has joined", || {
        site.worker_row(&worker).is_some()
    });
    site.ok("job sandbox ann --require --allow-write open --allow-read /etc --allow-read /opt");
    let options = format!("{ann} --constraint inner --no-env --env PATH=/usr/bin:/bin");

    let job = site.submit(&format!(
        "{options} --allow-write open --cwd open -- sh -c \
         '{SEARCH} > before; until test -e changed; do sleep 0.1; done; {SEARCH} > after'"
    ));
    assert_eq!(site.lines("open/before", 1), ["8 public"]);
    site.sh(&format!("{ids}; {CHANGES}; touch ../open/changed"));
    site.ok(&format!("job wait {job}"));
    assert_eq!(site.read("open/after"), "8 public\n");

    let run = |rest: &str| site.ok(&format!("run {options} {rest}"));
    assert_eq!(
        run(&format!("-- sh -c '{SEARCH}; /opt/app/echo runs'")),
        "7 public\nruns\n"
    );
    let private = ["/etc/dbos/key", "/etc/closed/key", "/opt/app/data/new"];
    let grants = private.map(|path| format!("--allow-read {path}"));
    assert_eq!(
        run(&format!(
            "{} -- cat {}",
            grants.join(" "),
            private.join(" ")
        )),
        "secret\n".repeat(3)
    );
}
