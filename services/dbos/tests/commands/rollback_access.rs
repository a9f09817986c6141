//! A rollback keeps the protection that was added since its time.

use serde_json::Value;

use crate::site::Site;

struct Cluster(Site);

impl Cluster {
    #[track_caller]
    fn run(&self, sql: &str) -> String {
        let rows = self.0.0.dbos(&["sql", "--csv", "-c", sql]);
        rows.lines().last().unwrap_or_default().to_owned()
    }

    fn stamp(&self) -> String {
        self.run("SELECT stamp FROM dbos.clock")
    }

    /// The lines of what the rollback has kept.
    #[track_caller]
    fn roll_back(&self, to: &str, options: &str) -> Vec<String> {
        let report = self
            .0
            .json(&format!("cluster rollback --yes --to {to}{options}"));
        let line = |kept: &Value| {
            let [name, change] = ["name", "change"].map(|key| kept[key].as_str().unwrap());
            format!("{name}: {change}")
        };
        report["kept"]
            .as_array()
            .unwrap()
            .iter()
            .map(line)
            .collect()
    }

    fn readers(&self, table: &str) -> String {
        self.run(&format!(
            "SELECT string_agg(r, ' ' ORDER BY r) FROM unnest('{{ann,bob,carl}}'::text[]) r
             WHERE has_table_privilege(r, '{table}', 'SELECT')"
        ))
    }
}

#[test]
fn a_rollback_keeps_later_protection() {
    let cluster = Cluster(Site::new("--nodes 1 --partitions 2"));
    cluster.run("CREATE USER ann; CREATE USER bob; CREATE USER carl");
    revocations_stay(&cluster);
    a_dropped_table_returns_with_its_last_privileges(&cluster);
    owners_stay(&cluster);
    policies_stay(&cluster);
    a_row_must_pass_the_policies_of_both_times(&cluster);
    a_closed_schema_counts_as_a_revocation(&cluster);
    marks_and_opt_outs_stay(&cluster);
    cluster.0.run("cluster check");
}

fn revocations_stay(cluster: &Cluster) {
    cluster.run(
        "CREATE TABLE pay (n int); INSERT INTO pay VALUES (7); GRANT SELECT ON pay TO ann, bob;
         CREATE TABLE open (n int); GRANT SELECT ON open TO PUBLIC",
    );
    for options in [" --table pay", ""] {
        let to = cluster.stamp();
        cluster.run(
            "UPDATE pay SET n = 0; REVOKE SELECT ON pay FROM bob; GRANT SELECT ON pay TO carl",
        );
        assert_eq!(
            cluster.roll_back(&to, options),
            ["public.pay: bob does not get SELECT back"]
        );
        assert_eq!(cluster.run("TABLE pay"), "7");
        assert_eq!(cluster.readers("pay"), "ann");
        assert!(
            cluster
                .roll_back(&to, &format!("{options} --restore-access"))
                .is_empty()
        );
        assert_eq!(cluster.readers("pay"), "ann bob");
    }
    let to = cluster.stamp();
    cluster.run("REVOKE SELECT ON open FROM PUBLIC; GRANT SELECT ON open TO carl");
    cluster.roll_back(&to, "");
    assert_eq!(cluster.readers("open"), "carl");
}

fn a_dropped_table_returns_with_its_last_privileges(cluster: &Cluster) {
    let to = cluster.stamp();
    for change in [
        "CREATE TABLE other (n int)",
        "REVOKE SELECT ON pay FROM ann",
        "DROP TABLE pay",
        "CREATE TABLE pay (m int); GRANT SELECT ON pay TO PUBLIC",
    ] {
        cluster.run(change);
    }
    cluster.roll_back(&to, "");
    assert_eq!(cluster.run("SELECT n FROM pay"), "7");
    assert_eq!(cluster.readers("pay"), "bob");
}

fn owners_stay(cluster: &Cluster) {
    cluster.run(
        "CREATE TABLE ledger (n int); ALTER TABLE ledger OWNER TO ann;
         CREATE VIEW peek AS TABLE pay; ALTER VIEW peek OWNER TO ann",
    );
    let to = cluster.stamp();
    cluster.run(
        "ALTER TABLE ledger OWNER TO carl;
         ALTER VIEW peek OWNER TO dbos; CREATE OR REPLACE VIEW peek AS SELECT 1 AS n",
    );
    let refused = format!("cluster rollback --yes --to {to}");
    cluster.0.refused(
        &refused,
        1,
        "would run with the privileges of its new owner",
    );
    cluster.run("ALTER VIEW peek OWNER TO ann");
    assert_eq!(
        cluster.roll_back(&to, ""),
        ["public.ledger: carl stays the owner"]
    );
    assert_eq!(cluster.readers("ledger"), "carl");
}

fn policies_stay(cluster: &Cluster) {
    cluster.run(
        "CREATE TABLE note (who text, n int); INSERT INTO note VALUES ('ann', 1), ('bob', 2);
         GRANT SELECT ON note TO PUBLIC",
    );
    let seen = || cluster.run("SET ROLE bob; SELECT coalesce(sum(n), 0) FROM note");
    let to = cluster.stamp();
    cluster.run(
        "ALTER TABLE note RENAME who TO author; ALTER TABLE note RENAME TO memo; DELETE FROM memo;
         ALTER TABLE memo ENABLE ROW LEVEL SECURITY;
         CREATE POLICY own ON memo USING (author = current_user)",
    );
    let kept = [
        "public.note: row-level security stays enabled",
        "public.note: policy own stays",
    ];
    assert_eq!(cluster.roll_back(&to, ""), kept);
    assert_eq!(seen(), "2");

    let to = cluster.stamp();
    cluster.run("ALTER TABLE note DISABLE ROW LEVEL SECURITY");
    assert!(cluster.roll_back(&to, "").is_empty());
    assert_eq!(seen(), "2");

    cluster.run(
        "ALTER TABLE note ADD is_public bool;
         CREATE POLICY hidden ON note AS RESTRICTIVE USING (is_public)",
    );
    let kept = cluster.roll_back(&to, " --table note");
    assert!(
        kept[0].contains("policy hidden now admits no row"),
        "{kept:?}"
    );
    assert_eq!(seen(), "0");
}

fn a_row_must_pass_the_policies_of_both_times(cluster: &Cluster) {
    cluster.run(
        "CREATE TABLE pol (who text, n int); GRANT SELECT ON pol TO PUBLIC;
         INSERT INTO pol VALUES ('ann', 1), ('bob', 2), ('bob', 4), ('bob', 8);
         ALTER TABLE pol ENABLE ROW LEVEL SECURITY;
         CREATE POLICY p ON pol USING (who = current_user);
         CREATE POLICY r ON pol AS RESTRICTIVE USING (n < 8)",
    );
    let to = cluster.stamp();
    for (change, listed, seen) in [
        ("ALTER POLICY p ON pol USING (true)", "p admits only", "6"),
        ("ALTER POLICY p ON pol USING (n < 4)", "p admits only", "2"),
        ("CREATE POLICY q ON pol USING (true)", "q is dropped", "6"),
        ("ALTER POLICY r ON pol USING (n > 2)", "as r_earlier", "4"),
        (
            "DROP POLICY p ON pol; DROP POLICY r ON pol;
             CREATE POLICY q ON pol FOR SELECT TO bob USING (n <> 2)",
            "q admits only",
            "4",
        ),
        (
            "ALTER TABLE pol RENAME TO moved; CREATE POLICY q ON moved USING (true)",
            "q is dropped",
            "6",
        ),
    ] {
        cluster.run(&format!("DELETE FROM pol WHERE who = 'ann'; {change}"));
        let kept = cluster.roll_back(&to, " --table pol");
        assert!(kept.concat().contains(listed), "{change}: {kept:?}");
        let sum = cluster.run("SET ROLE bob; SELECT sum(n) FROM pol");
        assert_eq!(sum, seen, "{change}");
        cluster.roll_back(&to, " --table pol --restore-access");
    }
}

fn a_closed_schema_counts_as_a_revocation(cluster: &Cluster) {
    cluster.run(
        "CREATE SCHEMA priv; GRANT USAGE ON SCHEMA priv TO ann;
         CREATE TABLE hide (n int); GRANT SELECT ON hide TO ann, bob",
    );
    let to = cluster.stamp();
    cluster.run("ALTER TABLE hide SET SCHEMA priv");
    assert_eq!(
        cluster.roll_back(&to, " --table priv.hide"),
        ["public.hide: bob does not get SELECT back"]
    );
    assert_eq!(cluster.readers("hide"), "ann");
}

fn marks_and_opt_outs_stay(cluster: &Cluster) {
    cluster.run(
        "CREATE TABLE person (id int PRIMARY KEY, mail text NOT NULL);
         INSERT INTO person VALUES (1, 'a'), (2, 'b'), (3, 'c')",
    );
    let mails = |purpose: &str| {
        let all = "SELECT string_agg(coalesce(mail, 'x'), '' ORDER BY id) FROM person";
        cluster.run(&format!("SET dbos.purpose = {purpose}; {all}"))
    };
    // The first time is older than the schema `governance`.
    let to = cluster.stamp();
    cluster.run("ALTER TABLE person ALTER mail DROP NOT NULL");
    cluster
        .0
        .run("governance mark person --subject id --personal mail");
    cluster.0.run("governance purpose ads");
    cluster.run("INSERT INTO governance.opt_out VALUES ('1', 'ads')");
    cluster.run("INSERT INTO governance.forgotten VALUES ('8')");
    cluster.roll_back(&to, "");
    assert_eq!(mails("ads"), "xbc");

    cluster.0.run("governance purpose news");
    let to = cluster.stamp();
    cluster.0.run("governance purpose calls");
    cluster.run(
        "DELETE FROM governance.opt_out;
         INSERT INTO governance.opt_out VALUES ('2', 'ads'), ('3', 'calls');
         INSERT INTO governance.forgotten VALUES ('9')",
    );
    let kept = cluster.roll_back(&to, " --restore-access");
    assert_eq!(
        kept,
        [
            "2: the opt-out of ads stays",
            "3: the opt-out of calls stays"
        ]
    );
    assert_eq!([mails("ads"), mails("calls")], ["xxc", "abx"]);
    let forgotten = "SELECT string_agg(subject, '+' ORDER BY subject) FROM governance.forgotten";
    assert_eq!(cluster.run(forgotten), "8+9");
}
