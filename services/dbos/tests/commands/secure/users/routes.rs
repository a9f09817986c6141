//! The routes to a user's data: commands, plain SQL and the dashboard.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::{User, fails, ok, sql};
use crate::dashboard::Foreground;

const NEWEST: &str = "9223372036854775807";

/// Each query returns the secrets of all users whose rows the role may read.
const QUERIES: [&str; 6] = [
    "SELECT convert_from(data, 'UTF8') FROM localized_file",
    "SELECT convert_from(payload, 'UTF8') FROM mq.message",
    "SELECT convert_from(payload, 'UTF8') FROM mq.messages",
    "SELECT convert_from(payload, 'UTF8') FROM mq.publication",
    "SELECT convert_from(data, 'UTF8') FROM sched.output",
    "SELECT command FROM sched.step",
];
/// A share does not cover these.
const OWNERS_QUERIES: [&str; 2] = ["TABLE sched.launch", "TABLE sched.environment"];

/// The SQLSTATE that a panel shows in place of rows. The other panels of its page still load.
fn refusal(panel: &str, is_allowed: bool) -> Option<&'static str> {
    match panel {
        "activity/hot_keys"
        | "cluster/sessions"
        | "cluster/problems"
        | "statements/list"
        | "statements/show"
        | "cluster/problem_count" => Some("42501"),
        // No store is watched.
        "backups/stores" | "backups/periods" | "backups/list" => Some("42P01"),
        _ if is_allowed => None,
        "jobs/why" => Some("42501"),
        "queues/dead_letter"
        | "queues/dead_letters"
        | "queues/messages"
        | "queues/show"
        | "queues/unread" => Some("P0002"),
        _ => None,
    }
}

/// Where a user's secret is.
pub struct Data {
    owner: &'static str,
    secret: String,
    pub job: String,
    files_home: String,
}

impl Data {
    pub fn of(user: &User<'_>) -> Self {
        let name = user.name;
        let job = format!("SELECT max(job_id) FROM sched.job WHERE owner = '{name}'");
        let home = format!("SELECT home FROM fs_user WHERE user_name = '{name}'");
        Self {
            owner: name,
            secret: user.secret(),
            job: sql(user.home, &job),
            files_home: sql(user.home, &home),
        }
    }

    fn is_in(&self, text: &str) -> bool {
        text.contains(&self.secret) || text.contains(&BASE64_STANDARD.encode(&self.secret))
    }

    /// The parameters of a panel that ask for this data.
    fn parameters(&self, panel: &str) -> Value {
        let (name, job, home) = (self.owner, &self.job, &self.files_home);
        match panel {
            "activity/hot_keys" => json!([null]),
            "activity/latencies" => json!(["dbos", "sched.submit"]),
            "activity/procedures" | "jobs/summary" | "provenance/tables" => json!(["0"]),
            "activity/tables" => json!([null, "0"]),
            "cluster/events" => json!([null, null, null, "0"]),
            "cluster/sessions" => json!(["1", "0"]),
            "cluster/timeline" => json!([null, null]),
            "console/columns" => json!(["sched", "job"]),
            "console/tables" | "files/users" | "queues/list" => json!([""]),
            "files/home" | "queues/show" => json!([name]),
            "files/list" => json!([name, "/", home, ""]),
            "files/preview" | "files/show" => json!([name, "/", home, "note"]),
            "files/space_by_directory" => json!([name, "/", home]),
            "jobs/attempts" => json!(["0", job, "0", NEWEST, "0"]),
            "jobs/by_state" | "jobs/search" => json!(["0", NEWEST, "failed", null, null]),
            "jobs/graph" | "jobs/show" | "jobs/why" => json!(["0", job]),
            "jobs/list" => json!(["0", NEWEST]),
            "jobs/log" => json!(["0", job, NEWEST]),
            "jobs/log_matches" => json!(["0", job, name, null]),
            "jobs/log_search" => json!(["0", NEWEST, name]),
            "jobs/queue" => json!(["0", "0"]),
            "jobs/task_log" => json!(["0", job, NEWEST, "0"]),
            "provenance/upstream" | "provenance/downstream" => {
                json!([format!("file:{name}:/note"), null])
            }
            "queues/dead_letter" | "queues/dead_letters" | "queues/messages" | "queues/unread" => {
                json!([name, "0"])
            }
            "files/rights" => json!([name, home]),
            "jobs/open_files" | "jobs/processes" | "jobs/waits" => json!(["0", job, null, "0"]),
            "queues/publications" => json!([name, NEWEST]),
            "queues/subscriptions" | "queues/topics" => json!([name, "0"]),
            "services/cron" | "services/list" | "workers/list" => json!(["0", null, "0"]),
            "cluster/problems" | "statements/running" | "statements/waits" => json!(["0"]),
            "backups/stores" | "backups/periods" | "backups/list" => json!(["0"]),
            "quotas/roles" | "quotas/jobs" => json!(["0"]),
            "console/names" => json!([r#"["job"]"#]),
            "statements/list" => json!([null, null, "0"]),
            "statements/show" => json!(["1", name, "dbos"]),
            "services/exits" | "services/replicas" => json!(["0", name, "0"]),
            "usage/nodes" => json!(["10", "1", "1"]),
            "usage/queues" => json!(["10", name]),
            "usage/resources" => json!(["10", "0", "job", job, ""]),
            "usage/throughput" => json!(["10", "0"]),
            "workers/timeline" => json!(["0", "3600", null]),
            _ => json!([]),
        }
    }
}

/// A user with a dashboard that logs in as that user.
pub struct Reader<'a> {
    user: &'a User<'a>,
    server: Foreground,
}

impl<'a> Reader<'a> {
    pub fn new(user: &'a User<'a>) -> Self {
        let server = Foreground::spawn(user.command("dashboard --json"));
        Self { user, server }
    }

    /// Asserts that every route shows the data, or that none does.
    pub fn finds(&self, data: &Data, is_allowed: bool) {
        let (name, job) = (data.owner, &data.job);
        let check = |route: &str, found: &str| {
            let reader = self.user.name;
            assert_eq!(data.is_in(found), is_allowed, "{reader}, {route}: {found}");
        };
        for line in [
            format!("fs cat --user {name} /note"),
            format!("queue peek {name}"),
            format!("job logs {job}"),
            format!("job logs --grep {name}"),
            format!("job show {job}"),
        ] {
            let output = self.user.command(&line).output().unwrap();
            let both = [output.stdout, output.stderr].concat();
            check(&line, &String::from_utf8_lossy(&both));
        }
        for query in QUERIES {
            check(query, &ok(self.user.command("sql --csv -c").arg(query)));
        }
        for query in OWNERS_QUERIES {
            let found = ok(self.user.command("sql --csv -c").arg(query));
            assert_eq!(data.is_in(&found), self.user.name == name, "{query}");
        }
        let dashboard = &self.server.dashboard;
        let console = dashboard.post("console", json!({"sql": QUERIES[0]}));
        check("the console", &console.ok().to_string());
        for download in [
            json!({"kind": "file", "user": name, "path": "/note"}),
            json!({"kind": "output", "pool": 0, "job": job.parse::<i64>().unwrap()}),
        ] {
            check("a download", &dashboard.post("download", download).body);
        }
        let mut showing = Vec::new();
        let has_data =
            |name: &&str| !name.starts_with("workflows/") && !name.starts_with("branches/");
        for panel in dashboard::panel_names().filter(has_data) {
            let request = json!({"params": data.parameters(panel)});
            let response = dashboard.post(&format!("panels/{panel}"), request);
            showing.extend(data.is_in(&response.body).then_some(panel));
            match refusal(panel, is_allowed) {
                Some(code) => response.fails(422, code),
                None => assert_eq!(response.status, 200, "{panel}: {}", response.body),
            }
        }
        showing.sort_unstable();
        let all = "files/preview jobs/graph jobs/log jobs/log_matches jobs/log_search jobs/show \
            jobs/task_log queues/messages queues/publications";
        assert_eq!(showing.join(" "), if is_allowed { all } else { "" });
    }

    /// The system tables show no statement, key or value of another role.
    pub fn sees_only_its_own_activity(&self, other: &Data) {
        let user = self.user;
        let query = |sql: &str| {
            let mut command = user.command("sql --csv -c");
            command.arg(sql);
            command
        };
        let tables = "SELECT c.relname FROM pg_class c JOIN pg_namespace n \
            ON n.oid = c.relnamespace WHERE n.nspname = 'dbos' ORDER BY 1";
        let tables = ok(&mut query(tables));
        assert!(tables.contains("events"), "{tables}");
        let (monitored, open): (Vec<&str>, Vec<&str>) =
            (tables.lines().skip(1)).partition(|name| {
                [
                    "hot_keys",
                    "problems",
                    "sessions",
                    "statement_statistics",
                    "statements",
                ]
                .contains(name)
            });
        let select = |name: &&str| format!("SELECT * FROM dbos.{name};");
        for name in &monitored {
            fails(&mut query(&select(name)), "permission denied");
        }
        let all: String = open.iter().map(select).collect();
        assert!(!other.is_in(&ok(&mut query(&all))));
        let statements =
            "SELECT DISTINCT query FROM pg_stat_activity WHERE usename <> current_user";
        let statements = ok(&mut query(statements));
        assert_eq!(statements, "query\n<insufficient privilege>\n");
        let audit = "SELECT * FROM pg_catalog.dbos_audit";
        fails(&mut query(audit), "permission denied");
        let listings = [
            "top --once",
            "job list",
            "job workers",
            "service list",
            "queue list",
        ];
        for line in listings {
            assert!(!other.is_in(&user.run(line)), "{line}");
        }
        let job: i64 = other.job.parse().unwrap();
        let state = format!("SELECT state FROM sched.job WHERE pool = 0 AND job_id = {job}");
        let state = sql(user.home, &state);
        let cancel = json!({"action": "cancel_job", "pool": 0, "job": job, "state": state});
        let refused = self.server.dashboard.post("actions", cancel);
        refused.fails(422, "42501");
        for (action, code) in [
            (
                json!({"action": "drain_worker", "pool": 0, "worker": 1}),
                "42501",
            ),
            (
                json!({"action": "redrive", "queue": other.owner, "dead": 0}),
                "P0002",
            ),
        ] {
            self.server
                .dashboard
                .post("actions", action)
                .fails(422, code);
        }
    }
}
