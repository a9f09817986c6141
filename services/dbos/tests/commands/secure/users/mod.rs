//! Two users of one secure cluster. Each has a secret in a file, a message, and the command,
//! environment and output of a job. The other reads it by no route until it is shared.
//!
//! The mount's route is in `tests/mount/sharing.rs`.

mod routes;
mod secrets;
mod tasks;

use std::fs;
use std::process::Command;

use testkit::Home;

use super::{SMALL, fails, file, issue, json, ok, run, sql};

const PASSWORD: &str = "correct-horse-battery";

struct User<'a> {
    home: &'a Home,
    name: &'static str,
    url: String,
    unix_user: String,
}

impl User<'_> {
    /// `line` has no argument that contains a space, and at least two words.
    fn command(&self, line: &str) -> Command {
        let mut args: Vec<&str> = line.split(' ').collect();
        args.splice(1..1, ["--target", &self.url]);
        let mut command = self.home.command(&args);
        command.env("PGPASSWORD", PASSWORD).current_dir("/");
        command
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        ok(&mut self.command(line))
    }

    /// The output of a shell script that runs as a job.
    #[track_caller]
    fn shell(&self, script: &str) -> String {
        ok(self.command("run -- sh -c").arg(script))
    }

    /// Its length is a multiple of three, so its base64 form does not depend on what follows.
    fn secret(&self) -> String {
        format!("{}-secret-7", self.name)
    }

    /// Stores the secret in each service.
    fn populate(&self) {
        let (name, secret) = (self.name, self.secret());
        let local = self.home.path().join(format!("{name}.txt"));
        fs::write(&local, &secret).unwrap();
        ok(self.command("fs put").arg(&local).arg("/note"));
        self.run(&format!("queue create {name}"));
        self.run(&format!("queue send {name} {secret}"));
        self.run(&format!("topic publish {name} {secret}"));
        let mut job = self.command(&format!("run -- echo {secret}"));
        let output = ok(job.env("TOKEN", &secret));
        assert_eq!(output.trim(), secret);
    }
}

/// ann logs in with a certificate, and bob with a password.
fn users(home: &Home) -> [User<'_>; 2] {
    let script = home.path().join("users.sql");
    let roles = format!("CREATE USER ann CREATEDB; CREATE USER bob PASSWORD '{PASSWORD}'");
    fs::write(&script, roles).unwrap();
    ok(home.command(&["sql", "-f"]).arg(script));
    let bob = format!(
        "postgres://bob@127.0.0.1:{}/dbos?sslmode=verify-full&sslrootcert={}",
        home.port(),
        file(home, "tls/ca.crt").display()
    );
    // Only a worker that is root can change to another user.
    let own = ok(Command::new("id").arg("-un"));
    let user = |name, url, other: &str| User {
        home,
        name,
        url,
        unix_user: if is_root() { other } else { own.trim() }.to_owned(),
    };
    let ann = issue(home, "ann", "ann", "1h");
    [user("ann", ann, "nobody"), user("bob", bob, "daemon")]
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[test]
fn each_user_reads_only_what_is_theirs_or_shared_with_them() {
    let home = Home::new();
    let up = json(&home, &format!("up --secure --nodes 1 {SMALL}"));
    let [ann, bob] = users(&home);
    run(&home, "job sandbox public --remove");
    fails(&mut ann.command("run -- true"), "ann has no Unix user");
    fails(&mut ann.command("worker --cpus 1"), "42501");
    for user in [&ann, &bob] {
        run(
            &home,
            &format!("job run-as {} {}", user.name, user.unix_user),
        );
        user.populate();
    }
    let (of_ann, of_bob) = (routes::Data::of(&ann), routes::Data::of(&bob));
    let (as_ann, as_bob) = (routes::Reader::new(&ann), routes::Reader::new(&bob));
    as_ann.finds(&of_ann, true);
    as_ann.finds(&of_bob, false);
    as_bob.finds(&of_ann, false);
    as_bob.sees_only_its_own_activity(&of_ann);

    ann.run("fs share bob");
    ann.run("queue share ann bob --receive");
    ann.run("topic share ann bob --receive");
    ann.run(&format!("job share {} bob", of_ann.job));
    as_bob.finds(&of_ann, true);
    as_ann.finds(&of_bob, false);

    let (passwords, roots) = tasks::check(&ann, &bob);
    let token = crate::dashboard::Dashboard::of(&up.to_string(), "dashboard").token;
    secrets::check(&bob, &[passwords, vec![token]].concat());
    assert_eq!(sql(&home, "SELECT count(*) FROM sched.caller"), "0");
    run(&home, "down");
    assert_eq!(roots.exists(), !is_root(), "root's worker removes its copy");
}
