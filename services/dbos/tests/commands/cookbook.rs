//! Runs the queries of the cookbook on a cluster that has done a little work.

use testkit::Home;

const COOKBOOK: &str = include_str!("../../../../docs/guides/cookbook.md");

/// For each question, text that its CSV result contains.
const ANSWERS: [&str; 20] = [
    "\n0,finished,2\n0,,2\n,,2",
    "median,p99\n00:0",
    "\nfalse,1,{1}",
    "since,finished\n",
    "\n1,2,",
    "hour,tasks\n",
    ",2\n",
    "\n0,",
    r#"{""exit"": 1, ""command"": ""false""}"#,
    "\ndbos,2,10 bytes",
    "\ntxt,10",
    "user_name,parent,name,at",
    "\"{a.txt,b.txt}\"",
    "\n4242,1,00:0",
    "\n1,started",
    "\n1,t,",
    "\nlocalized_file,",
    "\"SELECT pid, application_name",
    "\nfiles,4,",
    "\n0,2",
];

#[test]
fn each_question_is_answered() {
    let home = Home::new();
    home.dbos(&["up", "--nodes", "1", "--partitions", "2"]);
    for command in ["true", "false"] {
        let submit = ["task", "submit", "--wait", "60s", "--", command];
        home.command(&submit).output().unwrap();
    }
    let file = home.path().join("hello");
    std::fs::write(&file, "hello").unwrap();
    for path in ["/a.txt", "/b.txt"] {
        home.dbos(&["fs", "put", file.to_str().unwrap(), path]);
    }
    home.dbos(&["msg", "send", "--to", "4242", r#"{"event": "started"}"#]);
    let blocks = COOKBOOK.split("\n```sql\n").skip(1);
    let queries: Vec<&str> = blocks.filter_map(|b| b.split("\n```").next()).collect();
    assert_eq!(queries.len(), ANSWERS.len());
    let wrong = queries.iter().zip(ANSWERS).filter_map(|(query, answer)| {
        let ended = home
            .command(&["sql", "--csv", "-c", query])
            .output()
            .unwrap();
        let printed = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
        let is_right = ended.status.success() && printed.contains(answer);
        (!is_right).then(|| format!("{query}\nlacks {answer:?}:\n{printed}"))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
