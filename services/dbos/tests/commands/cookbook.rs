//! Runs the queries of the cookbook after the README's first example and the cookbook's own.

use testkit::manual::{Example, cluster, page};

const COOKBOOK: &str = "docs/guides/cookbook.md";

/// For each question, text that its CSV result contains. Job 1 and `/hello.txt` are the README's.
const ANSWERS: [&str; 27] = [
    ",sleeping,flock site.lock true\n",
    ",flock\n",
    "/site.lock\n",
    ",t,0,/",
    ",tcp,127.0.0.1,",
    "\nfile,web-0,",
    "\nstuck,dbos,",
    ",flock site.lock python3 -m http.server",
    "\n1,sh,succeeded,00:0",
    "\n3,tomorrow,starts at ",
    "median,p99\n00:0",
    "\nfalse,exit,1,1\n",
    ",2,",
    "since,ended\n",
    "\nnode-1,ready,2,1,",
    "\ndbos,3,29 bytes",
    "\ntxt,29",
    "\ndbos,/hello.txt,",
    "\"{/a.txt,/b.txt}\"",
    "\njob:0/1,file:dbos:/hello.txt",
    "\nsignups,1,1,",
    "\n2,paid",
    "\nsignups,the command ended with exit status: 1,1",
    "\naudit,logins.>,1",
    "\n1,t,",
    "\nlocalized_file,",
    "\"SELECT connection_id, c.job_id",
];

#[test]
fn each_question_is_answered() {
    let home = cluster();
    let directory = tempfile::tempdir().unwrap();
    Example::section("README.md", "First example").run(&home, directory.path());
    home.dbos(&["up"]);
    Example::opening(COOKBOOK).run(&home, directory.path());

    let cookbook = page(COOKBOOK);
    let blocks = cookbook.split("\n```sql\n").skip(1);
    let queries: Vec<&str> = blocks.filter_map(|b| b.split("\n```").next()).collect();
    assert_eq!(queries.len(), ANSWERS.len());
    let wrong = queries.iter().zip(ANSWERS).filter_map(|(query, answer)| {
        // The cluster is younger than two minutes.
        let query = query.replace("'-2m'", "'-10ms'");
        let ended = home
            .command(&["sql", "--csv", "-c", &query])
            .output()
            .unwrap();
        let printed = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        let is_right = ended.status.success() && printed.contains(answer);
        (!is_right).then(|| format!("{query}\nlacks {answer:?}:\n{printed}"))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
