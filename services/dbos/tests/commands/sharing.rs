//! `dbos fs`, `dbos queue` and `dbos topic` for several roles.

use dbos_client::Service;
use testkit::LocalCluster;
use testkit::permissions::url_as;

struct Roles(LocalCluster);

impl Roles {
    /// `share` must fail until the rules are installed.
    async fn start(service: &str, share: &str, rules: Service) -> Self {
        let roles = Self(LocalCluster::start(&["--nodes", "1", "--partitions", "2"]).unwrap());
        roles.ok("dbos", &format!("{service} install"));
        roles.fails("dbos", share, "no access control");
        let admin = roles.0.client().await.unwrap();
        rules.install(&admin).await.unwrap();
        admin
            .script("CREATE USER ann; CREATE USER bob")
            .await
            .unwrap();
        roles.ok("dbos", &format!("{service} install"));
        roles
    }

    fn run(&self, role: &str, line: &str) -> dbos_client::Result<String> {
        let url = url_as(&self.0.url(1), role);
        let mut args: Vec<&str> = line.split(' ').collect();
        args.splice(1..1, ["--target", &url]);
        self.0.dbos(&args)
    }

    #[track_caller]
    fn ok(&self, role: &str, line: &str) -> String {
        self.run(role, line).unwrap()
    }

    #[track_caller]
    fn fails(&self, role: &str, line: &str, message: &str) {
        let error = self.run(role, line).unwrap_err().to_string();
        assert!(error.contains(message), "{line}: {error}");
    }
}

#[tokio::test]
async fn a_role_uses_its_own_files_and_those_shared_with_it() {
    let roles = Roles::start("fs", "fs share ann", dbfs::ACCESS).await;
    let passwd = std::fs::read_to_string("/etc/passwd").unwrap();
    assert!(roles.ok("ann", "fs install").contains("user ann created"));
    roles.fails("ann", "fs install --user bob", "permission denied");
    roles.ok("ann", "fs put /etc/passwd /a");
    roles.ok("ann", "fs put --parallel /etc/passwd /wide");
    assert_eq!(roles.ok("bob", "fs ls --json"), "");
    roles.fails("bob", "fs --user ann ls", "may not read");
    roles.fails("bob", "fs --user dbos ls", "may not read");

    roles.ok("ann", "fs share bob");
    assert_eq!(roles.ok("bob", "fs --user ann cat /wide"), passwd);
    roles.ok("bob", "fs --user ann df");
    roles.fails("bob", "fs --user ann rm /a", "may not write");
    roles.ok("ann", "fs share bob --write");
    roles.ok("bob", "fs --user ann mv /a /taken --to-user bob");
    assert_eq!(roles.ok("bob", "fs cat /taken"), passwd);
    roles.fails("bob", "fs --user ann share public", "only its owner");
    let shares = roles.ok("ann", "fs shares --json");
    assert!(shares.contains(r#""privilege":"write""#), "{shares}");
    roles.ok("ann", "fs unshare bob");
    roles.fails("bob", "fs --user ann cat /wide", "may not read");

    roles.fails("ann", "fs quota 1G", "permission denied");
    roles.ok("dbos", "fs --user ann quota 1G");
    roles.ok("ann", "fs rm /wide");
    roles.ok("dbos", "fs share bob --owner");
    roles.ok("bob", "fs --user dbos mkdir /d");
    roles.ok("ann", "fs check");
    roles.ok("dbos", "fs check");
}

#[tokio::test]
async fn a_role_uses_its_own_queues_and_topics_and_those_shared_with_it() {
    let roles = Roles::start("msg", "queue shares", ipc::ACCESS).await;
    roles.ok("ann", "queue create q");
    roles.fails("bob", "queue send q x", "role bob has no right to it");
    roles.fails("bob", "queue send absent x", "no such queue");
    roles.ok("ann", "queue share q bob --send");
    roles.ok("bob", "queue send q hello");
    roles.fails("bob", "queue receive q", "may not receive");
    assert!(!roles.ok("bob", "queue peek q").contains("hello"));
    roles.ok("ann", "queue share q bob --receive");
    roles.fails("bob", "queue send q x", "may not send");
    assert!(roles.ok("bob", "queue peek q").contains("hello"));
    assert!(roles.ok("bob", "queue receive q --ack").contains("hello"));
    roles.fails("bob", "queue rm q", "is not its owner");
    assert_eq!(roles.ok("ann", "queue shares --json").lines().count(), 2);
    roles.ok("ann", "queue unshare q bob");
    assert_eq!(roles.ok("bob", "queue list --json"), "");
    roles.ok("ann", "queue rm q");

    roles.ok("ann", "topic publish news today");
    let subscribe = "topic subscribe news --from-start --limit 1";
    roles.fails("bob", subscribe, "may not receive");
    roles.ok("ann", "topic share news bob --receive");
    assert!(roles.ok("bob", subscribe).contains("today"));
    roles.fails("bob", "topic publish news x", "may not send");
    roles.ok("ann", "topic unshare news bob");
    assert_eq!(roles.ok("bob", "topic list --json"), "");
    roles.fails("ann", "msg send --to 1 x", "permission denied");
}
